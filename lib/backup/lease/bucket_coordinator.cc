#include "backup/lease/bucket_coordinator.h"

#include <algorithm>
#include <utility>

#include "backup/lease/condition_probe.h"
#include "backup/lease/write_rate.h"
#include "base/stored_format.h"
#include "base/text_table.h"
#include "changelog/page_codec.h"
#include "env/birth_time.h"
#include "env/worker_pool.h"
#include "json/json.h"

namespace litefs {
namespace {

constexpr const char* kLeaseRequestKey = "lease-request";
constexpr uint64_t kBucketLeaseVersion = 1;
// While the lease is passing between nodes, they poll this often, and for this long.
constexpr int64_t kHurriedPollMs = 100;
constexpr int64_t kHurriedForMs = 5000;
// A holder tries one handoff for each request, so a node that still waits asks again.
constexpr int64_t kAskAgainMs = 2000;
constexpr int64_t kBucketCallMinMs = 3000;

// Runs one call of a store at a time on a thread of its own. A call that takes too long fails, but its work goes on and
// the next call waits for it. The work may be fetching credentials or opening a connection, which the next call needs.
class StoreLane {
 public:
  StoreLane(const LeaseEnvironment& environment, BackupEnvironment backup_environment, int64_t call_max_ms)
      : loop_(environment.loop),
        env_(std::move(backup_environment)),
        call_max_ms_(call_max_ms),
        deadline_(loop_.timer([this] { end_call(Error(ErrorCode::kTimedOut, "the bucket does not answer in time")); })),
        thread_(environment.runtime, "lease", 1) {}
  ~StoreLane() {
    cancel();
    thread_.stop();
  }
  StoreLane(const StoreLane&) = delete;
  StoreLane& operator=(const StoreLane&) = delete;

  bool is_busy() const { return done_ != nullptr; }

  void run(std::function<Status()> work, LeaseDone done, int calls = 1) {
    CHECK(!is_busy());
    done_ = std::make_shared<LeaseDone>(std::move(done));
    deadline_->start(calls * call_max_ms_);
    MutexLock lock(mutex_);
    if (!std::exchange(next_, Call{std::move(work), done_}).work) thread_.post([this] { work_on_next(); });
  }

  // For the work.
  Result<std::shared_ptr<ObjectStore>> store(const BackupOptions& options) {
    MutexLock lock(mutex_);
    if (is_cancelled_) return Error(ErrorCode::kCancelled, "the request is cancelled");
    if (std::exchange(has_bare_etags_, options.s3.has_bare_etags) != options.s3.has_bare_etags || !store_)
      store_ = TRY(open_object_store(env_, options));
    return store_;
  }

 private:
  struct Call {
    std::function<Status()> work{};
    std::weak_ptr<LeaseDone> done{};  // expires when the call has timed out, or the lane has ended
  };

  void work_on_next() {
    const Call call = [this] {
      MutexLock lock(mutex_);
      return std::exchange(next_, {});
    }();
    if (call.done.expired()) return;
    loop_.post([this, outcome = call.work(), done = call.done] {
      if (!done.expired()) end_call(outcome);
    });
  }

  void end_call(const Status& outcome) {
    deadline_->stop();
    const std::shared_ptr<LeaseDone> done = std::exchange(done_, nullptr);
    (*done)(outcome);
  }

  void cancel() {
    MutexLock lock(mutex_);
    is_cancelled_ = true;
    if (store_) store_->cancel();
  }

  EventLoop& loop_;
  const BackupEnvironment env_;
  const int64_t call_max_ms_;
  const std::unique_ptr<Timer> deadline_;
  std::shared_ptr<LeaseDone> done_;  // of the call that is under way
  Mutex mutex_;                      // before the store's and the thread's
  Call next_ GUARDED_BY(mutex_);
  std::shared_ptr<ObjectStore> store_ GUARDED_BY(mutex_);
  bool has_bare_etags_ GUARDED_BY(mutex_) = false;
  bool is_cancelled_ GUARDED_BY(mutex_) = false;
  WorkerPool thread_;
};

struct StoredLease {
  std::string version;  // the store's; empty: there is no object
  CoordinatorEntries entries;
  std::string environment{};  // the holder's
};

Result<StoredLease> fetch_lease(ObjectStore& store) {
  const Result<ObjectStore::Versioned> found = store.get_versioned(kLeaseKey);
  if (!found.ok()) return found.error().code() == ErrorCode::kNotFound ? Result(StoredLease()) : found.error();
  const Json json = Json::parse(std::string(found.value().bytes.begin(), found.value().bytes.end()));
  const std::string where = store.url() + "/" + kLeaseKey;
  if (json["litefs-lease"].number() > kBucketLeaseVersion) return written_by_later_release(where);
  if (json["litefs-lease"].number() == 0)
    return Error(ErrorCode::kCorrupt, where + " is damaged, or is another program's: stop all nodes, and remove it");
  const uint64_t version = page_hash(0, as_bytes(found.value().version)).value | 1;
  const std::string note = json["note"].text();
  return StoredLease{found.value().version,
                     {.lock = {version, json["lock"].text()},
                      .record = {version, json["record"].text()},
                      .note = {note.empty() ? 0 : version, note},
                      .record_age_ms = found.value().age_ms},
                     json["environment"].text()};
}

// After a read, so a write in between only makes it less. 0: not known, or the store is no directory.
int64_t lease_age_in_directory_ms(const ObjectStore& store) {
  constexpr std::string_view kScheme = "file://";
  return store.url().starts_with(kScheme) ? local_age_ms(store.url().substr(kScheme.size()) + "/" + kLeaseKey) : 0;
}

Status store_lease(ObjectStore& store, const StoredLease& before, const CoordinatorChange& change,
                   const std::string& environment) {
  using Lock = CoordinatorChange::Lock;
  const std::string& lock = change.lock == Lock::kKeep ? before.entries.lock.value : change.lock_value;
  const std::string text = Json::object({{"litefs-lease", kBucketLeaseVersion},
                                         {"environment", environment},
                                         {"lock", lock},
                                         {"record", change.record},
                                         {"note", change.note.value_or(before.entries.note.value)}})
                               .dump();
  Status stored = before.version.empty() ? store.put(kLeaseKey, as_bytes(text), ObjectStore::Put::kIfAbsent)
                                         : store.replace(kLeaseKey, as_bytes(text), before.version);
  if (stored.ok() || stored.error().code() != ErrorCode::kExists) return stored;
  // The store may have refused a copy of this request because it had stored the request. No other write has the same
  // text, as the record names the node's run and counts its writes.
  const Result<Bytes> there = store.get(kLeaseKey);
  if (!there.ok() && there.error().code() != ErrorCode::kNotFound) return there.error();
  if (there.ok() && std::ranges::equal(there.value(), as_bytes(text))) return {};
  return Error(ErrorCode::kBusy, "another node has written " + store.url() + "/" + kLeaseKey);
}

class BucketCoordinator final : public Coordinator {
 public:
  BucketCoordinator(const LeaseEnvironment& environment, const BackupEnvironment& backup_environment,
                    const BackupOptions& backup, const LeaseOptions& lease)
      : env_(environment),
        options_(backup),
        poll_ms_(lease.bucket.poll_ms),
        is_container_(environment.self.url.empty() || lease.promotes_on_write),
        timer_(environment.loop.timer([this] { poll(); })),
        is_new_container_(lease.bucket.may_be_quiet),
        lease_lane_(environment, backup_environment, std::max(lease.coordinator.ttl_ms / 3, kBucketCallMinMs)),
        request_lane_(environment, backup_environment, kBucketCallMinMs) {}

  void read(OnRead done) override {
    const auto found = std::make_shared<StoredLease>();
    const auto fetch = [this, found, is_new = std::exchange(is_new_container_, false), options = options_]() -> Status {
      const std::shared_ptr<ObjectStore> store = TRY(lease_lane_.store(options));
      *found = TRY(fetch_lease(*store));
      // A directory has only this machine's clock, which may be stepped. So nothing but this first read relies on it.
      if (is_new) found->entries.record_age_ms += lease_age_in_directory_ms(*store);
      return {};
    };
    lease_lane_.run(fetch, [this, found, done](const Status& fetched) {
      if (!fetched.ok()) return done(fetched.error());
      last_read_ = *found;
      done(last_read_.entries);
    });
  }

  // The object may have been copied from another store, so each run probes before its first write.
  void begin_session(LeaseDone done) override {
    if (is_probed_) return keep_session(std::move(done));
    probe(lease_lane_, std::move(done));
  }

  void keep_session(LeaseDone done) override {
    env_.loop.post([alive = std::weak_ptr<Timer>(timer_), done = std::move(done)] {
      if (!alive.expired()) done({});
    });
  }

  void commit(const CoordinatorChange& change, LeaseDone done) override {
    const auto write = [this, change, before = last_read_, options = options_]() -> Status {
      if (change.record_version != before.entries.record.version)
        return Error(ErrorCode::kBusy, "the lease has changed since it was read");
      const std::shared_ptr<ObjectStore> store = TRY(lease_lane_.store(options));
      return write_within_rate(env_.runtime,
                               [&] { return store_lease(*store, before, change, options.deploy_environment); });
    };
    lease_lane_.run(write, std::move(done));
  }

  void watch(std::function<void()> on_hint, std::function<void()> /*on_end*/) override {
    if (!std::exchange(on_hint_, std::move(on_hint))) timer_->start(pause_ms());
  }

  void ask_holder(Epoch epoch) override {
    if (const std::string why = epoch != Epoch() ? obstacle_to_asking() : ""; !why.empty()) {
      if (std::exchange(unasked_epoch_, epoch) != epoch)
        env_.log.warning("this node waits until the lease is free").kv("why", why);
      epoch = Epoch();
    }
    if (std::exchange(asked_epoch_, epoch) == epoch || epoch == Epoch()) return;
    ask_at_ms_ = 0;
    timer_->start(0);
  }

  void watch_requests(Epoch epoch, OnRequest on_request) override {
    held_epoch_ = epoch;
    on_request_ = std::move(on_request);
    hurry();
  }

  void hurry() override {
    const bool was_hurried = now_ms() < hurried_until_ms_;
    hurried_until_ms_ = now_ms() + kHurriedForMs;
    if (!was_hurried) timer_->start(0);
  }

  std::string why_not_asked(Epoch epoch) const override { return epoch == unasked_epoch_ ? obstacle_to_asking() : ""; }

  void call_holder(const LeaseDone& done) override {
    // A call must not overwrite this node's own request.
    lease_lane_.run(request_writer(lease_lane_, asked_epoch_ != Epoch() ? env_.self.node : NodeId()), done);
  }

  void look_for_calls(const OnLook& done) override {
    const auto text = std::make_shared<std::string>();
    const auto is_own = std::make_shared<bool>(false);
    const auto look = [this, text, is_own, own = request_text(NodeId()), options = options_]() -> Status {
      const std::shared_ptr<ObjectStore> store = TRY(lease_lane_.store(options));
      const Result<Bytes> found = store->get(kLeaseRequestKey);
      if (found.ok()) text->assign(found.value().begin(), found.value().end());
      if (found.ok() || found.error().code() != ErrorCode::kNotFound) return found.ok() ? Status() : found.error();
      // By an object of its own the holder will notice if the store is emptied.
      const Status put = store->put(kLeaseRequestKey, as_bytes(own), ObjectStore::Put::kIfAbsent);
      *is_own = put.ok();
      *text = own;
      return put.ok() || put.error().code() == ErrorCode::kExists ? Status() : put;
    };
    lease_lane_.run(look, [this, text, is_own, done](const Status& looked) {
      if (!looked.ok()) return done(looked.error());
      const std::string before = std::exchange(last_look_, *text);
      done(before != *text && !(before.empty() && *is_own));
    });
  }

 private:
  int64_t now_ms() const { return env_.clock.boottime_ms(); }
  int64_t pause_ms() const { return now_ms() < hurried_until_ms_ ? std::min(poll_ms_, kHurriedPollMs) : poll_ms_; }

  static std::string environment_text(const std::string& name) {
    return name.empty() ? "no environment name" : "the environment name '" + printable(name) + "'";
  }

  // Between this node and the one with that URL and environment, in either direction.
  bool may_pass_lease(const std::string& url, const std::string& environment) const {
    return (!is_container_ && !url.empty()) || (!environment.empty() && environment == options_.deploy_environment);
  }

  // Of the holder at the last read. Empty: this node may ask it.
  std::string obstacle_to_asking() const {
    const Json holder = Json::parse(last_read_.entries.lock.value);
    if (may_pass_lease(holder["advertise-url"].text(), last_read_.environment)) return "";
    return "'" + printable(holder["hostname"].text()) + "' holds the lease and has " +
           environment_text(last_read_.environment) + ", and this node has " +
           environment_text(options_.deploy_environment) +
           ". A running holder hands the lease only to a node with the same name. For a deploy, set LITEFS_ENVIRONMENT "
           "and stop the holder. Give a test system its own backup URL";
  }

  void probe(StoreLane& lane, LeaseDone done) {
    constexpr int kProbeCalls = 4;
    const auto probed = std::make_shared<BackupOptions>(options_);
    const auto work = [this, &lane, probed]() -> Status {
      *probed = TRY(
          probe_conditions(env_.runtime, *probed, [&](const BackupOptions& options) { return lane.store(options); }));
      return {};
    };
    const auto take = [this, probed, done = std::move(done)](const Status& outcome) {
      if (outcome.ok()) options_ = *probed;
      is_probed_ = is_probed_ || outcome.ok();
      done(outcome);
    };
    lane.run(work, take, kProbeCalls);
  }

  void poll() {
    if (asked_epoch_ != Epoch()) hurried_until_ms_ = now_ms() + kHurriedForMs;
    timer_->start(pause_ms());
    if (on_hint_) on_hint_();
    if (request_lane_.is_busy()) return;
    if (held_epoch_ != Epoch()) return read_request();
    if (asked_epoch_ == Epoch() || now_ms() < ask_at_ms_) return;
    ask_at_ms_ = now_ms() + kAskAgainMs;
    if (is_probed_) return write_request();
    // The holder keeps the lease for this node only for a moment.
    probe(request_lane_, [this](const Status& probed) {
      if (!probed.ok()) return tell_failure(probed);
      if (asked_epoch_ != Epoch()) write_request();
    });
  }

  std::string request_text(NodeId by) const {
    return Json::object({{"epoch", hex16(asked_epoch_.value)},
                         {"node", hex16(by.value)},
                         {"hostname", env_.self.hostname},
                         {"url", env_.self.url},
                         {"environment", options_.deploy_environment},
                         {"nonce", hex16(env_.random.u64())}})
        .dump();
  }

  std::function<Status()> request_writer(StoreLane& lane, NodeId by) {
    return [this, &lane, text = request_text(by), options = options_]() -> Status {
      const std::shared_ptr<ObjectStore> store = TRY(lane.store(options));
      return write_within_rate(
          env_.runtime, [&] { return store->put(kLeaseRequestKey, as_bytes(text), ObjectStore::Put::kReplace); });
    };
  }

  void write_request() {
    request_lane_.run(request_writer(request_lane_, env_.self.node),
                      [this](const Status& written) { tell_failure(written); });
  }

  void read_request() {
    const auto text = std::make_shared<std::string>();
    const auto fetch = [this, text, options = options_]() -> Status {
      const Bytes bytes = TRY(TRY(request_lane_.store(options))->get(kLeaseRequestKey));
      text->assign(bytes.begin(), bytes.end());
      return {};
    };
    // A store that fails shows in the renewals.
    request_lane_.run(fetch, [this, text](const Status& fetched) {
      if (!fetched.ok() || *text == answered_request_ || held_epoch_ == Epoch()) return;
      const Json json = Json::parse(*text);
      const Result<uint64_t> node = parse_hex16(json["node"].text());
      if (json["epoch"].text() != hex16(held_epoch_.value) || !node.ok() || node.value() == 0) return;
      if (!may_pass_lease(json["url"].text(), json["environment"].text())) return refuse(json);
      const OnRequest on_request = on_request_;
      if (on_request({NodeId{node.value()}, json["hostname"].text(), json["url"].text()})) answered_request_ = *text;
    });
  }

  void refuse(const Json& request) {
    if (std::exchange(refused_node_, request["node"].text()) == request["node"].text()) return;
    env_.log.warning("the lease is not handed to a node without this one's environment name")
        .kv("hostname", printable(request["hostname"].text()))
        .kv("has", environment_text(request["environment"].text()));
  }

  void tell_failure(const Status& outcome) {
    const std::string failure = outcome.ok() ? "" : outcome.error().message();
    if (std::exchange(failure_, failure) != failure && !outcome.ok())
      env_.log.warning("cannot ask for the lease").error(outcome.error());
  }

  const LeaseEnvironment env_;
  BackupOptions options_;
  const int64_t poll_ms_;
  const bool is_container_;
  const std::shared_ptr<Timer> timer_;  // shared with nobody: what is posted sees by it whether the coordinator lives
  bool is_new_container_;               // the node has no peers, and has not read the lease yet
  bool is_probed_ = false;
  StoredLease last_read_;
  std::function<void()> on_hint_;
  int64_t hurried_until_ms_ = 0;
  Epoch asked_epoch_;
  Epoch unasked_epoch_;
  int64_t ask_at_ms_ = 0;
  Epoch held_epoch_;
  OnRequest on_request_;
  std::string answered_request_;
  std::string refused_node_;
  std::string last_look_;  // the request at the last look for calls
  std::string failure_;
  // Two, so that no request delays a renewal. Their threads end first.
  StoreLane lease_lane_;
  StoreLane request_lane_;
};

}  // namespace

Result<std::unique_ptr<Coordinator>> bucket_coordinator(const LeaseEnvironment& environment,
                                                        const BackupEnvironment& backup_environment,
                                                        const BackupOptions& backup, const LeaseOptions& lease) {
  TRY(open_object_store(backup_environment, backup));
  return std::unique_ptr<Coordinator>(
      std::make_unique<BucketCoordinator>(environment, backup_environment, backup, lease));
}

}  // namespace litefs

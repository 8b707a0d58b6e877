#include "backup/bootstrap/store_access.h"

#include <algorithm>
#include <utility>

#include "backup/lease/condition_probe.h"
#include "backup/read/chain.h"
#include "backup/read/litestream_backup.h"
#include "backup/store/retrying_store.h"
#include "base/backoff.h"
#include "base/repeat_log.h"
#include "config/backup_keys.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kStoreLookEvery{5};
// After this long the log tells of a request that keeps failing.
constexpr std::chrono::milliseconds kStoreRequestMax{2000};
constexpr std::chrono::milliseconds kStorePauseMin{100};
constexpr std::chrono::milliseconds kStorePauseMax{5000};

}  // namespace

Result<std::unique_ptr<StoreAccess>> StoreAccess::open(const NodeEnvironment& environment, const BackupOptions& options,
                                                       const std::string& scratch_directory) {
  std::unique_ptr<StoreAccess> access(new StoreAccess(environment, options, scratch_directory));
  access->reader_ = TRY(BackupReader::create(access->env_, options, {.retries_max = kStoreRequestMax}));
  access->store_ = retrying_store(environment.runtime, TRY(open_object_store(access->env_, options)),
                                  {.time_max = kStoreRequestMax});
  return access;
}

Status StoreAccess::run(const Patience& patience, const char* waits, const std::function<Status()>& work) {
  const Runtime::TimePoint began = env_.runtime.now();
  Status outcome;
  std::atomic<bool> has_ended{false};
  std::unique_ptr<Thread> thread = env_.runtime.start_thread("bootstrap", [&] {
    outcome = repeat(waits, work);
    has_ended = true;
  });
  bool is_late = false;
  while (!has_ended && !is_cancelled_) {
    env_.runtime.sleep_for(kStoreLookEvery);
    is_late = !has_ended && patience.time_max && env_.runtime.now() - began >= *patience.time_max;
    is_cancelled_ = is_late || (patience.is_cancelled && patience.is_cancelled());
  }
  reader_->cancel();
  store_->cancel();
  {
    MutexLock lock(mutex_);
    if (other_store_) other_store_->cancel();
  }
  thread.reset();
  if (is_late) return Error(ErrorCode::kTimedOut, store_->url() + " does not answer");
  TRY(check_cancelled());
  return outcome;
}

Status StoreAccess::run_before_lease(const Patience& patience, const LeaseOptions& lease,
                                     const std::function<Status()>& work) {
  constexpr std::chrono::seconds kOutageMin{3};
  bool has_failed = false;
  return run(patience, "this node waits for its bucket", [&, began = env_.runtime.now()]() -> Status {
    Status done = work();
    has_failed = has_failed || !done.ok();
    if (!done.ok() || !has_failed || env_.runtime.now() - began < kOutageMin) return done;
    return pause_until(env_.runtime.now() + std::chrono::milliseconds(lease.coordinator.ttl_ms / 2));
  });
}

Status StoreAccess::repeat(const char* waits, const std::function<Status()>& work) {
  RepeatLog repeats(env_.log);
  for (Backoff pause(kStorePauseMin, kStorePauseMax);;) {
    Status done = work();
    if (done.ok() || !is_transient(done.error()) || is_cancelled_) return done;
    repeats
        .line(LogLevel::kWarning, waits, "bootstrap", error_code_name(done.error().code()),
              env_.clock.monotonic_ns() / 1'000'000)
        .error(done.error());
    TRY(pause_until(env_.runtime.now() + pause.next()));
  }
}

Result<uint64_t> StoreAccess::cluster() {
  const Result<BackupFormat> format = fetch_format(*store_, TRY(load_backup_keys(env_.files, options_)));
  if (format.ok()) return format.value().cluster;
  if (format.error().code() == ErrorCode::kNotFound) return uint64_t{0};
  return format.error();
}

Result<std::optional<BackupSummary>> StoreAccess::summary() {
  const Status refreshed = reader_->refresh();
  // A backup that was there a moment ago is not an empty one.
  if (!refreshed.ok() && refreshed.error().code() == ErrorCode::kNotFound && !has_seen_backup_) {
    return std::optional<BackupSummary>();
  }
  TRY(refreshed);
  has_seen_backup_ = true;
  BackupSummary summary = reader_->summary();
  if (summary.damage.empty()) return std::optional(std::move(summary));
  return Error(ErrorCode::kCorrupt, "the newest part of the backup is damaged: " + summary.damage);
}

Result<std::shared_ptr<ObjectStore>> StoreAccess::open_other(const BackupOptions& options) {
  MutexLock lock(mutex_);
  TRY(check_cancelled());
  other_store_ = TRY(open_object_store(env_, options));
  return other_store_;
}

Status StoreAccess::probe_for_lease() {
  const Result<Bytes> lease = store_->get(kLeaseKey);
  if (lease.ok() || lease.error().code() != ErrorCode::kNotFound) return lease.ok() ? Status() : lease.error();
  TRY(probe_conditions(env_.runtime, options_, [this](const BackupOptions& options) { return open_other(options); }));
  return {};
}

Status StoreAccess::check_no_litestream(const FileChoice& choice) {
  TRY(check_not_litestreams(env_.runtime, *store_, choice));
  BackupOptions former = options_;
  for (const std::string& url : options_.former_urls) {
    former.url = url;
    const std::shared_ptr<ObjectStore> store = TRY(open_other(former));
    TRY(check_not_litestreams(env_.runtime, *store, choice));
    if (TRY(list_catalogs(*store, 1)).empty()) continue;
    return Error(ErrorCode::kInvalid, "there is no backup at " + store_->url() + ", but one at " + store->url() +
                                          ": name that one first, or in backup.url");
  }
  return {};
}

Result<Bytes> StoreAccess::agree_on(const BackupOptions& other, const std::string& key, ByteView proposal) {
  const std::shared_ptr<ObjectStore> store = TRY(open_other(other));
  Result<Bytes> there = store->get(key);  // some stores ignore the condition of a put
  if (there.ok() || there.error().code() != ErrorCode::kNotFound) return there;
  const Status stored = put_new_object(*store, key, proposal);
  if (!stored.ok() && stored.error().code() != ErrorCode::kExists) return stored.error();
  return store->get(key);
}

Status StoreAccess::claim(const BackupOwner& owner) {
  return claim_backup(env_, options_, *store_, owner, reader_->chain().get());
}

Status StoreAccess::check_cancelled() const {
  return is_cancelled_ ? Error(ErrorCode::kCancelled, "the start is cancelled") : Status();
}

Status StoreAccess::pause_until(Runtime::TimePoint until) {
  while (!is_cancelled_ && env_.runtime.now() < until) env_.runtime.sleep_for(kStoreLookEvery);
  return check_cancelled();
}

}  // namespace litefs

#include "tools/backup/store_checks.h"

#include <algorithm>

#include "backup/lease/condition_probe.h"
#include "backup/read/parallel.h"
#include "backup/write/store_probe.h"
#include "base/unit_text.h"

namespace litefs {
namespace {

class StoreChecks {
 public:
  StoreChecks(const BackupEnvironment& environment, const Options& options, ScratchFolder& folder)
      : env_(environment), options_(options), folder_(folder) {}

  void run(const std::function<void(const StoreFinding&)>& found) {
    // The checks that write much come last, when it is known whether their objects can be deleted.
    const std::pair<const char*, Result<StoreFinding> (StoreChecks::*)()> checks[] = {
        {"access", &StoreChecks::check_access},         {"latency", &StoreChecks::check_latency},
        {"ranges", &StoreChecks::check_ranges},         {"listing", &StoreChecks::check_listing},
        {"conditions", &StoreChecks::check_conditions}, {"race to create", &StoreChecks::check_race_to_create},
        {"overwrite", &StoreChecks::check_overwrite},   {"race to replace", &StoreChecks::check_race_to_replace},
        {"clock", &StoreChecks::check_clock},           {"delete", &StoreChecks::check_delete},
        {"paging", &StoreChecks::check_paging},         {"large object", &StoreChecks::check_large_object}};
    for (const auto& [name, check] : checks) {
      const Result<StoreFinding> checked = (this->*check)();
      if (!checked.ok() && checked.error().code() == ErrorCode::kCancelled) return;
      StoreFinding finding = checked.ok() ? checked.value() : failed(checked.error());
      finding.check = name;
      const bool is_useless = check == &StoreChecks::check_access && finding.level != Level::kOk;
      if (is_useless) finding.remedy += "; nothing else was tried";
      found(finding);
      if (is_useless) return;
    }
  }

 private:
  using Level = StoreFinding::Level;
  using Put = ObjectStore::Put;

  static constexpr size_t kSmallBytes = 1000;
  static constexpr size_t kLargeBytes = size_t{32} << 20;  // no pack or data object is larger
  static constexpr size_t kLatencySamples = 7;
  static constexpr size_t kRaces = 8;
  static constexpr size_t kRacers = 4;
  static constexpr int64_t kUsualTtlMs = 15'000;
  static constexpr int64_t kSkewMaxMs = 60'000;
  static constexpr std::chrono::seconds kRetriesMax{5};
  // Some stores take one write a second to an object, and HTTP's times have whole seconds.
  static constexpr std::chrono::milliseconds kOverOneSecond{1500};
  // For all threads of a race to start.
  static constexpr std::chrono::milliseconds kRaceLead{20};
  static constexpr const char* kFirstKey = "first/object";
  static constexpr const char* kOtherStore = "use another store, or bypass the cache or proxy in front of this one";

  static StoreFinding passed(const std::string& what) { return {Level::kOk, what}; }
  static StoreFinding unsafe(const std::string& what) { return {Level::kProblem, what, kOtherStore}; }
  static StoreFinding untried(const std::string& check) {
    return {Level::kWarning, "not tried", "mend what '" + check + "' has found, and run this again"};
  }

  StoreFinding failed(const Error& error) const {
    const auto with = [&](const char* remedy) { return StoreFinding{Level::kProblem, error.message(), remedy}; };
    if (error.code() == ErrorCode::kNoSpace) return with("make room in the store, or raise its quota");
    if (folder_.is_directory()) return with("check the directory, its mount, and this user's right to write there");
    if (is_transient(error)) return with("check backup.endpoint, the network and the store's health");
    if (error.code() == ErrorCode::kReadOnly)
      return with("use the node's credentials, which need to read, write, list and delete below backup.url");
    return with(first_.empty() ? "check backup.url, backup.endpoint and backup.region" : kOtherStore);
  }

  // For a fault that the backup can live with.
  StoreFinding unfit_for_lease(const std::string& what, const std::string& remedy = kOtherStore) const {
    if (!options_.lease.is_in_bucket())
      return {Level::kWarning, what, "the backup works all the same; for lease.type: bucket, " + remedy};
    return {Level::kProblem, what, remedy + "; or choose another lease.type"};
  }

  int64_t ms_since(Runtime::TimePoint start) const {
    return (env_.runtime.now() - start) / std::chrono::milliseconds(1);
  }

  Bytes random_bytes(size_t size_bytes) const {
    Bytes bytes(size_bytes);
    env_.random.fill(bytes);
    return bytes;
  }

  // Empty: there is no such object.
  Result<Bytes> content_of(const std::string& key) const {
    Result<Bytes> read = store_->get(key);
    if (!read.ok() && read.error().code() == ErrorCode::kNotFound) return Bytes();
    return read;
  }

  Result<bool> reads_range(const std::string& key, ByteView whole, ObjectStore::Range range) const {
    const ByteView rest = whole.subspan(std::min<size_t>(range.offset_bytes, whole.size()));
    const Bytes read = TRY(store_->get_range(key, range));
    return std::ranges::equal(read, rest.first(std::min<size_t>(range.size_bytes, rest.size())));
  }

  // A follower asks for the next pack before it is there, so the store must not remember that it was missing.
  Result<StoreFinding> check_access() {
    store_ = TRY(folder_.open(folder_.options(), {.time_max = kRetriesMax}));
    const Result<Bytes> missing = store_->get(kFirstKey);
    if (missing.ok()) return Error(ErrorCode::kInvalid, "the server answers with an object that was never written");
    if (missing.error().code() != ErrorCode::kNotFound) return missing.error();
    const Bytes bytes = random_bytes(kSmallBytes);
    first_written_ = env_.runtime.now();
    TRY(store_->put(kFirstKey, bytes, Put::kReplace));
    first_ = bytes;
    const Bytes read = TRY(content_of(kFirstKey));
    if (read.empty()) return unsafe("a new object cannot be read at once, so a new primary could miss commits");
    if (read != bytes) return unsafe("an object comes back with other bytes than were written");
    return passed("a new object can be written, and read at once");
  }

  // A renewal of the lease is a write and a read, and the holder renews three times in a TTL.
  Result<StoreFinding> check_latency() {
    std::vector<int64_t> times_ms;
    while (times_ms.size() < kLatencySamples) {
      const std::string key = "timed/" + std::to_string(times_ms.size());
      const Runtime::TimePoint start = env_.runtime.now();
      TRY(store_->put(key, first_, Put::kReplace));
      TRY(store_->get(key));
      times_ms.push_back(ms_since(start));
    }
    std::sort(times_ms.begin(), times_ms.end());
    const int64_t usual_ms = times_ms[kLatencySamples / 2], worst_ms = times_ms.back();
    const int64_t ttl_ms = options_.lease.is_in_bucket() ? options_.lease.coordinator.ttl_ms : kUsualTtlMs;
    const std::string taken =
        "a write and a read take " + duration_text(usual_ms) + ", at worst " + duration_text(worst_ms);
    const std::string what = taken + "; a lease of " + duration_text(ttl_ms) + " allows " + duration_text(ttl_ms / 3);
    const std::string enough = " to " + std::to_string(6 * worst_ms / 1000 + 1) + "s, or use a nearer store";
    if (usual_ms > ttl_ms / 3) return unfit_for_lease(what, "raise lease.bucket.ttl" + enough);
    if (worst_ms > ttl_ms / 3) return StoreFinding{Level::kWarning, what, "raise lease.bucket.ttl" + enough};
    const int64_t wait_ms = options_.durability.otherwise.timeout_ms;
    if (!options_.durability.has_backup_level() || worst_ms <= wait_ms) return passed(what);
    return StoreFinding{Level::kWarning, taken + "; a response waits for " + duration_text(wait_ms),
                        "raise durability.timeout" + enough};
  }

  Result<StoreFinding> check_ranges() {
    for (const uint64_t offset_bytes : {size_t{0}, kSmallBytes / 2, kSmallBytes - 1, kSmallBytes}) {
      if (TRY(reads_range(kFirstKey, first_, {.offset_bytes = offset_bytes, .size_bytes = 100}))) continue;
      return unsafe("the range from byte " + std::to_string(offset_bytes) + " has wrong bytes, so restores would fail");
    }
    return passed("parts of an object can be read, also across and behind its end");
  }

  Result<StoreFinding> check_listing() {
    // The first listing would fill a cache.
    TRY(store_->list({.prefix = "listed/"}));
    TRY(store_->put("listed/object", first_, Put::kReplace));
    const std::vector<ObjectStore::Listed> listed = TRY(store_->list({.prefix = "listed/"})).objects;
    if (listed.size() != 1) return unsafe("a new object is not listed at once, so a restore could miss commits");
    if (listed[0].size_bytes != first_.size())
      return unsafe("an object is listed with a wrong size, so the node would take it for damaged");
    refuses_taken_keys_ = TRY(probe_store(env_.runtime, *store_));
    return passed("new objects are listed at once, in order, from any key, and with their sizes");
  }

  Result<StoreFinding> check_conditions() {
    const Result<BackupOptions> probed =
        probe_conditions(env_.runtime, folder_.options(),
                         [this](const BackupOptions& options) { return folder_.open(options, {kRetriesMax}); });
    if (probed.ok()) {
      lease_options_ = probed.value();
      refuses_taken_keys_ = true;
      return passed("a write can depend on an object being absent, or unchanged");
    }
    if (probed.error().code() != ErrorCode::kUnsupported) return probed.error();
    const std::string what = probed.error().message();
    if (options_.lease.is_in_bucket() && !options_.lease.bucket.is_required)
      return StoreFinding{Level::kWarning, what, "the node will take the static lease: never run two at once"};
    return unfit_for_lease(what, "use a store that has conditional writes");
  }

  // Several writers send their own bytes at the same moment, on the same condition. Answers what is wrong with the
  // outcome; empty: nothing. The winner may be told of a failure, if its request was sent twice or has lost its answer.
  Result<std::string> race(const std::string& key, const std::function<Status(ByteView)>& write) const {
    std::vector<Bytes> contents(kRacers);
    for (Bytes& content : contents) content = random_bytes(kSmallBytes);
    std::vector<Status> outcomes(kRacers);
    const Runtime::TimePoint start = env_.runtime.now() + kRaceLead;
    TRY(run_in_parallel(env_.runtime, {kRacers, kRacers}, [&](size_t i) -> Status {
      env_.runtime.sleep_for(start - std::min(start, env_.runtime.now()));
      const Status& written = outcomes[i] = write(contents[i]);
      const bool has_lost =
          !written.ok() && (written.error().code() == ErrorCode::kExists || is_transient(written.error()));
      return has_lost ? Status() : written;
    }));
    const auto winners = std::ranges::count_if(outcomes, [](const Status& each) { return each.ok(); });
    if (winners > 1) return std::to_string(winners) + " of " + std::to_string(kRacers) + " writers won one race";
    const Bytes stored = TRY(content_of(key));
    for (size_t i = 0; i < kRacers; ++i) {
      if (contents[i] == stored && (outcomes[i].ok() || winners == 0)) return std::string();
    }
    if (winners == 0) return outcomes[0].error().with_context("no writer has won a race");
    return std::string("the store did not keep the bytes of a race's winner");
  }

  static std::string race_key(size_t number) { return "race/" + std::to_string(number); }
  static StoreFinding races_passed() {
    return passed("one of " + std::to_string(kRacers) + " writers won each of " + std::to_string(kRaces) + " races");
  }

  // A node does without a condition that the store ignores, but trusts one that holds when it is tried alone.
  Result<StoreFinding> check_race_to_create() {
    if (!refuses_taken_keys_) return untried("conditions");
    for (size_t number = 0; number < kRaces; ++number) {
      const std::string key = race_key(number);
      const std::string fault = TRY(race(key, [&](ByteView bytes) { return store_->put(key, bytes, Put::kIfAbsent); }));
      if (!fault.empty()) return unsafe(fault + ", so a former primary could overwrite its successor's uploads");
      ++raced_objects_;
    }
    return races_passed();
  }

  Result<StoreFinding> check_overwrite() {
    const ObjectStore::Versioned before = TRY(store_->get_versioned(kFirstKey));
    env_.runtime.sleep_for(kOverOneSecond);
    const Bytes bytes = random_bytes(kSmallBytes);
    const Runtime::TimePoint start = env_.runtime.now();
    const Status written = store_->put(kFirstKey, bytes, Put::kReplace);
    if (!written.ok() && written.error().code() == ErrorCode::kExists)
      return unfit_for_lease(written.error().message(), "allow overwriting, which a change of backup.key needs too");
    TRY(written);
    const ObjectStore::Versioned after = TRY(store_->get_versioned(kFirstKey));
    if (after.bytes != bytes) return unfit_for_lease("a read after an overwrite does not give the new bytes");
    if (after.version == before.version) return unfit_for_lease("an object keeps its version when it changes");
    if (after.written_wall_ms != 0 && after.written_wall_ms <= before.written_wall_ms)
      return unfit_for_lease("an object keeps its time when it changes, so a renewed lease would look expired");
    first_written_ = start;
    return passed("a changed object is read at once, with a new version");
  }

  Result<StoreFinding> check_race_to_replace() {
    if (!lease_options_) return untried("conditions");
    const std::shared_ptr<ObjectStore> store = TRY(folder_.open(*lease_options_, {kRetriesMax}));
    if (raced_objects_ < kRaces) return untried("race to create");
    for (size_t number = 0; number < kRaces; ++number) {
      const std::string key = race_key(number), version = TRY(store->get_versioned(key)).version;
      const std::string fault = TRY(race(key, [&](ByteView bytes) { return store->replace(key, bytes, version); }));
      if (!fault.empty()) return unfit_for_lease(fault + ", so two nodes could hold the lease");
    }
    return races_passed();
  }

  Result<StoreFinding> check_clock() {
    const int64_t asked_ms = env_.clock.wall_ms();
    const ObjectStore::Versioned read = TRY(store_->get_versioned(kFirstKey));
    if (read.age_ms > ms_since(first_written_)) {
      return unfit_for_lease("a new object is said to be " + duration_text(read.age_ms) +
                                 " old, so a node could take a lease that has not expired",
                             "synchronise the clocks of the store's servers and proxies");
    }
    if (read.read_wall_ms == 0) return passed("the store tells no time, and the node needs none from it");
    const int64_t ahead_ms = asked_ms - read.read_wall_ms, behind_ms = read.read_wall_ms - env_.clock.wall_ms();
    if (std::max(ahead_ms, behind_ms) <= kSkewMaxMs)
      return passed("the store's clock is within a minute of this machine's, and fits its objects' times");
    return StoreFinding{Level::kWarning,
                        "this machine's clock is " + duration_text(std::max(ahead_ms, behind_ms)) +
                            (ahead_ms > 0 ? " ahead of" : " behind") + " the store's",
                        "synchronise the clocks: restores go by this one, and stores refuse requests 15 minutes off"};
  }

  Result<StoreFinding> check_delete() {
    const auto grows = [](const std::string& what) {
      return StoreFinding{Level::kWarning, what, "allow deleting below backup.url, or the backup will grow for ever"};
    };
    const Status removed = store_->remove(kFirstKey);
    if (!removed.ok() && removed.error().code() == ErrorCode::kReadOnly) return grows(removed.error().message());
    TRY(removed);
    if (!TRY(content_of(kFirstKey)).empty()) return grows("a deleted object can still be read");
    if (!TRY(store_->list({.prefix = "first/"})).objects.empty()) return grows("a deleted object is still listed");
    TRY(store_->remove(kFirstKey));
    deletes_ = true;
    return passed("a deleted object is gone at once, and deleting it again is no error");
  }

  Result<StoreFinding> check_paging() {
    if (!deletes_) return untried("delete");
    constexpr size_t kFewKeys = 20;
    // A directory's pages are this program's own work, and may as well be short.
    const ObjectStore::ListRequest request{
        .prefix = "paged/", .count_max = folder_.is_directory() ? kFewKeys / 2 : ObjectStore::kListedMax};
    std::vector<std::string> keys, listed;
    // Few objects are enough if the server's pages are short. As in a backup, they lie in several folders.
    for (const size_t count : {kFewKeys, ObjectStore::kListedMax}) {
      const size_t first = keys.size();
      for (size_t i = 0; i < count; ++i)
        keys.push_back(request.prefix + std::to_string(i % 3) + "/" + hex16(env_.random.u64()));
      TRY(run_in_parallel(env_.runtime, {count, ScratchFolder::kRequestsAtOnce},
                          [&](size_t i) { return store_->put(keys[first + i], first_, Put::kReplace); }));
      if (TRY(store_->list(request)).objects.size() < keys.size()) break;
    }
    TRY(list_objects(*store_, request, [&](const ObjectStore::Listed& object) { listed.push_back(object.key); }));
    std::sort(keys.begin(), keys.end());
    const std::string all = std::to_string(keys.size()) + " objects";
    if (listed == keys) return passed("a listing of several pages has each of " + all + " once, in order");
    return unsafe("a listing has " + std::to_string(listed.size()) + " of " + all +
                  ", so a restore could miss commits");
  }

  Result<StoreFinding> check_large_object() {
    if (!deletes_) return untried("delete");
    const std::string key = "large";
    const Bytes bytes = random_bytes(kLargeBytes);
    const Runtime::TimePoint start = env_.runtime.now();
    const Status written = store_->put(key, bytes, Put::kReplace);
    if (!written.ok() && written.error().code() == ErrorCode::kInvalid) {
      return StoreFinding{Level::kProblem, written.error().message(),
                          "let the store, and any proxy in front of it, take requests of " + size_text(kLargeBytes)};
    }
    TRY(written);
    const int64_t write_ms = ms_since(start);
    if (TRY(content_of(key)) != bytes) return unsafe("a large object comes back with other bytes than were written");
    const int64_t read_ms = ms_since(start) - write_ms;
    // A server that ignores ranges passes with a small object, from which the client cuts the range itself.
    const Result<bool> is_right = reads_range(key, bytes, {kLargeBytes - kSmallBytes, kSmallBytes});
    if (!is_right.ok()) return is_right.error().with_context("a range of a large object");
    if (!is_right.value()) return unsafe("a range of a large object has wrong bytes, so restores would fail");
    return passed(size_text(kLargeBytes) + " are written in " + duration_text(write_ms) + ", and read in " +
                  duration_text(read_ms));
  }

  const BackupEnvironment& env_;
  const Options& options_;
  ScratchFolder& folder_;
  std::shared_ptr<ObjectStore> store_;
  Bytes first_;                       // what was first written to kFirstKey; empty: nothing yet
  Runtime::TimePoint first_written_;  // that object is no older than this
  bool refuses_taken_keys_ = false;
  std::optional<BackupOptions> lease_options_;  // with which both conditions work
  size_t raced_objects_ = 0;
  bool deletes_ = false;
};

}  // namespace

void check_store(const BackupEnvironment& environment, const Options& options, ScratchFolder& folder,
                 const std::function<void(const StoreFinding&)>& found) {
  StoreChecks(environment, options, folder).run(found);
}

}  // namespace litefs

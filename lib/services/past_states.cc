#include "services/past_states.h"

#include <algorithm>
#include <atomic>
#include <set>

#include "base/time_parse.h"
#include "base/time_text.h"
#include "web/answers.h"

namespace litefs {
namespace {

constexpr std::string_view kTxidPrefix = "txid:";

Result<RestorePoint> point_of_txid(std::string text) {
  std::replace(text.begin(), text.end(), ':', '/');
  const Position position = TRY(parse_txid_or_position(text));
  RestorePoint point{.txid = position.txid};
  if (position.checksum.value != 0) point.checksum = position.checksum;
  return point;
}

bool has_state_at(const BackedUpDatabase& database, const RestorePoint& point) {
  bool has = false;
  for (const RestorableSpan& span : database.spans) {
    if (point.txid && span.first.txid <= *point.txid && *point.txid <= span.last.txid) {
      has = !span.ends_deleted || *point.txid < span.last.txid;
    } else if (point.time_ms && span.first_ms <= *point.time_ms) {
      has = !span.ends_deleted || *point.time_ms < span.last_ms;
    }
  }
  return has;
}

bool means_no_state(const Error& error) {
  return error.code() == ErrorCode::kNotFound || error.code() == ErrorCode::kInvalid;
}

class StatesOfBackup final : public PastStates {
 public:
  StatesOfBackup(BackupEnvironment environment, BackupOptions options, UploadCommits upload)
      : env_(std::move(environment)), options_(std::move(options)), upload_(std::move(upload)) {}

  Result<RestorePoint> point_of(const std::string& text) override;
  Result<std::shared_ptr<PastDatabase>> open(const std::string& name, const RestorePoint& point) override;
  Result<std::vector<std::string>> names(const RestorePoint& point) override;
  void cancel() override;

 private:
  // Somebody waits for each of these.
  static constexpr std::chrono::milliseconds kRetriesMax{10'000};
  static constexpr std::chrono::milliseconds kUploadMax{5'000};
  // Retention and a failover also change what the store has of earlier times.
  static constexpr std::chrono::milliseconds kRefreshAgeMax{10'000};

  struct OpenState {
    std::string name;
    std::weak_ptr<PastDatabase> state;
    // Times that are known to mean this state; none while the first is above the last.
    int64_t first_ms = INT64_MAX;
    int64_t last_ms = INT64_MIN;
  };

  Result<std::shared_ptr<BackupReader>> reader();
  Status refresh(BackupReader& reader);
  Result<bool> refresh_if_old(BackupReader& reader);
  int64_t end_ms();
  Result<bool> reach(BackupReader& reader, const std::string& name, const RestorePoint& point);
  Result<std::shared_ptr<PastDatabase>> open_txid(BackupReader& reader, const std::string& name,
                                                  const RestorePoint& point);
  std::shared_ptr<PastDatabase> find_open(const std::string& name, int64_t time_ms);
  Result<std::shared_ptr<PastDatabase>> share(const std::string& name, const std::shared_ptr<PastDatabase>& opened,
                                              std::optional<int64_t> time_ms);

  const BackupEnvironment env_;
  const BackupOptions options_;
  const UploadCommits upload_;
  const RestoreProgress no_progress_ = [](uint64_t, uint64_t) { return Status(); };
  std::atomic<bool> is_cancelled_{false};

  Mutex refreshing_;  // before mutex_
  std::atomic<uint64_t> failed_refreshes_{0};
  Status last_failure_ GUARDED_BY(refreshing_);

  Mutex mutex_;
  std::shared_ptr<BackupReader> reader_ GUARDED_BY(mutex_);  // null until somebody asks
  std::optional<Runtime::TimePoint> refreshed_ GUARDED_BY(mutex_);
  int64_t end_ms_ GUARDED_BY(mutex_) = 0;  // of the store's newest transaction
  std::vector<OpenState> open_ GUARDED_BY(mutex_);
};

Result<RestorePoint> StatesOfBackup::point_of(const std::string& text) {
  if (text.starts_with(kTxidPrefix)) return point_of_txid(text.substr(kTxidPrefix.size()));
  const int64_t now_ms = env_.clock.wall_ms();
  const ParsedTime time = TRY(parse_time(text, now_ms));
  if (time.wall_ms <= now_ms) return RestorePoint{.time_ms = time.wall_ms};
  return Error(ErrorCode::kInvalid,
               "'" + text + "' (" + time.zone + ") lies in the future: it is " + rfc3339_text(now_ms) + " now");
}

Result<std::shared_ptr<BackupReader>> StatesOfBackup::reader() {
  if (!options_.is_on()) return Error(ErrorCode::kUnsupported, "earlier states need a backup: backup.url is not set");
  MutexLock lock(mutex_);
  if (is_cancelled_) return Error(ErrorCode::kCancelled, "the node stops");
  if (!reader_) reader_ = TRY(BackupReader::create(env_, options_, {.retries_max = kRetriesMax}));
  return reader_;
}

void StatesOfBackup::cancel() {
  std::shared_ptr<BackupReader> reader;
  {
    MutexLock lock(mutex_);
    is_cancelled_ = true;
    reader = reader_;
  }
  if (reader) reader->cancel();
}

Status StatesOfBackup::refresh(BackupReader& reader) {
  const uint64_t failures = failed_refreshes_;
  MutexLock turn(refreshing_);
  // Else each of those who wait for a silent store would wait for it once more.
  if (failed_refreshes_ != failures) return last_failure_;
  if (Status refreshed = reader.refresh(); !refreshed.ok()) {
    if (!is_transient(refreshed.error())) return refreshed;
    last_failure_ = refreshed;
    ++failed_refreshes_;
    return refreshed;
  }
  int64_t end_ms = 0;
  for (const BackedUpDatabase& database : reader.summary().databases) {
    if (!database.spans.empty()) end_ms = std::max(end_ms, database.spans.back().last_ms);
  }
  MutexLock lock(mutex_);
  refreshed_ = env_.runtime.now();
  end_ms_ = end_ms;
  return {};
}

// Answers whether it has refreshed. A store without a backup is no error yet: the first upload may be due.
Result<bool> StatesOfBackup::refresh_if_old(BackupReader& reader) {
  {
    MutexLock lock(mutex_);
    if (refreshed_ && env_.runtime.now() - *refreshed_ < kRefreshAgeMax) return false;
  }
  const Status refreshed = refresh(reader);
  if (!refreshed.ok() && refreshed.error().code() != ErrorCode::kNotFound) return refreshed.error();
  return refreshed.ok();
}

int64_t StatesOfBackup::end_ms() {
  MutexLock lock(mutex_);
  return end_ms_;
}

// Makes the reader know of all that the store can have up to the point. Answers whether no earlier commit can follow.
// An empty name stands for all databases.
Result<bool> StatesOfBackup::reach(BackupReader& reader, const std::string& name, const RestorePoint& point) {
  const bool has_refreshed = TRY(refresh_if_old(reader));
  if (point.time_ms && *point.time_ms < end_ms()) return true;
  const auto is_cancelled = [this] { return is_cancelled_.load(); };
  Status uploaded = upload_(name, kUploadMax, is_cancelled);
  // The last commits of a deleted database may be on their way too.
  if (!uploaded.ok() && uploaded.error().code() == ErrorCode::kNotFound) {
    uploaded = upload_("", kUploadMax, is_cancelled);
  }
  const bool is_replica = !uploaded.ok() && uploaded.error().code() == ErrorCode::kReadOnly;
  if (!is_replica || !has_refreshed) TRY(refresh(reader));
  if (uploaded.ok() || (point.time_ms && *point.time_ms < end_ms())) return true;
  // A listing may lack a database, and the reader knows whether it has a TXID. But an older state must not pass for
  // that of the time.
  if (is_replica || name.empty() || point.txid) return false;
  const std::string end = end_ms() == 0 ? "has no state yet" : "ends at " + rfc3339_text(end_ms());
  return Error(ErrorCode::kUnavailable,
               "the backup " + end + ", and later commits are not uploaded yet: " + uploaded.error().message());
}

Result<std::shared_ptr<PastDatabase>> StatesOfBackup::open_txid(BackupReader& reader, const std::string& name,
                                                                const RestorePoint& point) {
  TRY(refresh_if_old(reader));
  if (end_ms() != 0) {
    Result<std::shared_ptr<PastDatabase>> opened = reader.open(name, point, no_progress_);
    if (opened.ok() || !means_no_state(opened.error())) return opened;
  }
  TRY(reach(reader, name, point));
  return reader.open(name, point, no_progress_);
}

Result<std::shared_ptr<PastDatabase>> StatesOfBackup::open(const std::string& name, const RestorePoint& point) {
  const std::shared_ptr<BackupReader> backup = TRY(reader());
  if (!point.time_ms) return share(name, TRY(open_txid(*backup, name, point)), std::nullopt);
  if (std::shared_ptr<PastDatabase> state = find_open(name, *point.time_ms)) return state;
  const bool is_final = TRY(reach(*backup, name, point));
  const std::shared_ptr<PastDatabase> opened = TRY(backup->open(name, point, no_progress_));
  if (!opened->info().caveat.empty()) {
    env_.log.warning("an earlier state may lack transactions")
        .kv("database", name)
        .kv("at", point_text(point))
        .kv("reason", opened->info().caveat);
  }
  return share(name, opened, is_final && opened->info().caveat.empty() ? point.time_ms : std::nullopt);
}

std::shared_ptr<PastDatabase> StatesOfBackup::find_open(const std::string& name, int64_t time_ms) {
  MutexLock lock(mutex_);
  for (const OpenState& open : open_) {
    if (open.name == name && open.first_ms <= time_ms && time_ms <= open.last_ms) return open.state.lock();
  }
  return nullptr;
}

// Answers the state that equals `opened` and is open already, or else `opened`. `time_ms` will always mean this state.
Result<std::shared_ptr<PastDatabase>> StatesOfBackup::share(const std::string& name,
                                                            const std::shared_ptr<PastDatabase>& opened,
                                                            std::optional<int64_t> time_ms) {
  const PastDatabase::Info& info = opened->info();
  const auto note_time = [&](OpenState& open) {
    if (!time_ms) return;
    open.first_ms = std::min(open.first_ms, *time_ms);
    open.last_ms = std::max(open.last_ms, *time_ms);
  };
  MutexLock lock(mutex_);
  std::erase_if(open_, [](const OpenState& open) { return open.state.expired(); });
  for (OpenState& open : open_) {
    std::shared_ptr<PastDatabase> state = open.name == name ? open.state.lock() : nullptr;
    if (!state || state->info().id != info.id || state->info().position != info.position) continue;
    if (state->info().permissions != info.permissions || state->info().has_successor != info.has_successor) continue;
    note_time(open);
    return state;
  }
  if (open_.size() >= kOpenMax) {
    return Error(ErrorCode::kBusy, std::to_string(kOpenMax) + " earlier states are open already: close one first");
  }
  note_time(open_.emplace_back(OpenState{.name = name, .state = opened}));
  return opened;
}

Result<std::vector<std::string>> StatesOfBackup::names(const RestorePoint& point) {
  const std::shared_ptr<BackupReader> backup = TRY(reader());
  TRY(reach(*backup, "", point));
  std::set<std::string> names;
  for (const BackedUpDatabase& database : backup->summary().databases) {
    if (has_state_at(database, point)) names.insert(database.name);
  }
  return std::vector<std::string>(names.begin(), names.end());
}

}  // namespace

std::unique_ptr<PastStates> past_states(const BackupEnvironment& environment, const BackupOptions& options,
                                        UploadCommits upload) {
  return std::make_unique<StatesOfBackup>(environment, options, std::move(upload));
}

std::string point_text(const RestorePoint& point) {
  if (point.time_ms) return rfc3339_text(*point.time_ms);
  if (!point.txid) return "now";
  return std::string(kTxidPrefix) + hex16(point.txid->value) +
         (point.checksum ? ":" + hex16(point.checksum->value) : "");
}

}  // namespace litefs

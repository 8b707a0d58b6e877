#include "node/housekeeper.h"

#include <algorithm>

#include "db/capture/journal_capture.h"
#include "db/files/retired_files.h"
#include "db/kept/deleted_states.h"
#include "db/lifecycle/lifecycle.h"
#include "db/state/history.h"
#include "env/process.h"

namespace litefs {
namespace {

constexpr int64_t kHousekeepingMs = 250;
constexpr int kSecondTicks = 4;
// Each such checkpoint syncs three files: a database that is written every few seconds has none.
constexpr int kQuietTicks = 10 * kSecondTicks;
constexpr int kMountRemovalTicks = 5 * kSecondTicks;
constexpr int64_t kBypassLookMs = 1000;
constexpr size_t kRestLooks = 256;
// A look at so many databases is followed by one more tick without a look. Otherwise a start, during which all count as
// open, would grow with the square of their number.
constexpr size_t kLookedAtForEachTick = 6000;

// How many bytes of log are of use for a database like this. For who was away longer the two nodes compare their pages,
// and what differs is less to send. (What connected replicas have not had yet is kept beyond it.)
uint64_t worth_keeping(const DatabaseInfo& info) {
  constexpr uint64_t kTimesDatabase = 4;
  constexpr uint64_t kBytesMin = 4u << 20;
  if (info.size_pages == 0) return 1;  // a deletion is one record
  return std::max(kBytesMin, kTimesDatabase * info.size_pages * info.page_size);
}

Status sync_files(FileSystem& files, const DatabasePaths& paths) {
  for (const std::string& path : {paths.wal(), paths.database()}) {
    if (const std::unique_ptr<File> file = TRY(files.open_if_there(path, OpenMode::kReadOnly))) TRY(file->sync());
  }
  return {};
}

}  // namespace

Housekeeper::Housekeeper(const NodeEnvironment& environment, const Options& options, Store& store, Reserve& reserve,
                         EventLoop& loop, Pulse& pulse, std::function<Status(Database&)> start_database,
                         std::function<bool()> is_primary)
    : env_(environment),
      options_(options),
      store_(store),
      reserve_(reserve),
      loop_(loop),
      pulse_(pulse),
      start_database_(std::move(start_database)),
      is_primary_(std::move(is_primary)),
      removals_(environment.files, environment.clock),
      repeats_(environment.log) {
  set_retention(options);
}

void Housekeeper::set_retention(const Options& options) {
  store_.deleted_states().set_limits({options.deleted_retention_ms, options.deleted_retention_bytes});
  MutexLock lock(mutex_);
  retention_ = {options.retention_ms, options.retention_bytes, options.retention_bytes_given,
                options.retention_monitor_interval_ms};
}

Housekeeper::Retention Housekeeper::retention() {
  MutexLock lock(mutex_);
  return retention_;
}

void Housekeeper::start() {
  timer_ = pulse_.timer([this] { tick(); });
  timer_->start(kHousekeepingMs, kHousekeepingMs);
}

// A job may wait for a database's long commit. Another one then would only take one more worker.
bool Housekeeper::post_once(const std::string& what, std::function<void()> job) {
  {
    MutexLock lock(mutex_);
    if (!at_work_.insert(what).second) return false;
  }
  pulse_.post_chore([this, what, job = std::move(job)] {
    job();
    MutexLock lock(mutex_);
    at_work_.erase(what);
  });
  return true;
}

void Housekeeper::tick() {
  if (!pulse_.is_slow() && ++ticks_skipped_ <= looked_at_ / kLookedAtForEachTick) return;
  ticks_skipped_ = 0;
  const std::vector<std::shared_ptr<Database>> open = store_.open_ones();
  looked_at_ = open.size();
  for (const std::shared_ptr<Database>& database : open) {
    start_if_fenced(database);
    capture_missed_end(database);
  }
  if (store_.open_databases().are_too_many()) pulse_.wake();
  if (pulse_.defers_chores()) return;
  // The chores of an idle node are seldom, so all of them are due each time.
  ticks_ += pulse_.is_slow() ? kQuietTicks - ticks_ % kQuietTicks : 1;
  // Below a mount a file goes only by accident.
  if (is_primary_() && ticks_ % (options_.fuse_dir.empty() ? kSecondTicks : kMountRemovalTicks) == 0) {
    post_once("removals", [this] { take_removals(); });
  }
  if (!store_.deleted_states().is_empty()) post_once("deleted states", [this] { store_.deleted_states().trim(); });
  if (!store_.retired_files().is_empty()) post_once("retired files", [this] { store_.retired_files().trim(); });
  capture_bypassing_commits();
  trim_logs();
  trim_grown_logs();
  tell_of_limit();
  if (store_.open_databases().are_too_many()) {
    post_once("rest", [this] { store_.open_databases().make_room(kRestLooks); });
  }
  if (ticks_ % kQuietTicks == 0) {
    post_once("replaced files", [this] {
      for (const std::shared_ptr<Database>& database : store_.open_ones()) database->files().stop_if_replaced();
    });
  }
  if (is_primary_() || ticks_ % kSecondTicks != 0) return;
  post_once("lost files", [this] { recreate_missing_files(); });
  if (ticks_ % kQuietTicks != 0) return;
  post_once("checkpoints", [this] {
    for (const std::shared_ptr<Database>& database : store_.open_ones()) database->checkpoint_if_quiet();
  });
}

void Housekeeper::tell_of_limit() {
  if (!were_descriptors_short()) return;
  repeats_
      .line(LogLevel::kError,
            "too many files are open: the databases in use go on, and others cannot be opened until some are closed; "
            "raise the limit (ulimit -Hn, LimitNOFILE)",
            "open files", "short", loop_.now_ms())
      .kv("databases", store_.open_databases().all().size());
}

void Housekeeper::start_if_fenced(const std::shared_ptr<Database>& database) {
  if (database->state() != DatabaseState::kFenced) return;
  pulse_.wake();
  post_once("database " + database->name(), [this, database] {
    Status started = start_database_(*database);
    if (started.ok() && !is_primary_()) started = database->lifecycle().attach();
    if (started.ok()) env_.log.info("database is free again").kv("database", database->name());
  });
}

// No application touches such a database after its transaction's end: it did not sync, under locking_mode=EXCLUSIVE.
void Housekeeper::capture_missed_end(const std::shared_ptr<Database>& database) {
  if (!database->journal().is_unseen()) return;
  pulse_.wake();
  post_once("database " + database->name(), [this, database] {
    Status captured = database->journal().capture_missed_end();
    if (!captured.ok()) env_.log.warning("capture failed").kv("database", database->name()).error(captured.error());
  });
}

void Housekeeper::capture_bypassing_commits() {
  if (!store_.may_be_bypassed() || !is_primary_() || loop_.now_ms() < next_bypass_look_ms_) return;
  next_bypass_look_ms_ = loop_.now_ms() + kBypassLookMs + static_cast<int64_t>(looked_at_);  // 1 ms for each database
  post_once("bypassing commits", [this] {
    for (const auto& [name, why] : store_.capture_bypassing()) {
      if (why.code() == ErrorCode::kBusy) continue;
      bypass_failures_.line(LogLevel::kWarning, "capture failed", name, "", env_.clock.wall_ms())
          .kv("database", name)
          .error(why);
    }
  });
}

// What a log may have while the disk runs short. Entries that the backup or a replica still needs stay all the same.
uint64_t Housekeeper::room_for_log(const DatabaseInfo& info) {
  constexpr uint64_t kSmallLogBytes = 8u << 20;
  if (info.log_bytes <= kSmallLogBytes) return UINT64_MAX;
  const Result<std::unique_ptr<File>> directory = env_.files.open(options_.data_dir + "/.", OpenMode::kReadOnly);
  const Result<uint64_t> free_bytes = directory.ok() ? directory.value()->free_bytes() : directory.error();
  return free_bytes.ok() ? std::max(free_bytes.value() / 4, kSmallLogBytes) : UINT64_MAX;
}

void Housekeeper::trim_log(Database& database) {
  // The log of a plain file that is lent to its connections grows while it is fenced (serve/database/lent_file.h).
  const bool is_fenced = options_.program.serve.is_on && database.state() == DatabaseState::kFenced;
  if (database.state() != DatabaseState::kReady && !is_fenced) return;
  const Retention kept = retention();
  const int64_t older_than_ms = env_.clock.wall_ms() - kept.age_ms;
  const DatabaseInfo info = database.info();
  History::LogBytes bytes{.max = kept.bytes, .held_max = 2 * kept.bytes};
  // What a user has asked for is kept, but of a deleted database.
  if (!kept.bytes_given) bytes.settled_max = worth_keeping(info);
  if (const uint64_t room = kept.bytes_given ? UINT64_MAX : room_for_log(info); info.log_bytes > room) {
    bytes.settled_max = std::min(bytes.settled_max, room);
    // Uploads can fill a disk within the minute that is kept for a power cut. Only the archive is synced instead, as
    // closing another database's file would drop the locks of an application in this process.
    if (database.name() == kArchiveName && sync_files(env_.files, database.paths()).ok())
      bytes.max = std::min(bytes.max, room);
  }
  if (info.size_pages == 0) bytes.max = worth_keeping(info);
  Status trimmed = database.history().trim(older_than_ms, bytes);
  if (trimmed.ok() || (is_fenced && trimmed.error().code() == ErrorCode::kBusy)) return;
  env_.log.warning("retention failed").kv("database", database.name()).error(trimmed.error());
}

void Housekeeper::trim_logs() {
  const int64_t now_ms = loop_.now_ms();
  if (last_trim_ms_ && now_ms < *last_trim_ms_ + retention().interval_ms) return;
  const bool begun = post_once("retention", [this] {
    reserve_.fill();
    for (const std::shared_ptr<Database>& database : store_.all()) trim_log(*database);
  });
  if (begun) last_trim_ms_ = now_ms;
}

// A small database that is written all the time would have many times its size by the next look at all.
void Housekeeper::trim_grown_logs() {
  if (ticks_ % kSecondTicks != 0) return;
  post_once("retention", [this] {
    for (const std::shared_ptr<Database>& database : store_.open_ones()) {
      const DatabaseInfo info = database->info();
      if (info.log_bytes > std::min(2 * worth_keeping(info), room_for_log(info))) trim_log(*database);
    }
  });
}

// A replica's files are there as long as the node is their writer, unless a user removes them.
void Housekeeper::recreate_missing_files() {
  const auto is_missing = [this](const std::string& path) {
    const Result<bool> there = env_.files.exists(path);
    return there.ok() && !there.value();
  };
  for (const std::shared_ptr<Database>& database : store_.open_ones()) {
    if (!database->attached()) continue;
    database->lend_write_lock();  // where a reader was in the way of it
    const DatabasePaths& paths = database->paths();
    if (!is_missing(paths.database()) && !is_missing(paths.wal()) && !is_missing(paths.shm())) continue;
    const Status attached = database->lifecycle().attach();
    if (attached.ok() || attached.error().code() == ErrorCode::kBusy) continue;
    env_.log.error("cannot make removed files anew").kv("database", database->name()).error(attached.error());
  }
}

// ---- files that applications have removed ----

Result<bool> Housekeeper::take_removal(Database& database, std::optional<int64_t> seen_ns) {
  bool taken = false;
  TRY(reserve_.lend([&]() -> Status {
    taken = TRY(database.lifecycle().take_removal(seen_ns));
    return {};
  }));
  return taken;
}

void Housekeeper::take_removals() {
  if (!is_primary_()) return;
  MutexLock lock(removals_mutex_);
  removals_.look(store_.all(), [this](Database& database, int64_t seen_ns) {
    Result<bool> taken = take_removal(database, seen_ns);
    if (taken.ok()) return taken.value();
    env_.log.warning("a removed database cannot be deleted").kv("database", database.name()).error(taken.error());
    return true;  // until the directory changes again
  });
}

}  // namespace litefs

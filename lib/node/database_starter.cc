#include "node/database_starter.h"

#include "db/apply/replica_files.h"
#include "db/capture/prepared_commit.h"
#include "db/lifecycle/file_sharing.h"
#include "db/lifecycle/lifecycle.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kReleasedPause{20};
constexpr int64_t kDeadMountFilesMaxNs = 1'000'000'000;
// In the log of a start. After a kill all databases that were open may wait for a moment.
constexpr size_t kWaitingNamedMax = 10;
// So few plain files start open, because only an open database is checkpointed at a program's last close.
constexpr size_t kOpenedAtStartMax = 16;
// A start may read the whole database before it finds the disk full. The pause is so many times as long as that took.
constexpr int64_t kFullDiskPauseFactor = 4;
constexpr const char* kWaitsForSpace = "it waits for free space";

}  // namespace

void DatabaseStarter::start_all() {
  const std::vector<std::shared_ptr<Database>> all = parts_.store.all();
  // Recoveries follow one after the other, as databases may share a transaction. What fails here fails there again.
  const bool evicts =
      parts_.options.program.serve.is_on ? all.size() > kOpenedAtStartMax : !parts_.options.fuse_dir.empty() && !live_;
  share_out(parts_.env.runtime, evicts ? all.size() : 0,
            [&](size_t i) { all[i]->sharing().start_evicted(parts_.databases.epoch()); });
  size_t waiting = 0;
  for (const std::shared_ptr<Database>& database : all) {
    const bool is_in_role = database->is_resting() && database->capture_epoch() == parts_.databases.epoch();
    Status started = is_in_role ? Status() : start(*database);
    if (started.ok()) {
      if (database->commit().is_open()) parts_.gate.watch(database);
      static_cast<void>(database->lifecycle().rest());
      continue;
    }
    if (started.error().code() == ErrorCode::kBusy) {
      if (++waiting > kWaitingNamedMax) continue;
      parts_.env.log.warning("database waits for the processes that have it open, or for free space")
          .kv("database", database->name())
          .error(started.error());
    } else if (database->info().state != DatabaseState::kStopped) {
      database->stop_for(started.error());
    }
  }
  if (waiting > kWaitingNamedMax) {
    parts_.env.log.warning("more databases wait so; 'litefs status' names them")
        .kv("databases", waiting - kWaitingNamedMax);
  }
}

Status DatabaseStarter::start(Database& database) {
  const int64_t began_ns = parts_.env.clock.monotonic_ns();
  {
    MutexLock lock(mutex_);
    const auto next = next_try_ns_.find(database.name());
    if (next != next_try_ns_.end() && began_ns < next->second) return Error(ErrorCode::kBusy, kWaitsForSpace);
    next_try_ns_.erase(database.name());
  }
  Status started = start_now(database);
  if (started.ok() || started.error().code() != ErrorCode::kNoSpace) return started;
  Error waits(ErrorCode::kBusy, started.error().with_context(kWaitsForSpace).message());
  database.lifecycle().wait_free(waits);
  const int64_t now_ns = parts_.env.clock.monotonic_ns();
  MutexLock lock(mutex_);
  next_try_ns_[database.name()] = now_ns + kFullDiskPauseFactor * (now_ns - began_ns);
  return waits;
}

Status DatabaseStarter::start_now(Database& database) {
  if (parts_.options.program.serve.is_on) return start_plain(database);
  Status started = database.sharing().start(parts_.databases.epoch());
  // The role may have changed meanwhile. And a primary's database that is taken over goes on capturing.
  if (started.ok() && database.capture_epoch() != parts_.databases.epoch()) parts_.databases.set_due();
  if (started.ok() || started.error().code() != ErrorCode::kBusy || parts_.options.fuse_dir.empty()) return started;
  // Not only processes that have it open pass: there may be too many files open. The housekeeper tries again.
  database.lifecycle().wait_free(started.error());
  return started;
}

Status DatabaseStarter::start_plain(Database& database) {
  // If the database captures while the lease is awaited, a replica's start would put the application's new file aside.
  const Epoch epoch = parts_.databases.keeps_capturing() ? database.capture_epoch() : parts_.databases.epoch();
  const Status started = database.sharing().start(epoch);
  if (epoch.value == 0 && database.captures() && !parts_.databases.keeps_capturing()) {
    // The present primary may lack its last commits, so the node is not ready before the two have compared it.
    if (!phase_.is_ready) database.replica().set_shown(false);
    // At once, as applications can write until then.
    static_cast<void>(database.lifecycle().become_replica().ok());
  }
  if (database.capture_epoch() != parts_.databases.epoch()) parts_.databases.set_due();
  // The front end reports a file that has not become a database.
  return database.state() == DatabaseState::kReady ? Status() : started;
}

// Starts a database that was fenced. What would have stopped it at the node's start stops it here, so that it is seen.
// (A replica tries again by itself: node/replica/apply_retry.h.)
Status DatabaseStarter::start_fenced(Database& database) {
  Status started = start(database);
  const bool fails = !started.ok() && started.error().code() != ErrorCode::kBusy;
  if (fails && parts_.databases.is_primary() && database.state() != DatabaseState::kStopped)
    database.stop_for(started.error());
  return started;
}

void DatabaseStarter::start_released_now() {
  const int64_t until_ns = parts_.env.clock.monotonic_ns() + kDeadMountFilesMaxNs;
  for (bool is_closing = true; is_closing && !phase_.is_stopping && parts_.env.clock.monotonic_ns() < until_ns;) {
    // Until the earlier mounts have expired no connection can be cut off.
    const bool have_expired = dead_mounts_.have_expired();
    is_closing = false;
    for (const std::shared_ptr<Database>& database : parts_.store.all()) {
      // Those that are opening the housekeeper has just begun to start, which start_fenced() waits for.
      const DatabaseState state = database->state();
      if (state != DatabaseState::kFenced && state != DatabaseState::kOpening) continue;
      if (start_fenced(*database).ok() || database->state() != DatabaseState::kFenced) continue;
      const std::string& name = database->name();
      const bool is_held = !dead_mounts_.holders({name, name + "-wal", name + "-shm", name + "-journal"}).empty();
      if (!is_held || !have_expired) is_closing = true;
    }
    if (is_closing) parts_.env.runtime.sleep_for(kReleasedPause);
  }
}

// On a worker, as the recovery of one database may take long and is to keep no other one waiting.
void DatabaseStarter::start_released() {
  const auto has_ended = std::make_shared<std::atomic<bool>>(false);
  parts_.threads.workers.post([this, has_ended] {
    start_released_now();
    *has_ended = true;
    parts_.access.notify();
  });
  parts_.access.wait(kDeadMountFilesMaxNs / 1'000'000, [&] { return has_ended->load(); });
}

}  // namespace litefs

// 1. No connection of an earlier mount can begin a transaction. With a wal-index it finds the poison. Without one
//    SQLite asks for the database's size first, which fails on a mount that has expired.
// 2. Transactions that are under way get kTransactionMaxMs to end. If none is left, nothing more is needed.
// 3. A write transaction whose WAL is passed through is waited for, and its commit is kept. Only SQLITE_CORRUPT could
//    stop it, and applications discard a file of which SQLite says that.
// 4. The database and its WAL move to new inodes, in this order: a checkpoint that is under way writes only pages that
//    the WAL has, and a transaction in a rollback mode only pages that its journal has.
//
// A crash at any step leaves the same content under the same names, and the next start begins with step 1.
#include "db/files/cut_off.h"

#include <algorithm>
#include <utility>

#include "db/state/directories.h"
#include "env/new_inode.h"
#include "sqlite/locks.h"
#include "sqlite/wal_index.h"

namespace litefs {
namespace {

constexpr uint64_t kLastDatabaseLockByte = kSharedFirst + kSharedSize - 1;

bool has_process(const std::vector<ProcessName>& processes, const ProcessName& wanted) {
  return std::any_of(processes.begin(), processes.end(), [&](const ProcessName& one) { return one.pid == wanted.pid; });
}

Error waits_for(const std::vector<ProcessName>& processes, const std::string& why) {
  return {ErrorCode::kBusy, "open since before this start in " + process_list_text(processes) + ", " + why};
}

}  // namespace

Result<bool> poison_for_fence(File& shm, WalTail& tail, Runtime& runtime) {
  const std::optional<WalIndexHeader> index = TRY(poison_wal_index(shm, runtime));
  if (index) tail.set_last_index(index);
  return index.has_value();
}

Status CutOff::run(File* shm, WalTail& tail) {
  TRY(check_no_direct_user());
  const bool sees_all = env_.dead_mounts->sees_all_processes();
  TRY(check_all_will_fail(shm != nullptr, sees_all));
  const std::vector<ProcessName> active = in_transaction();
  // A transaction that has ended since the poison has replaced it, and its connection may be in the next one.
  const bool has_gone_on = shm && TRY(poison_for_fence(*shm, tail, *env_.runtime));
  if (!active.empty() || has_gone_on) {
    const int64_t now_ns = env_.clock.monotonic_ns();
    waits_since_ns_ = waits_since_ns_.value_or(now_ns);
    if (now_ns - *waits_since_ns_ < kTransactionMaxMs * 1'000'000) {
      return waits_for(active.empty() ? env_.dead_mounts->holders({paths_.name()}) : active,
                       "whose transaction is cut off in a few seconds");
    }
  } else if (sees_all) {
    return {};
  }
  // Without passthrough a dead mount reaches no real file.
  if (env_.dead_mounts->were_cached()) return {};
  Status moved = shm ? check_no_commit_follows(*shm, tail, sees_all) : Status();
  if (moved.ok()) moved = move_files();
  if (!moved.ok()) {
    return Error(ErrorCode::kBusy, "connections from before this start cannot be cut off, and must be closed: " +
                                       moved.error().message());
  }
  env_.log.info("moved to new inodes, away from connections of before this start").kv("database", paths_.name());
  return {};
}

// A program that uses the real file, past the mount, notices nothing of the mount's end.
Status CutOff::check_no_direct_user() {
  const std::unique_ptr<File> file = TRY(env_.files.open_if_there(paths_.database(), OpenMode::kReadOnly));
  if (!file) return {};
  std::vector<ProcessName> users;
  const bool is_open_on_dead_mount = !env_.dead_mounts->holders({paths_.name()}).empty();
  // Each search reads all of /proc, and a node may have thousands of databases.
  const bool is_locked = TRY(file->is_locked(kPendingByte, kLastDatabaseLockByte - kPendingByte + 1));
  if (is_locked || (!is_open_on_dead_mount && env_.dead_mounts->is_name_open(paths_.name()))) {
    users = processes_with_open({paths_.database()});
  }
  if (!users.empty()) return waits_for(users, "past the mount");
  if (is_locked) return Error(ErrorCode::kBusy, "a program has " + paths_.database() + " locked, past the mount");
  return {};
}

// Some connections would go on without an error, and commit into files that nobody reads.
Status CutOff::check_all_will_fail(bool has_index, bool sees_all) {
  DeadMounts& mounts = *env_.dead_mounts;
  const std::string& name = paths_.name();
  // With locking_mode=EXCLUSIVE a connection keeps its wal-index in its own memory, and asks the mount nothing.
  const std::vector<ProcessName> with_wal = mounts.holders({name + "-wal"});
  const std::vector<ProcessName> with_index = mounts.holders({name + "-shm"});
  std::vector<ProcessName> exclusive = mounts.lockers(name, kPendingByte, kPendingByte);
  std::erase_if(exclusive,
                [&](const auto& one) { return !has_process(with_wal, one) || has_process(with_index, one); });
  if (!exclusive.empty()) return waits_for(exclusive, "with locking_mode=EXCLUSIVE, and must be closed there");
  if (sees_all || has_index) return {};
  const std::unique_ptr<File> wal = TRY(env_.files.open_if_there(paths_.wal(), OpenMode::kReadOnly));
  if (!wal || wal->check_no_writers().ok()) return {};
  return Error(ErrorCode::kBusy,
               "a process that this node cannot see may have it open since before this start, with "
               "locking_mode=EXCLUSIVE: end that process, and unmount bind mounts of the mount of before");
}

// A connection in WAL mode keeps the database's SHARED lock while it is idle.
std::vector<ProcessName> CutOff::in_transaction() {
  DeadMounts& mounts = *env_.dead_mounts;
  const std::string& name = paths_.name();
  std::vector<ProcessName> active = mounts.lockers(name + "-shm", kShmLockBase, kDmsByte - 1);
  const std::vector<ProcessName> in_wal_mode = mounts.holders({name + "-wal"});
  const std::vector<ProcessName> writers = mounts.lockers(name, kPendingByte, kReservedByte);
  for (const ProcessName& locker : mounts.lockers(name, kPendingByte, kLastDatabaseLockByte)) {
    const bool is_idle = has_process(in_wal_mode, locker) && !has_process(writers, locker);
    if (!is_idle && !has_process(active, locker)) active.push_back(locker);
  }
  return active;
}

// No connection can begin to write while the poison is there.
Status CutOff::check_no_commit_follows(File& shm, WalTail& tail, bool sees_all) {
  if (!sees_all && TRY(has_unseen_writers(shm))) {
    return Error(ErrorCode::kBusy,
                 "a process that this node cannot see may be writing, on a mount of another container or of an earlier "
                 "release; also unmount bind mounts of that mount");
  }
  std::vector<ProcessName> writers = env_.dead_mounts->wal_writers(paths_.name() + "-shm", kWalWriteLock);
  // A connection that has turned to locking_mode=EXCLUSIVE locks the database instead of the index.
  if (writers.empty()) writers = env_.dead_mounts->wal_writers(paths_.name(), kPendingByte);
  if (!writers.empty()) {
    return Error(ErrorCode::kBusy, "a transaction of " + process_list_text(writers) + " may still commit");
  }
  // A writer that is bound to fail could still begin a checkpointed WAL anew, with a header that is not poisoned.
  TRY(reset_backfill(shm));
  if (!TRY(poison_for_fence(shm, tail, *env_.runtime))) return {};
  return Error(ErrorCode::kBusy, "a transaction has just ended, and the next one may have begun");
}

Status CutOff::move_files() {
  for (const std::string suffix : {"", "-wal"}) {
    const std::string path = paths_.database() + suffix;
    Status moved = move_to_new_inode(env_.files, path, paths_.moving());
    if (!moved.ok() && moved.error().code() == ErrorCode::kUnsupported) {  // DATA/db is a mount of its own
      TRY(env_.files.remove_if_there(paths_.moving()));
      moved = move_to_new_inode(env_.files, path, scratch_beside(path));
    }
    TRY(moved);
    env_.observer.file_created(paths_.name() + suffix);
  }
  return {};
}

}  // namespace litefs

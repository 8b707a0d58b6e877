// DatabaseHooks: what a request may do in the role that its database has, and commits that have to be asked for.
#include "fuse/databases/database_hooks.h"

namespace litefs {
namespace {

// The kernel drops cached pages when no request has them locked.
constexpr std::chrono::seconds kPagesDroppedMax{2};

}  // namespace

ReplicaOpen DatabaseHooks::replica_open() const {
  const Options& options = node_.options();
  if (options.fuse_replica_open != ReplicaOpen::kAuto) return options.fuse_replica_open;
  if (!options.candidate && !node_.is_configured_candidate()) return ReplicaOpen::kReadOnly;
  return options.lease.elects() ? ReplicaOpen::kGuarded : ReplicaOpen::kWritable;
}

// A primary has a replica's database while a commit is in doubt.
bool DatabaseHooks::replica_is_read_only() const {
  return !node_.is_primary() && replica_open() == ReplicaOpen::kReadOnly;
}

// For what makes, removes or replaces a database.
Status DatabaseHooks::check_primary(const FileName& file) {
  return node_.takes_writes() ? Status() : refused(file, node_.read_only());
}

// For the steps of a transaction, which may have begun before the node stepped down.
Status DatabaseHooks::check_captured(const FileName& file, Database& database) {
  return node_.captures(database) ? Status() : refused(file, node_.read_only());
}

// The file's database, where this node captures it; else null.
std::shared_ptr<Database> DatabaseHooks::captured(const FileName& file) {
  std::shared_ptr<Database> database = node_.store().find(file.database);
  return database && node_.captures(*database) ? database : nullptr;
}

// A replica has to know of a checkpoint, which begins with a sync of the WAL.
std::shared_ptr<Database> DatabaseHooks::told_of_sync(const FileName& file) {
  return file.kind == FileKind::kWal ? node_.store().find(file.database) : captured(file);
}

bool DatabaseHooks::is_async(const FileName& file) const {
  return node_.options().durability.of(file.database).level == Durability::Level::kAsync;
}

// SQLite's sync of the WAL would be a cheaper place to hold a commit. But nothing tells whether a connection syncs.
bool DatabaseHooks::wants_guard(const FileName& wal, Database& database) {
  if (node_.is_primary() && !database.is_replica()) return !is_async(wal);
  const bool has_writers = replica_open() != ReplicaOpen::kReadOnly || node_.was_primary();
  return database.captures() || replica_open() == ReplicaOpen::kGuarded || (has_writers && !is_async(wal));
}

bool DatabaseHooks::guards_wal(const FileName& wal) {
  const std::shared_ptr<Database> database = node_.store().find(wal.database);
  if (!database) return false;
  if (!wants_guard(wal, *database) && database->replica().open_unguarded_wal()) return false;
  database->replica().open_guarded_wal();
  return true;
}

void DatabaseHooks::commit_frame_written(const FileName& wal, uint64_t offset_bytes, std::function<void(Status)> done) {
  const std::shared_ptr<Database> database = node_.store().find(wal.database);
  if (!database) return done({});
  node_.commits().commit_later(database, {.point = {.frame_offset = offset_bytes}}, [=, this](const Status& passed) {
    // The wait may have taken longer than the WAL was followed.
    if (passed.ok()) node_.follow_tail(database);
    done(refused(wal, passed));
  });
}

// Before a rollback journal is made final.
Status DatabaseHooks::commit_journal(const FileName& journal, const std::shared_ptr<Database>& database) {
  return refused(journal, node_.commits().commit(database, {}));
}

bool DatabaseHooks::may_pass_through(const FileName& journal) {
  const std::shared_ptr<Database> database = captured(journal);
  return database && database->journal().may_be_unseen() && is_async(journal);
}

// A replica makes all its files itself, but for journals, which it has none of. And any primary may become a replica: a
// name that is no database's may be one's then, or a directory's. (SQLite opens -wal and -shm so that they are found.)
bool DatabaseHooks::made_behind_mount(const FileName& file) {
  if (file.kind == FileKind::kJournal) return false;
  return file.kind == FileKind::kDatabase || !node_.is_primary() || !captured(file);
}

// A database that was opened in a rollback mode is read through the kernel's cache.
Status DatabaseHooks::file_written(const std::string& name) {
  Mount* mount = mount_;
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (!mount || !database || database->journal().are_writes_unseen()) return {};
  if (!database->is_file_open()) return mount->notifier().tell_attributes(name);
  TRY(mount->notifier().post(Notifier::Change::kData, name));
  if (mount->notifier().wait_told(deadline_in(kPagesDroppedMax))) return {};
  return Error(ErrorCode::kTimedOut, "the kernel does not drop its pages of '" + name + "'");
}

}  // namespace litefs

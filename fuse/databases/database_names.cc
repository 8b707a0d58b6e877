#include "fuse/databases/database_names.h"

#include "db/capture/capture_gate.h"
#include "db/lifecycle/adoption.h"
#include "db/lifecycle/lifecycle.h"
#include "node/database_catalog.h"

namespace litefs {

Status DatabaseNames::before_unlink(const FileName& file) {
  Status why;
  std::shared_ptr<Database> database = access_.started(file, &why);
  if (!database) return refusals_.refused(file, why);
  TRY(file.kind == FileKind::kDatabase ? access_.check_primary(file) : access_.check_captured(file, *database));
  if (file.kind == FileKind::kJournal) TRY(access_.commit_journal(file, database));
  if (file.kind == FileKind::kSuperJournal) TRY(refusals_.refused(file, node_.commits().commit_group(file.text(), {})));
  switch (file.kind) {
    case FileKind::kDatabase: return refusals_.refused(file, node_.catalog().delete_database(*database));
    case FileKind::kWal:
    case FileKind::kShm:
    case FileKind::kJournal: return refusals_.refused(file, database->gate().before_unlink(file.kind));
    case FileKind::kSuperJournal: return refusals_.refused(file, node_.store().capture_group(file.text()));
  }
  return {};
}

void DatabaseNames::after_unlink(const FileName& file) {
  std::shared_ptr<Database> database = access_.captured(file);
  if (!database) return;
  database->gate().unlinked(file.kind);
  if (file.kind == FileKind::kDatabase) {
    database->removal().removed();
    database->lifecycle().set_file_open(false);  // of a deleted one nothing is told any more
    copies_.unlinked(file.database);
  }
}

Status DatabaseNames::may_rename(const Renaming& renaming) {
  TRY(access_.check_primary(renaming.from));
  return refusals_.refused(renaming.from, check_database_name(renaming.to.database));
}

Status DatabaseNames::before_rename(const Renaming& renaming) {
  return refusals_.refused(renaming.from, make_renamed(renaming));
}

// Makes the database under its new name, then drops it under the old one: a crash in between leaves both.
Status DatabaseNames::make_renamed(const Renaming& renaming) {
  Status why;
  std::shared_ptr<Database> from = access_.started(renaming.from, &why);
  if (!from) return why;
  std::shared_ptr<Database> to = TRY(node_.catalog().create_database(renaming.to.database));
  if (!from->exists()) return to->exists() ? node_.catalog().delete_database(*to) : Status();  // an empty file
  TRY(from->wal().drain(true));
  TRY(to->adoption().become_copy_of(from->paths().database()));
  // The deletion would reach replicas first.
  Status dropped = node_.commits().wait_replicated(to);
  if (dropped.ok()) dropped = from->removal().drop();
  if (!dropped.ok()) tell_kernel(renaming.to.database);  // both are there now
  return dropped;
}

void DatabaseNames::after_rename(const Renaming& renaming) {
  if (std::shared_ptr<Database> from = node_.store().find(renaming.from.database)) from->removal().removed();
  if (std::shared_ptr<Database> to = node_.store().find(renaming.to.database)) {
    to->removal().removed();
    to->adoption().file_replaced();
  }
}

Status DatabaseNames::before_mkdir(const std::string& name) {
  TRY(access_.check_primary({name}));
  return refusals_.refused({name}, check_database_name(name));
}

Status DatabaseNames::before_rmdir(const std::string& name) { return access_.check_primary({name}); }

bool DatabaseNames::is_visible(const FileName& file) { return !node_.store().is_foreign(file.database); }

// Until it is ready the node itself recovers or replaces it.
bool DatabaseNames::is_settled(const FileName& file) {
  const std::shared_ptr<Database> database = node_.store().find(file.database);
  return !database || database->state() == DatabaseState::kReady;
}

// A replica makes all its files itself, but for journals, which it has none of. And any primary may become a replica: a
// name that is no database's may be one's then, or a directory's. (SQLite opens -wal and -shm so that they are found.)
bool DatabaseNames::made_behind_mount(const FileName& file) {
  if (file.kind == FileKind::kJournal) return false;
  return file.kind == FileKind::kDatabase || !node_.is_primary() || !access_.captured(file);
}

void DatabaseNames::tell_kernel(const std::string& file_name) {
  Mount* mount = mount_;
  if (!mount) return;
  Status posted = mount->notifier().post(Notifier::Change::kEntry, file_name);
  if (!posted.ok()) log_.warning("the kernel was not told of a file").kv("file", file_name).error(posted.error());
}

}  // namespace litefs

#include "db/files/file_permissions.h"

#include <sys/stat.h>

#include "sqlite/file_owner.h"

namespace litefs {

void FilePermissions::refresh() {
  // Until nothing changes: another thread may have looked later than this one, and noted it earlier.
  for (;;) {
    const Result<FileInfo> there = env_.files.info(paths_.database());
    if (!there.ok() || !S_ISREG(there.value().mode)) return;
    if (!state_.status.set_permissions(there.value().permissions())) return;
    env_.observer.permissions_changed(paths_.name());
  }
}

Permissions FilePermissions::wanted(const Permissions& otherwise) const {
  if (!primarys_) return otherwise;
  // A node in an application runs as that application's user, who has to write the files.
  if (env_.sharing.uses_real_files) {
    // In root's directory nothing on this machine tells the application's user, so the primary's number holds.
    const bool has_no_user = env_.sharing.is_foreign_directory && env_.is_root && otherwise.uid == 0;
    const uint32_t uid = has_no_user ? primarys_->uid : otherwise.uid;
    const bool is_read_only = env_.sharing.writes_unasked && (primarys_->mode & (S_IWUSR | S_IWGRP | S_IWOTH)) == 0;
    return {uid, has_no_user && otherwise.gid == 0 ? primarys_->gid : otherwise.gid,
            primarys_->mode | S_IRUSR | (is_read_only ? 0 : S_IWUSR)};
  }
  const uint32_t mode = env_.is_root ? primarys_->mode : primarys_->mode | S_IRUSR | S_IWUSR;
  const Sharing& sharing = env_.sharing;
  return {sharing.replica_uid.value_or(primarys_->uid), sharing.replica_gid.value_or(primarys_->gid), mode};
}

void FilePermissions::take(const Permissions& primarys) {
  primarys_ = primarys;
  if (state_.status.set_permissions(primarys)) env_.observer.permissions_changed(paths_.name());
  if (state_.status.info().size_pages == 0) return;
  const Status changed = change_files();
  if (changed.ok() || changed.error().code() == ErrorCode::kNotFound) return;
  env_.log.warning("a database cannot be given its permissions").kv("database", paths_.name()).error(changed.error());
}

Status FilePermissions::change_files() {
  const FileInfo there = TRY(env_.files.info(paths_.database()));
  if (!S_ISREG(there.mode) || there.permissions() == wanted(there.permissions())) return {};
  TRY(give_to(paths_.database(), there.permissions()));
  TRY(give_to_companions(TRY(env_.files.info(paths_.database())).permissions()));
  // The kernel decides by the attributes that it remembers.
  return env_.observer.attributes_changed(paths_.name());
}

Status FilePermissions::give_to(const std::string& path, const Permissions& otherwise) {
  Permissions given = wanted(otherwise);
  // The node can open a read-only file for writing only where it lies among the databases.
  if (env_.sharing.writes_unasked && path != paths_.database()) given.mode |= S_IWUSR;
  if (given.uid == otherwise.uid && given.gid == otherwise.gid) return give_permissions(env_.files, path, given);
  const Status set = env_.files.set_owner(path, given.uid, given.gid, given.mode);
  if (set.ok()) return set;
  // A container may lack CAP_CHOWN, or that user. The data is to arrive all the same.
  env_.log.warning("a database cannot be given its owner").kv("database", paths_.name()).error(set.error());
  return give_permissions(env_.files, path, {otherwise.uid, otherwise.gid, given.mode});
}

// As SQLite has it: a reader that can write the wal-index could damage the database, on all nodes from here on.
Status FilePermissions::close_index_to_readers() {
  refresh();
  const std::optional<Permissions> database = state_.status.info().permissions;
  if (!database || !TRY(env_.files.exists(paths_.shm()))) return {};
  TRY(give_permissions(env_.files, paths_.shm(), *database));
  return env_.observer.attributes_changed(paths_.name() + "-shm");
}

Status FilePermissions::give_to_companions(const Permissions& database) {
  // Who can write -shm can make a checkpoint copy the wrong frames. Readers do without (sqlite/wal_checkpoint.h).
  for (const std::string& path : {paths_.wal(), paths_.shm()}) {
    const Status set = give_permissions(env_.files, path, database);
    if (!set.ok() && set.error().code() != ErrorCode::kNotFound) return set;
  }
  return {};
}

}  // namespace litefs

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>

#include "fuse/fs/operations.h"
#include "fuse/kernel/errno_table.h"

namespace litefs {

namespace {

bool wait_closed(NameState& name) REQUIRES(name.mutex) {
  Deadline deadline = deadline_in(kCloseMax);
  while (name.open_files != 0) {
    if (!name.closed.wait_until(name.mutex, deadline)) return name.open_files == 0;
  }
  return true;
}

}  // namespace

int Operations::check_closed(NameState& database) {
  auto busy = [&](const std::string& why) {
    parts_.log.warning("a database cannot be renamed or replaced now").kv("file", database.text).kv("why", why);
    return EBUSY;
  };
  if (!wait_closed(database)) return busy("it is open: close its connections first");
  for (FileKind kind : {FileKind::kWal, FileKind::kShm, FileKind::kJournal}) {
    const std::string companion = FileName{database.file.database, kind}.text();
    struct stat info;
    int error = stat_name(companion, &info);
    if (error && error != ENOENT) return error;
    // What says nothing may stay: TRUNCATE and PERSIST modes leave a journal, and who reads only an empty WAL.
    const bool says_something =
        kind == FileKind::kWal ? info.st_size != 0 : kind == FileKind::kJournal && in_transaction(database.text);
    if (!error && says_something) {
      return busy(companion + " belongs to its content: open it with sqlite3 once, which takes that in, and close it");
    }
    std::shared_ptr<NameState> state = parts_.nodes.name(companion);
    MutexLock lock(state->mutex);
    if (!wait_closed(*state)) return busy(companion + " is open: close its connections first");
  }
  return 0;
}

int Operations::rename_file(const RenameRequest& rename) {
  if (rename.flags & ~static_cast<unsigned>(RENAME_NOREPLACE)) return EINVAL;
  std::string old_path, new_path;
  if (int error = path_of(rename.parent, rename.name, &old_path)) return error;
  if (int error = path_of(rename.new_parent, rename.new_name, &new_path)) return error;
  const std::shared_ptr<NameState> from = parts_.nodes.name(old_path);
  return until_settled(*from, [&](uint64_t remakes) { return rename_path(old_path, new_path, rename.flags, remakes); });
}

int Operations::rename_path(const std::string& old_path, const std::string& new_path, unsigned flags,
                            uint64_t remakes) {
  switch (classify(old_path)) {
    case NameClass::kVirtual: return EACCES;
    case NameClass::kHidden: return ENOENT;
    case NameClass::kPlain: break;
  }
  switch (classify(new_path)) {
    case NameClass::kVirtual: return EACCES;
    case NameClass::kHidden: return EBUSY;
    case NameClass::kPlain: break;
  }
  if (is_local(old_path)) return rename_local(old_path, new_path, flags);
  if (parts_.local && is_dotted(new_path)) return rename_to_local(old_path, new_path);
  if (parts_.local) {
    if (int error = parts_.local->make_way_for_database(new_path)) return error;
  }
  std::shared_ptr<NameState> from = parts_.nodes.name(old_path);
  std::shared_ptr<NameState> to = parts_.nodes.name(new_path);
  MountHooks::Renaming renaming{from->file, to->file};
  if (from->file.kind != FileKind::kDatabase || to->file.kind != FileKind::kDatabase) {
    parts_.log.warning("only whole databases can be renamed, not what lies beside them")
        .kv("file", old_path)
        .kv("to", new_path);
    return EPERM;
  }
  struct stat info;
  if (int error = stat_file(old_path, &info)) return error == EISDIR ? EPERM : error;
  renaming.exists = stat_name(new_path, &info) == 0;
  if (int error = rename_closed(renaming, *from, to, remakes)) return error;
  // An ordinary file that had the name.
  if (parts_.local) parts_.local->unlink(new_path, &info);
  parts_.hooks.after_rename(renaming);
  return 0;
}

// No OPEN of either name comes in between. Names are made and removed under the lock of the directory, which the kernel
// holds, so that no other renaming takes these two mutexes.
int Operations::rename_closed(const MountHooks::Renaming& renaming, NameState& from,
                              const std::shared_ptr<NameState>& to, uint64_t remakes) {
  MutexLock from_lock(from.mutex);
  MutexLock to_lock(to->mutex);
  Status allowed = parts_.hooks.may_rename(renaming);
  if (!allowed) return errno_of(allowed.error());
  if (int error = check_closed(from)) return error;
  // A copy that was not whole has gone. It would be taken for an empty database, and delete the one that it replaces.
  if (from.remakes != remakes) return EBUSY;
  if (int error = renaming.exists ? check_closed(*to) : 0) return error;
  if (!renaming.exists) remove_left_over(to->text);
  allowed = parts_.hooks.before_rename(renaming);
  if (!allowed) return errno_of(allowed.error());
  if (renameat(parts_.directory, from.text.c_str(), parts_.directory, to->text.c_str()) != 0) return errno;
  parts_.nodes.rename(from, to);
  return 0;
}

void Operations::rename(Request request, const RenameRequest& rename) { fuse_reply_err(request, rename_file(rename)); }

}  // namespace litefs

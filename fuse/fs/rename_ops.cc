#include "fuse/fs/rename_ops.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>

#include "env/beneath.h"
#include "env/file.h"
#include "fuse/kernel/errno_table.h"

namespace litefs {

namespace {

// Of files that were being renamed when this process was killed.
constexpr int kMovedNamesMax = 100;

bool wait_closed(NameState& name) REQUIRES(name.mutex) {
  Deadline deadline = deadline_in(kCloseMax);
  while (name.open_files != 0) {
    if (!name.closed.wait_until(name.mutex, deadline)) return name.open_files == 0;
  }
  return true;
}

}  // namespace

void RenameOps::rename(fuse_req* request, const RenameRequest& rename) {
  fuse_reply_err(request, rename_file(request, rename));
}

int RenameOps::rename_file(fuse_req* request, const RenameRequest& rename) {
  if (rename.flags & ~static_cast<unsigned>(RENAME_NOREPLACE)) return EINVAL;
  std::string old_path, new_path;
  if (int error = tree_.path_of(rename.parent, rename.name, &old_path)) return error;
  if (int error = tree_.path_of(rename.new_parent, rename.new_name, &new_path)) return error;
  const std::shared_ptr<NameState> from = parts_.nodes.name(old_path);
  return until_settled(*from, [&](uint64_t remakes) {
    if (!companions_.may_change(request, old_path) || !companions_.may_change(request, new_path)) return EACCES;
    return rename_path(old_path, new_path, rename.flags, remakes);
  });
}

int RenameOps::rename_path(const std::string& old_path, const std::string& new_path, unsigned flags, uint64_t remakes) {
  switch (tree_.classify(old_path)) {
    case NameClass::kVirtual: return EACCES;
    case NameClass::kHidden: return ENOENT;
    case NameClass::kPlain: break;
  }
  switch (tree_.classify(new_path)) {
    case NameClass::kVirtual: return EACCES;
    case NameClass::kHidden: return EBUSY;
    case NameClass::kPlain: break;
  }
  if (tree_.is_local(old_path)) return rename_local(old_path, new_path, flags);
  if (parts_.local && MountTree::is_dotted(new_path)) return rename_to_local(old_path, new_path);
  if (parts_.local) {
    if (int error = parts_.local->make_way_for_database(new_path)) return error;
  }
  std::shared_ptr<NameState> from = parts_.nodes.name(old_path);
  std::shared_ptr<NameState> to = parts_.nodes.name(new_path);
  NameHooks::Renaming renaming{from->file, to->file};
  if (from->file.kind != FileKind::kDatabase || to->file.kind != FileKind::kDatabase) {
    parts_.log.warning("only whole databases can be renamed, not what lies beside them")
        .kv("file", old_path)
        .kv("to", new_path);
    return EPERM;
  }
  struct stat info;
  if (int error = tree_.stat_file(old_path, &info)) return error == EISDIR ? EPERM : error;
  renaming.exists = tree_.stat_name(new_path, &info) == 0;
  if (int error = rename_closed(renaming, *from, to, remakes)) return error;
  // An ordinary file that had the name.
  if (parts_.local) parts_.local->unlink(new_path, &info);
  parts_.hooks.names().after_rename(renaming);
  return 0;
}

// No OPEN of either name comes in between. Names are made and removed under the lock of the directory, which the kernel
// holds, so that no other renaming takes these two mutexes.
int RenameOps::rename_closed(const NameHooks::Renaming& renaming, NameState& from, const std::shared_ptr<NameState>& to,
                             uint64_t remakes) {
  MutexLock from_lock(from.mutex);
  MutexLock to_lock(to->mutex);
  Status allowed = parts_.hooks.names().may_rename(renaming);
  if (!allowed) return errno_of(allowed.error());
  if (int error = check_closed(from)) return error;
  // A copy that was not whole has gone. It would be taken for an empty database, and delete the one that it replaces.
  if (from.remakes != remakes) return EBUSY;
  if (int error = renaming.exists ? check_closed(*to) : 0) return error;
  if (!renaming.exists) companions_.remove_left_over(to->text);
  allowed = parts_.hooks.names().before_rename(renaming);
  if (!allowed) return errno_of(allowed.error());
  if (rename_beneath(parts_.directory, from.text, to->text) != 0) return errno;
  parts_.nodes.rename(from, to);
  return 0;
}

int RenameOps::check_closed(NameState& database) {
  auto busy = [&](const std::string& why) {
    parts_.log.warning("a database cannot be renamed or replaced now").kv("file", database.text).kv("why", why);
    return EBUSY;
  };
  if (!wait_closed(database)) return busy("it is open: close its connections first");
  for (FileKind kind : {FileKind::kWal, FileKind::kShm, FileKind::kJournal}) {
    const std::string companion = FileName{database.file.database, kind}.text();
    struct stat info;
    int error = tree_.stat_name(companion, &info);
    if (error && error != ENOENT) return error;
    // What says nothing may stay: TRUNCATE and PERSIST modes leave a journal, and who reads only an empty WAL.
    const bool says_something =
        kind == FileKind::kWal ? info.st_size != 0 : kind == FileKind::kJournal && tree_.in_transaction(database.text);
    if (!error && says_something) {
      return busy(companion + " belongs to its content: open it with sqlite3 once, which takes that in, and close it");
    }
    std::shared_ptr<NameState> state = parts_.nodes.name(companion);
    MutexLock lock(state->mutex);
    if (!wait_closed(*state)) return busy(companion + " is open: close its connections first");
  }
  return 0;
}

int RenameOps::rename_local(const std::string& from, const std::string& to, unsigned flags) {
  if (flags & ~static_cast<unsigned>(RENAME_NOREPLACE)) return EINVAL;
  int error = 0;
  if (parts_.local->is_database(to)) {
    // One database may replace another: until_settled() tries again where the file has become one.
    if (const std::optional<NodeView> view = parts_.nodes.find(parts_.nodes.id_of(from))) {
      if (detector_.awaits_close(*view)) detector_.wait_for_writer(*view);
      if (detector_.take_if_database(from, view->node.id) || !tree_.is_local(from)) return EBUSY;
    }
    parts_.log.warning("request refused").kv("file", from).kv("reason", "'" + to + "' is a database's name");
    return EPERM;
  }
  error = parts_.local->rename(from, to, flags);
  if (error == EPERM) {
    parts_.log.warning("request refused")
        .kv("file", from)
        .kv("reason", "a directory that holds databases keeps its name");
  }
  if (error) return error;
  parts_.nodes.rename_local(from, to);
  detector_.take_if_database(to, parts_.nodes.id_of(to));
  return 0;
}

// For the cluster it is a deletion. The file goes first, as a start after a crash removes what is left of a database
// that was deleted:
//
//   1. The file is moved, to a name of its own where a file is to be replaced. A crash here: the database's file is
//      gone, as if an application had removed it; what has the name of its own stays, and the next one gets another.
//   2. The database is deleted. Where that is refused its file goes back.
//   3. The file takes the place of the one that it replaces. A crash before this leaves both.
int RenameOps::rename_to_local(const std::string& from, const std::string& to) {
  std::shared_ptr<NameState> state = parts_.nodes.name(from);
  if (state->file.kind != FileKind::kDatabase) return EPERM;
  {
    MutexLock lock(state->mutex);
    const Status may = parts_.hooks.names().may_rename({state->file, state->file});
    if (!may.ok()) return errno_of(may.error());
    if (int error = check_closed(*state)) return error;
    struct stat replaced;
    const bool replaces = parts_.local->stat_file(to, &replaced) == 0;
    if (replaces && S_ISDIR(replaced.st_mode)) return EISDIR;
    std::string moved = replaces ? to + ".litefs-moved" : to;
    int error = parts_.local->take_from_databases(from, moved);
    for (int i = 2; error == EEXIST && replaces && i <= kMovedNamesMax; ++i) {
      moved = to + ".litefs-moved" + std::to_string(i);
      error = parts_.local->take_from_databases(from, moved);
    }
    if (error) return error;
    const Status allowed = parts_.hooks.names().before_unlink(state->file);
    if (!allowed.ok()) {
      log_left(parts_.local->give_to_databases(moved, from), moved);
      return errno_of(allowed.error());
    }
    parts_.nodes.unlink(*state);
    if (replaces) {
      log_left(parts_.local->rename(moved, to, 0), moved);
      parts_.nodes.unlink_local(*parts_.nodes.name(to), replaced, replaced.st_nlink <= 1);
    }
  }
  parts_.hooks.names().after_unlink(state->file);
  return 0;
}

void RenameOps::log_left(int error, const std::string& moved) {
  if (!error) return;
  parts_.log.error("a database that was to be renamed has got this name")
      .kv("file", moved)
      .kv("reason", errno_text(error));
}

}  // namespace litefs

#include "fuse/fs/companion_guard.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "env/beneath.h"
#include "fuse/kernel/attributes.h"
#include "fuse/kernel/file_locks.h"

namespace litefs {

namespace {

// The kernel tells of a close before it asks for the unlinking that follows, but another thread may serve that.
constexpr std::chrono::milliseconds kCloseTold{5};

bool is_closed_soon(NameState& name) {
  const Deadline deadline = deadline_in(kCloseTold);
  MutexLock lock(name.mutex);
  while (name.open_files != 0 && name.closed.wait_until(name.mutex, deadline)) {
  }
  return name.open_files == 0;
}

bool is_opened_by_other_process(NameState& index, pid_t thread) {
  MutexLock lock(index.mutex);
  return std::any_of(index.openers.begin(), index.openers.end(),
                     [&](pid_t opener) { return !is_same_process(thread, opener); });
}

bool has_open(const std::vector<OpenDescriptor>& files, uint64_t inode, bool write = false) {
  return std::any_of(files.begin(), files.end(),
                     [&](const OpenDescriptor& file) { return file.inode == inode && (file.write || !write); });
}

bool has_locked(const std::optional<std::vector<FileLock>>& locks, pid_t process, bool exclusive) {
  return locks && std::any_of(locks->begin(), locks->end(), [&](const FileLock& lock) {
           return lock.process == process && (lock.exclusive || !exclusive);
         });
}

}  // namespace

bool CompanionGuard::may_change(fuse_req* request, const std::string& path) const {
  // The node's user can do all that to the real files.
  if (is_trusted_user(fuse_req_ctx(request)->uid)) return true;
  struct stat info;
  const bool is_local = tree_.is_local(path);
  const bool exists = (is_local ? parts_.local->stat(path, &info) : tree_.stat_name(path, &info)) == 0;
  if (exists && S_ISDIR(info.st_mode)) return may_change_directory(request, path, info);
  if (is_local) return true;
  const FileName file = FileName::parse(path);
  if (file.kind == FileKind::kDatabase) return !exists || is_writer(request, path, info);
  // It lies beside the connection's main database, which the transaction need not write.
  if (file.kind == FileKind::kSuperJournal && (!exists || is_writer(request, path, info))) return true;
  // What a deleted database has left may go. What is made now would become a part of the next database.
  if (tree_.stat_file(file.database, &info) != 0) return exists;
  return is_writer(request, file.database, info);
}

bool CompanionGuard::is_writer(fuse_req* request, const std::string& path, const struct stat& file) const {
  const fuse_ctx& caller = *fuse_req_ctx(request);
  if (owns_or_may_write(caller, file)) return true;
  // A server may open its database as root, and then give root up.
  const uint64_t node = parts_.nodes.id_of(path);
  return node != 0 && has_open(open_descriptors(process_of(caller.pid), parts_.mounted_as), node, true);
}

// Whoever could put a directory of their own in its place would get the databases that root makes there.
bool CompanionGuard::may_change_directory(fuse_req* request, const std::string& path,
                                          const struct stat& directory) const {
  const fuse_ctx& caller = *fuse_req_ctx(request);
  if (owns_or_may_write(caller, directory)) return true;
  const std::string parent = directory_of(path);
  struct stat above;
  const int error =
      parts_.local && parent != "." ? parts_.local->stat(parent, &above) : tree_.stat_name(parent, &above);
  return error == 0 && above.st_uid == caller.uid;
}

int CompanionGuard::make_for_reader(const std::string& path) const {
  const std::shared_ptr<NameState> name = parts_.nodes.name(path);
  MutexLock lock(name->mutex);
  struct stat database;
  if (const int error = tree_.stat_file(name->file.database, &database)) return error;
  const Descriptor made(open_beneath(parts_.directory, path, O_CREAT | O_EXCL | O_RDWR, 0600));
  if (!made.valid()) return errno == EEXIST ? 0 : errno;
  const mode_t mode = database_file_mode(database.st_mode & 0777);
  if (fchown(made.get(), database.st_uid, database.st_gid) == 0 && fchmod(made.get(), mode) == 0) return 0;
  const int error = errno;
  unlink_beneath(parts_.directory, path);
  return error;
}

bool CompanionGuard::is_former_user(fuse_req* request, const FileName& companion, bool unlinks) {
  if (companion.kind == FileKind::kDatabase || companion.kind == FileKind::kSuperJournal || parts_.is_own(request))
    return false;
  const std::vector<NodeView> open = parts_.nodes.open_nodes(companion.database);
  struct stat info;
  const bool exists = tree_.stat_file(companion.database, &info) == 0;
  auto is_current = [&](const NodeView& view) {
    return exists && !view.unlinked && view.node.identity == FileIdentity::of(info);
  };
  if (std::all_of(open.begin(), open.end(), is_current)) return false;
  const pid_t process = process_of(fuse_req_ctx(request)->pid);
  const std::vector<OpenDescriptor> files = open_descriptors(process, parts_.mounted_as);
  // Where its open files cannot be seen, its locks can.
  auto uses = [&](uint64_t node) {
    return files.empty() ? has_locked(file_locks(parts_.mounted_as, node), process, false) : has_open(files, node);
  };
  uint64_t current = 0;
  bool former = false;
  for (const NodeView& view : open) {
    if (!uses(view.node.id)) continue;
    if (is_current(view)) {
      current = view.node.id;
    } else {
      former = true;
    }
  }
  if (!former || current == 0) return former;
  const bool is_journal = companion.kind == FileKind::kJournal;
  const std::optional<std::vector<FileLock>> locks =
      files.empty() ? file_locks(parts_.mounted_as, current) : locks_of(process, parts_.mounted_as, current);
  if (locks && !has_locked(locks, process, is_journal || unlinks)) return true;
  // Each connection opens the journal and -wal for itself, and the writer alone the journal. All connections of a
  // process to one file share one -shm.
  const uint64_t node = parts_.nodes.id_of(companion.text());
  return is_journal ? has_open(files, node, true)
                    : companion.kind == FileKind::kShm && !unlinks && has_open(files, node);
}

// Whoever unlinks it past SQLite, or for a database that was deleted, ends another's transaction or splits those who
// use the index. None of the requests that SQLite makes for its own ends comes here while such locks are held.
bool CompanionGuard::is_needed_by_others(fuse_req* request, const FileName& companion) {
  if (companion.kind == FileKind::kDatabase || companion.kind == FileKind::kSuperJournal) return false;
  const uint64_t database = parts_.nodes.id_of(companion.database);
  const uint64_t node = parts_.nodes.id_of(companion.text());
  const std::optional<NodeView> view = parts_.nodes.find(node);
  if (database == 0 || !view) return false;
  // SQLite closes a journal before it unlinks it, and is the last user of an index. That is known here: what /proc
  // tells takes the longer the more files and sockets the process has open, and the directory is locked.
  const pid_t thread = fuse_req_ctx(request)->pid;
  const std::string index = FileName{companion.database, FileKind::kShm}.text();
  if (companion.kind == FileKind::kJournal) {
    if (!view->file || is_closed_soon(*view->node.name)) return false;
  } else if (!is_opened_by_other_process(*parts_.nodes.name(index), thread)) {
    return false;
  }
  const pid_t process = process_of(thread);
  // SQLite has the database locked for itself when it unlinks one.
  const pid_t writer = writer_of(parts_.mounted_as, database, process);
  if (companion.kind == FileKind::kJournal) {
    return writer != 0 && (writer != process || has_open(open_descriptors(process, parts_.mounted_as), node, true));
  }
  if (writer != 0 && writer == process) return false;  // the last one to close a WAL has the database for itself
  const std::optional<std::vector<FileLock>> users = file_locks(parts_.mounted_as, parts_.nodes.id_of(index));
  return users &&
         std::any_of(users->begin(), users->end(), [&](const FileLock& lock) { return lock.process != process; });
}

// Who still has the deleted one open keeps the files, and is told that there are none of their names.
void CompanionGuard::remove_left_over(const std::string& database) {
  struct stat info;
  if (tree_.stat_name(database, &info) == 0) return;
  for (FileKind kind : {FileKind::kWal, FileKind::kShm, FileKind::kJournal}) {
    std::shared_ptr<NameState> companion = parts_.nodes.name(FileName{database, kind}.text());
    {
      MutexLock lock(companion->mutex);
      if (unlink_beneath(parts_.directory, companion->text) != 0) continue;
      parts_.nodes.unlink(*companion);
    }
    parts_.hooks.names().after_unlink(companion->file);
    parts_.hooks.names().removed_unasked(companion->file);
    ++parts_.nodes.name(database)->untold_removals;
  }
}

}  // namespace litefs

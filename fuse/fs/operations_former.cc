// Processes that still have a deleted database open, while another one has its name.
//
// SQLite finds a database's -wal, -shm and -journal by the path, whatever has become of the file since. A connection to
// the one that was deleted would take the new one's for its own: read pages of both, move the new one's pages into the
// deleted file, and at its end, or because its own file is empty, unlink the journal or the WAL of a database in use.
// SQLite by itself has no means against that. Here the process's open files tell: where it has the deleted database
// open, and not the new one, these files are not there for it.
//
// Where a process has both open, its locks and its open files tell which connection asks. SQLite has a database locked
// whenever it opens a file beside it, and for itself when it begins a journal, plays one back, or unlinks such a file.
// By then it has closed the journal.
#include <fuse_lowlevel.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>

#include "fuse/fs/operations.h"
#include "fuse/kernel/file_locks.h"

namespace litefs {

namespace {

// The kernel tells of a close before it asks for the unlinking that follows, but another thread may serve that.
constexpr std::chrono::milliseconds kCloseTold{5};
// The notifier needs the directory's lock, which a commit in a rollback mode may hold for seconds.
constexpr std::chrono::milliseconds kRemovalToldMax{5000};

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

bool Operations::is_former_user(Request request, const FileName& companion, bool unlinks) {
  if (companion.kind == FileKind::kDatabase || companion.kind == FileKind::kSuperJournal || is_own(request))
    return false;
  const std::vector<NodeView> open = parts_.nodes.open_nodes(companion.database);
  struct stat info;
  const bool exists = stat_file(companion.database, &info) == 0;
  auto is_current = [&](const NodeView& view) {
    return exists && !view.unlinked && view.node.identity == FileIdentity::of(info);
  };
  if (std::all_of(open.begin(), open.end(), is_current)) return false;
  const pid_t process = process_of(fuse_req_ctx(request)->pid);
  const std::vector<OpenDescriptor> files = open_descriptors(process, mounted_as_);
  // Where its open files cannot be seen, its locks can.
  auto uses = [&](uint64_t node) {
    return files.empty() ? has_locked(file_locks(mounted_as_, node), process, false) : has_open(files, node);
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
      files.empty() ? file_locks(mounted_as_, current) : locks_of(process, mounted_as_, current);
  if (locks && !has_locked(locks, process, is_journal || unlinks)) return true;
  // Each connection opens the journal and -wal for itself, and the writer alone the journal. All connections of a
  // process to one file share one -shm.
  const uint64_t node = parts_.nodes.id_of(companion.text());
  return is_journal ? has_open(files, node, true)
                    : companion.kind == FileKind::kShm && !unlinks && has_open(files, node);
}

// Whoever unlinks it past SQLite, or for a database that was deleted, ends another's transaction or splits those who
// use the index. None of the requests that SQLite makes for its own ends comes here while such locks are held.
bool Operations::is_needed_by_others(Request request, const FileName& companion) {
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
  const pid_t writer = writer_of(mounted_as_, database, process);
  if (companion.kind == FileKind::kJournal) {
    return writer != 0 && (writer != process || has_open(open_descriptors(process, mounted_as_), node, true));
  }
  if (writer != 0 && writer == process) return false;  // the last one to close a WAL has the database for itself
  const std::optional<std::vector<FileLock>> users = file_locks(mounted_as_, parts_.nodes.id_of(index));
  return users &&
         std::any_of(users->begin(), users->end(), [&](const FileLock& lock) { return lock.process != process; });
}

// Who still has the deleted one open keeps the files, and is told that there are none of their names.
void Operations::remove_left_over(const std::string& database) {
  struct stat info;
  if (stat_name(database, &info) == 0) return;
  for (FileKind kind : {FileKind::kWal, FileKind::kShm, FileKind::kJournal}) {
    std::shared_ptr<NameState> companion = parts_.nodes.name(FileName{database, kind}.text());
    {
      MutexLock lock(companion->mutex);
      if (unlinkat(parts_.directory, companion->text.c_str(), 0) != 0) continue;
      parts_.nodes.unlink(*companion);
    }
    parts_.hooks.after_unlink(companion->file);
    parts_.hooks.removed_unasked(companion->file);
    ++parts_.nodes.name(database)->untold_removals;
  }
}

// remove_left_over() runs while the kernel has the directory locked, so the kernel is told only after the database has
// got its name. Until then stat() finds a -wal that unlink() and open() do not, and SQLite fails with an I/O error.
// SQLite asks for the attributes of a database before it looks beside it, and the kernel holds no lock for that
// request. So this is where SQLite waits.
void Operations::getattr_when_told(Request request, const FileNode& node) {
  const auto answer = [this, request, node] {
    uint64_t removals = node.name->untold_removals;
    // After the deadline nobody waits again: a notifier that is stuck must not slow each transaction down.
    if (removals != 0) notifier_->wait_told(deadline_in(kRemovalToldMax));
    node.name->untold_removals.compare_exchange_strong(removals, 0);
    reply_attributes(request, node.id);
  };
  // Not on a serving thread, and not in the queue of the database: the notifier may be waiting for a request of either.
  if (!parts_.jobs.post(node.name->text + "/", answer).ok()) reply_attributes(request, node.id);
}

}  // namespace litefs

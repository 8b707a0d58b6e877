#include "fuse/fs/database_detector.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "fuse/kernel/errno_table.h"
#include "fuse/kernel/file_locks.h"
#include "fuse/kernel/open_flags.h"
#include "sqlite/header.h"
#include "sqlite/journal.h"
#include "sqlite/wal.h"
#include "sqlite/whole_database.h"

namespace litefs {

namespace {

bool holds_database(int file) {
  std::array<uint8_t, kDatabaseHeaderBytes> bytes;
  struct stat info;
  if (pread(file, bytes.data(), bytes.size(), 0) != static_cast<ssize_t>(bytes.size())) return false;
  const Result<DatabaseHeader> header = DatabaseHeader::parse(bytes);
  return header.ok() && fstat(file, &info) == 0 &&
         check_whole(header.value(), static_cast<uint64_t>(info.st_size)).ok();
}

}  // namespace

int DatabaseDetector::begins_local(const std::string& path, int flags, bool* local) {
  *local = false;
  const FileName file = FileName::parse(path);
  if (!tree_.is_local(path)) return parts_.local->make_way_for_database(path);
  if (MountTree::is_dotted(path)) {
    *local = true;
    return 0;
  }
  if (file.kind == FileKind::kDatabase) {
    // On a replica SQLite is told at once that there is no such database, not when it writes.
    *local = (!opens_as_sqlite(flags) || parts_.hooks.takes_databases()) && !parts_.local->has_orphans(path);
    return 0;
  }
  const uint64_t id = parts_.nodes.id_of(file.database);
  std::optional<NodeView> view = parts_.nodes.find(id);
  struct stat info;
  const bool begins = view && view->node.is_local && view->file &&
                      (file.kind != FileKind::kShm || opens_as_sqlite(flags)) && fstat(view->file->fd(), &info) == 0 &&
                      S_ISREG(info.st_mode) && info.st_size == 0;
  if (!begins) {
    // SQLite asks for a companion of a database that has just been deleted, or another thread has just made it one.
    const bool orphan = opens_as_sqlite(flags) && parts_.local->stat(file.database, &info) != 0;
    *local = !orphan && tree_.is_local(path);
    if (*local && view && opens_as_sqlite(flags) && may_become_database(file.database)) warn_stays_local(*view);
    return 0;
  }
  const std::shared_ptr<NameState> database = parts_.nodes.name(file.database);
  MutexLock lock(database->mutex);
  const int error = become_database(database, id, false);
  // errno_table.h says why.
  return error == EROFS && file.kind == FileKind::kJournal ? EACCES : error;
}

int DatabaseDetector::before_local_write(fuse_req* request, const NodeView& view, ByteView data, off_t offset,
                                         int flags) {
  struct stat info;
  std::shared_ptr<NameState> name = view.node.name;
  if ((offset != 0 && !opens_as_sqlite(flags)) || view.unlinked || MountTree::is_dotted(name->text)) return 0;
  if (fstat(view.file->fd(), &info) != 0) return errno;
  if (info.st_size != 0) return 0;
  const FileKind kind = name->file.kind;
  if (kind == FileKind::kDatabase) {
    // Without a journal SQLite may begin with any page. Its locks tell that it is SQLite.
    const pid_t process = offset == 0 ? 0 : process_of(fuse_req_ctx(request)->pid);
    const bool is_database = offset == 0
                                 ? DatabaseHeader::parse(data).ok()
                                 : process != 0 && writer_of(parts_.mounted_as, view.node.id, process) == process;
    if (!is_database) return 0;
    // A copy is refused where others have the file open.
    if (!opens_as_sqlite(flags)) parts_.nodes.wait_for_closes(view.node.id, 1);
    MutexLock lock(name->mutex);
    return become_database(name, view.node.id, true);
  }
  if (offset != 0) return 0;
  // What it holds would be lost to the database, which SQLite will look for under another one's name.
  Result<std::optional<WalHeader>> wal = WalHeader::parse(data);
  const bool of_sqlite =
      (kind == FileKind::kWal && wal.ok() && wal.value()) || (kind == FileKind::kJournal && JournalHeader::parse(data));
  if (!of_sqlite) return 0;
  parts_.log.warning("request refused")
      .kv("file", name->text)
      .kv("reason", "only SQLite may write it; to bring in a database with its -wal or -journal use 'litefs import'");
  return EROFS;
}

int DatabaseDetector::become_database(const std::shared_ptr<NameState>& name, uint64_t id, bool copied) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || view->unlinked) return ESTALE;
  if (!view->node.is_local) return 0;  // by another thread
  struct stat info;
  if (int error = inodes_.local_attributes(*view, &info)) return error;
  if (info.st_nlink > 1) {
    parts_.log.warning("request refused").kv("file", name->text).kv("reason", "a database can have one name only");
    return EPERM;
  }
  // Asked as about a file that is being made, upon which the hooks answer at once.
  auto answer = std::make_shared<std::optional<Status>>();
  // What is written now tells the hooks whether it is a copy; of a whole file nothing more is written.
  const bool whole = copied && info.st_size != 0;
  MountHooks::Opening opening{.file = name->file, .write = true, .write_only = whole, .create = true};
  parts_.hooks.before_open(opening, [answer](Status status) { *answer = std::move(status); });
  if (!*answer) return EBUSY;
  if (!(*answer)->ok()) return open_errno_of((*answer)->error(), FileKind::kDatabase);
  if (copied) companions_.remove_left_over(name->text);
  if (int error = parts_.local->give_to_databases(name->text, name->text)) {
    parts_.hooks.not_opened(opening);
    return error;
  }
  if (parts_.placeholders) parts_.placeholders->add(name->text);
  ++name->remakes;
  const uint64_t opens = parts_.nodes.become_database(id, name, !copied);
  name->open_files += opens;
  const bool passes = view->file && view->file->mode() == IoMode::kPassthrough;
  for (uint64_t i = 0; i < opens; ++i) parts_.hooks.opened(name->file, {.write = true, .passed_through = passes});
  return 0;
}

bool DatabaseDetector::may_become_database(const std::string& path) {
  return FileName::parse(path).kind == FileKind::kDatabase && !MountTree::is_dotted(path) &&
         parts_.hooks.takes_databases();
}

bool DatabaseDetector::awaits_close(const NodeView& view) {
  struct stat info;
  return view.node.is_local && view.file && !view.unlinked && may_become_database(view.node.name->text) &&
         holds_database(view.file->fd()) && fstat(view.file->fd(), &info) == 0 && info.st_nlink == 1;
}

// A connection that opened it now would keep it an ordinary file for as long as it lives, and nothing that it commits
// would be replicated until then.
void DatabaseDetector::wait_for_writer(const NodeView& view) {
  if (!parts_.nodes.wait_for_closes(view.node.id, 0)) warn_stays_local(view);
}

void DatabaseDetector::warn_stays_local(const NodeView& view) {
  if (!view.node.is_local || !parts_.nodes.give_up_closes(view.node.id)) return;
  parts_.log.warning("a database stays on this node alone until all have closed it (or while it has hard links)")
      .kv("file", view.node.name->text);
}

bool DatabaseDetector::take_if_database(const std::string& path, uint64_t id) {
  if (!may_become_database(path)) return false;
  // To the end: the last close and the next open both come here.
  std::shared_ptr<NameState> name = parts_.nodes.name(path);
  MutexLock lock(name->mutex);
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || !view->node.is_local || view->file) return false;
  Descriptor fd;
  struct stat about;
  if (parts_.local->open(path, O_RDONLY | O_NONBLOCK, &fd) != 0 || fstat(fd.get(), &about) != 0) return false;
  if (about.st_size == 0 && parts_.local->has_orphans(path)) return become_database(name, id, false) == 0;
  if (!holds_database(fd.get())) return false;
  fd.reset();
  for (FileKind kind : {FileKind::kWal, FileKind::kJournal}) {
    struct stat info;
    const std::string companion = FileName{path, kind}.text();
    if (parts_.local->stat(companion, &info) != 0 || info.st_size == 0) continue;
    parts_.log.warning("a database stays on this node alone, as a part of it is in another file: use 'litefs import'")
        .kv("file", path)
        .kv("other", companion);
    return false;
  }
  if (become_database(name, id, true) != 0) return false;  // it stays what it is; the log says why
  // The hooks take in at the close what was written.
  constexpr char kBeginning[] = "SQLite format 3";
  const ByteView beginning(reinterpret_cast<const uint8_t*>(kBeginning), sizeof kBeginning);
  Status noted = parts_.hooks.writes().before_write(name->file, 0, beginning);
  if (!noted.ok()) parts_.log.error("a database is taken in at the next start").kv("file", path).error(noted.error());
  if (name->open_files != 0) return true;
  parts_.hooks.opened(name->file, {.write = true, .passed_through = false});
  parts_.hooks.closed(name->file);
  return true;
}

}  // namespace litefs

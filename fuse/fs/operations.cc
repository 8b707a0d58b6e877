#include "fuse/fs/operations.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "env/dead_mounts.h"
#include "env/held_blocks.h"
#include "fuse/fs/operations_cache.h"
#include "fuse/kernel/attributes.h"
#include "fuse/kernel/errno_table.h"
#include "sqlite/journal.h"

namespace litefs {

namespace {

// By far more than a database's name may have.
constexpr size_t kPathBytesMax = 4000;
constexpr int kSetsPermissions = FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID | FUSE_SET_ATTR_MODE;

}  // namespace

void Operations::init(void*, fuse_conn_info* connection) {
  // AUTO_INVAL_DATA drops cached pages by mtime, under which SQLite's readers see wrong pages.
  // Without ATOMIC_O_TRUNC a truncating open comes as SETATTR after OPEN: one place for the hooks
  // of a truncation. Locks stay local.
  connection->want &= ~(FUSE_CAP_AUTO_INVAL_DATA | FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_WRITEBACK_CACHE |
                        FUSE_CAP_READDIRPLUS | FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS |
                        FUSE_CAP_SPLICE_READ | FUSE_CAP_SPLICE_WRITE | FUSE_CAP_SPLICE_MOVE);
  connection->want |= connection->capable & FUSE_CAP_EXPLICIT_INVAL_DATA;
  connection->max_write = kWriteBytesMax;
  connection->max_background = 64;
  connection->congestion_threshold = 48;
}

bool Operations::is_own(Request request) const { return fuse_req_ctx(request)->pid == parts_.own_client; }

Operations::NameClass Operations::classify(const std::string& path) {
  if (parts_.hooks.is_virtual_name(path) && !(parts_.local && parts_.hooks.yields_name(path)))
    return NameClass::kVirtual;
  return parts_.hooks.is_visible(FileName::parse(path)) ? NameClass::kPlain : NameClass::kHidden;
}

int Operations::path_of_directory(uint64_t id, std::string* path) {
  path->clear();
  if (id == kRootNode) return 0;
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view) return ESTALE;
  if (!view->node.is_directory) return ENOTDIR;
  if (view->unlinked) return ENOENT;
  *path = view->node.name->text;
  return 0;
}

int Operations::path_of(uint64_t parent, const std::string& name, std::string* path) {
  if (int error = path_of_directory(parent, path)) return error;
  if (!path->empty()) *path += '/';
  *path += name;
  return path->size() > kPathBytesMax ? ENAMETOOLONG : 0;
}

int Operations::stat_name(const std::string& path, struct stat* info) {
  if (fstatat(parts_.directory, path.c_str(), info, AT_SYMLINK_NOFOLLOW) != 0) return errno;
  // Whatever else lies in the data directory is no application's business.
  return S_ISREG(info->st_mode) || S_ISDIR(info->st_mode) ? 0 : ENOENT;
}

int Operations::stat_file(const std::string& path, struct stat* info) {
  int error = stat_name(path, info);
  return !error && S_ISDIR(info->st_mode) ? EISDIR : error;
}

int Operations::virtual_attributes(const FileNode& node, struct stat* info) {
  const std::optional<size_t> size = parts_.hooks.virtual_size(node.name->text);
  if (!size) return ENOENT;
  // Owner and times are the data directory's.
  if (fstat(parts_.directory, info) != 0) return errno;
  info->st_ino = node.id;
  if (const std::optional<int64_t> ms = parts_.hooks.virtual_time_ms(node.name->text)) {
    info->st_mtim = {.tv_sec = *ms / 1000, .tv_nsec = *ms % 1000 * 1'000'000};
  }
  info->st_mode = S_IFREG | (parts_.hooks.is_lock_file(node.name->text) ? 0666 : 0444);
  info->st_nlink = 1;
  info->st_size = static_cast<off_t>(*size);
  info->st_blocks = 0;
  return 0;
}

int Operations::attributes(const NodeView& view, struct stat* info) {
  if (view.node.is_virtual) return virtual_attributes(view.node, info);
  if (view.node.is_local || (view.node.is_directory && parts_.local)) return local_attributes(view, info);
  if (view.file) {
    if (fstat(view.file->fd(), info) != 0) return errno;
  } else {
    // ESTALE makes the kernel look the name up again.
    if (view.unlinked) return ESTALE;
    int error = stat_name(view.node.name->text, info);
    if (error == ENOENT) return ESTALE;
    if (error) return error;
    if (FileIdentity::of(*info) != view.node.identity) return ESTALE;
  }
  info->st_ino = view.node.id;
  if (!view.node.is_directory) info->st_nlink = view.unlinked ? 0 : 1;
  return 0;
}

// Whether a transaction may have changed the database that is not at its end; also where nothing tells.
bool Operations::in_transaction(const std::string& database) {
  Descriptor journal(openat(parts_.directory, (database + "-journal").c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!journal.valid()) return errno != ENOENT;
  uint8_t first = 0;
  const ssize_t n = pread(journal.get(), &first, sizeof first, 0);
  return n < 0 || (n > 0 && journal_is_hot(ByteView(&first, sizeof first)));
}

double Operations::attribute_timeout_s(const FileNode& node) {
  // An ordinary file may change through a mapping, and by another of its names.
  if (node.is_virtual || node.is_local) return 0;
  if (node.is_directory) return kCacheSeconds;
  const FileName& file = node.name->file;
  if (!parts_.hooks.is_settled(file) || node.name->untold_removals != 0) return 0;
  // On a replica the node writes them. Elsewhere SQLite does, which would take no notice of a WAL whose size is old.
  if (file.kind == FileKind::kWal || file.kind == FileKind::kShm) {
    return parts_.hooks.made_behind_mount(file) || !device_->notes_passed_growth() ? 0 : kCacheSeconds;
  }
  if (file.kind != FileKind::kDatabase) return kCacheSeconds;
  // Short, so that connections fail soon after the mount's end (db/files/cut_off.h).
  return in_transaction(node.name->text) ? 0 : kDatabaseAttributesMs / 1000.0;
}

void Operations::reply_no_entry(Request request, double timeout_s) {
  fuse_entry_param entry = {};
  entry.entry_timeout = timeout_s;
  fuse_reply_entry(request, &entry);
}

void Operations::reply_entry(Request request, const NodeView& view, const struct stat& info, double entry_timeout_s) {
  fuse_entry_param entry = {};
  entry.ino = view.node.id;
  entry.attr = info;
  entry.attr_timeout = attribute_timeout_s(view.node);
  entry.entry_timeout = entry_timeout_s;
  if (fuse_reply_entry(request, &entry) != 0) forget(view.node.id, 1);
}

void Operations::lookup_virtual(Request request, const std::string& name) {
  NodeView view = parts_.nodes.look_up_virtual(name);
  struct stat info;
  int error = virtual_attributes(view.node, &info);
  if (error == 0) return reply_entry(request, view, info, 0);
  forget(view.node.id, 1);
  if (error == ENOENT) return reply_no_entry(request, 0);
  fuse_reply_err(request, error);
}

void Operations::lookup(Request request, uint64_t parent, const std::string& entry) {
  std::string name;
  if (int error = path_of(parent, entry, &name)) {
    fuse_reply_err(request, error);
    return;
  }
  // A name that the node alone may see is not left in the kernel's cache, where applications would
  // find it.
  double timeout_s = kCacheSeconds;
  switch (classify(name)) {
    case NameClass::kVirtual: return lookup_virtual(request, name);
    case NameClass::kHidden:
      if (!is_own(request)) return reply_no_entry(request, 0);
      timeout_s = 0;
      break;
    case NameClass::kPlain:
      if (is_local(name) && look_up_local(request, name)) return;
      break;
  }
  struct stat info;
  int error = stat_name(name, &info);
  if (error == 0) {
    std::shared_ptr<NameState> state = parts_.nodes.name(name);
    MutexLock lock(state->mutex);
    // Again, now that nobody makes or removes the name.
    error = stat_name(name, &info);
    if (error == 0) {
      NodeView view = parts_.nodes.look_up(state, info);
      info.st_ino = view.node.id;
      if (!view.node.is_directory) info.st_nlink = 1;
      return reply_entry(request, view, info, timeout_s);
    }
  }
  if (error == ENOENT) {
    // A copy that was not whole has just become an ordinary file.
    if (timeout_s != 0 && is_local(name) && look_up_local(request, name)) return;
    return reply_no_entry(request, parts_.hooks.made_behind_mount(FileName::parse(name)) ? 0 : timeout_s);
  }
  fuse_reply_err(request, error);
}

void Operations::getattr(Request request, uint64_t id) {
  const std::optional<NodeView> view = parts_.nodes.find(id);
  const bool waits = view && !view->unlinked && view->node.name->untold_removals != 0 && !is_own(request);
  waits ? getattr_when_told(request, view->node) : reply_attributes(request, id);
}

void Operations::reply_attributes(Request request, uint64_t id) {
  struct stat info;
  std::optional<NodeView> view;
  int error = 0;
  if (id == kRootNode) {
    error = root_attributes(&info);
  } else {
    view = parts_.nodes.find(id);
    error = view ? attributes(*view, &info) : ESTALE;
  }
  if (error) {
    fuse_reply_err(request, error);
  } else {
    fuse_reply_attr(request, &info, view ? attribute_timeout_s(view->node) : kCacheSeconds);
  }
}

int Operations::root_attributes(struct stat* info) {
  if (fstat(parts_.directory, info) != 0) return errno;
  if (struct stat both; parts_.local && parts_.local->stat("", &both) == 0) {
    info->st_mtim = both.st_mtim;
    info->st_ctim = both.st_ctim;
  }
  info->st_ino = kRootNode;
  if (const int mode = root_mode_; mode >= 0) info->st_mode = S_IFDIR | static_cast<mode_t>(mode);
  return 0;
}

int Operations::change_root(const struct stat& wanted, int which) {
  if (which & FUSE_SET_ATTR_SIZE) return EISDIR;
  const uid_t uid = which & FUSE_SET_ATTR_UID ? wanted.st_uid : static_cast<uid_t>(-1);
  const gid_t gid = which & FUSE_SET_ATTR_GID ? wanted.st_gid : static_cast<gid_t>(-1);
  if (fchown(parts_.directory, uid, gid) != 0) return errno;
  if (which & FUSE_SET_ATTR_MODE) root_mode_ = static_cast<int>(wanted.st_mode & 07777);
  return 0;
}

int Operations::until_settled(NameState& name, const std::function<int(uint64_t remakes)>& attempt) {
  constexpr int kAttemptsMax = 10;
  if (name.file.kind != FileKind::kDatabase) return attempt(0);
  const auto remakes_now = [&] {
    MutexLock lock(name.mutex);
    return name.remakes;
  };
  for (int i = 0; i < kAttemptsMax; ++i) {
    const uint64_t remakes = remakes_now();
    const int error = attempt(remakes);
    if (error == 0 || remakes_now() == remakes) return error;
  }
  return EBUSY;
}

int Operations::resize(NameState& name, uint64_t remakes, int fd, off_t size_bytes) {
  if (name.file.kind != FileKind::kDatabase) return ftruncate(fd, size_bytes) == 0 ? 0 : errno;
  MutexLock lock(name.mutex);
  if (name.remakes != remakes) return EBUSY;
  return ftruncate(fd, size_bytes) == 0 ? 0 : errno;
}

int Operations::change_attributes(const NodeView& view, const struct stat& wanted, int which, uint32_t pid,
                                  uint64_t remakes) {
  Descriptor opened;
  int fd = view.file ? view.file->fd() : -1;
  if (fd < 0) {
    if (view.unlinked) return ESTALE;
    const int flags = view.node.is_directory ? O_RDONLY | O_DIRECTORY : O_RDWR | O_NONBLOCK;
    opened = Descriptor(openat(parts_.directory, view.node.name->text.c_str(), flags | O_NOFOLLOW | O_CLOEXEC));
    fd = opened.get();
    struct stat info;
    if (fd < 0 || fstat(fd, &info) != 0) return errno == ENOENT ? ESTALE : errno;
    if (FileIdentity::of(info) != view.node.identity) return ESTALE;
  }
  if ((which & FUSE_SET_ATTR_SIZE) && view.node.is_directory) return EISDIR;
  if (which & FUSE_SET_ATTR_SIZE) {
    Status allowed;
    // An index or a journal that is unlinked is nobody's any more, and the name may be another's.
    const FileKind kind = view.node.name->file.kind;
    const bool is_void = view.unlinked && (kind == FileKind::kShm || kind == FileKind::kJournal);
    if (is_void || view.is_deleted_database()) {
      // Nobody's.
    } else if (kind == FileKind::kDatabase && wanted.st_size == 0) {
      allowed = parts_.hooks.before_emptying(view.node.name->file, pid);
    } else {
      allowed = parts_.hooks.before_resize(view.node.name->file, static_cast<uint64_t>(wanted.st_size));
    }
    if (!allowed) outcomes_.failed(static_cast<pid_t>(pid), view.node.name->file, allowed.error());
    if (!allowed) return errno_of(allowed.error());
    if (int error = resize(*view.node.name, remakes, fd, wanted.st_size)) return error;
    if (!is_void) parts_.hooks.after_resize(view.node.name->file, static_cast<uint64_t>(wanted.st_size));
  }
  const int error = set_attributes(fd, wanted, which);
  if (which & kSetsPermissions) parts_.hooks.after_chmod(view.node.name->file);
  return error;
}

void Operations::setattr(Request request, uint64_t id, const struct stat& wanted, int which) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  int error = 0;
  if (id == kRootNode) {
    error = change_root(wanted, which);
  } else if (!view) {
    error = ESTALE;
  } else if (view->node.is_virtual) {
    // It has what it has; but `chown -R` on the mount shall not fail for it.
    error = (which & kSetsPermissions) && !(which & FUSE_SET_ATTR_SIZE) ? 0 : EACCES;
    // Nor shall an open with O_TRUNC of what is empty.
    if (parts_.hooks.is_lock_file(view->node.name->text) && wanted.st_size == 0) error = 0;
  } else {
    const std::shared_ptr<NameState> name = view->node.name;
    const auto change = [&](uint64_t remakes) {
      view = parts_.nodes.find(id);
      if (!view) return ESTALE;
      view->node.name = name;  // whose count that is: an ordinary file may have several
      const bool is_ordinary = view->node.is_local || (view->node.is_directory && parts_.local);
      const auto pid = static_cast<uint32_t>(fuse_req_ctx(request)->pid);
      return is_ordinary ? change_local(*view, wanted, which, remakes)
                         : change_attributes(*view, wanted, which, pid, remakes);
    };
    error = which & FUSE_SET_ATTR_SIZE ? until_settled(*name, change) : change(0);
  }
  struct stat info;
  if (!error) error = view ? attributes(*view, &info) : root_attributes(&info);
  if (error) {
    fuse_reply_err(request, error);
  } else {
    fuse_reply_attr(request, &info, view ? attribute_timeout_s(view->node) : kCacheSeconds);
  }
}

void Operations::unlink(Request request, uint64_t parent, const std::string& entry) {
  std::string path;
  int error = path_of(parent, entry, &path);
  // Until the answer, up to which the directory is locked.
  std::optional<OwnedDescriptor> blocks;
  if (!error) {
    const std::shared_ptr<NameState> name = parts_.nodes.name(path);
    error = until_settled(*name, [&](uint64_t remakes) { return unlink_name(request, *name, remakes, &blocks); });
  }
  fuse_reply_err(request, error);
}

int Operations::unlink_name(Request request, NameState& name, uint64_t remakes,
                            std::optional<OwnedDescriptor>* blocks) {
  switch (classify(name.text)) {
    case NameClass::kVirtual: return EACCES;
    case NameClass::kHidden: return ENOENT;
    case NameClass::kPlain: break;
  }
  if (is_local(name.text)) return unlink_local(name.text);
  struct stat info;
  if (int error = stat_file(name.text, &info)) return error;
  // Where no database has the name, what is left of the last one may go.
  if (is_former_user(request, name.file, true) && stat_file(name.file.database, &info) == 0) return ENOENT;
  if (is_needed_by_others(request, name.file)) {
    parts_.log.warning("a file that SQLite still needs was not removed").kv("file", name.text);
    return EBUSY;
  }
  const Status allowed = parts_.hooks.before_unlink(name.file);
  if (!allowed) outcomes_.failed(fuse_req_ctx(request)->pid, name.file, allowed.error());
  if (!allowed) return errno_of(allowed.error());
  blocks->emplace(hold_blocks(parts_.directory, name.text));
  {
    // No OPEN of the old node may find the real file of a new one under this name.
    MutexLock lock(name.mutex);
    // Else a copy that has become a database since before_unlink() would stay one on the replicas.
    if (name.remakes != remakes) return EBUSY;
    if (unlinkat(parts_.directory, name.text.c_str(), 0) != 0) return errno;
    parts_.nodes.unlink(name);
  }
  parts_.hooks.after_unlink(name.file);
  return 0;
}

void Operations::statfs(Request request) {
  struct statvfs info;
  if (fstatvfs(parts_.directory, &info) != 0) {
    fuse_reply_err(request, errno);
  } else {
    fuse_reply_statfs(request, &info);
  }
}

}  // namespace litefs

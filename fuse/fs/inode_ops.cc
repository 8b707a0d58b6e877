#include "fuse/fs/inode_ops.h"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>

#include "env/beneath.h"
#include "env/dead_mounts.h"
#include "fuse/kernel/attributes.h"
#include "fuse/kernel/errno_table.h"
#include "sqlite/empty_wal_index.h"

namespace litefs {

namespace {

constexpr int kSetsPermissions = FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID | FUSE_SET_ATTR_MODE;
// The notifier needs the directory's lock, which a commit in a rollback mode may hold for seconds.
constexpr std::chrono::milliseconds kRemovalToldMax{5000};

// ftruncate() for an attempt of until_settled(); an errno.
int resize(NameState& name, uint64_t remakes, int fd, off_t size_bytes) {
  if (name.file.kind != FileKind::kDatabase) return ftruncate(fd, size_bytes) == 0 ? 0 : errno;
  MutexLock lock(name.mutex);
  if (name.remakes != remakes) return EBUSY;
  return ftruncate(fd, size_bytes) == 0 ? 0 : errno;
}

// Gives a new index the zeros that SQLite would write with eight requests, and would map before they are cached. If
// that fails, SQLite writes them, or says why not.
void add_first_block(int index) {
  const Bytes zeros(kWalIndexBlockBytes);
  [[maybe_unused]] const ssize_t written = pwrite(index, zeros.data(), zeros.size(), 0);
}

}  // namespace

double InodeOps::attribute_timeout_s(const FileNode& node) {
  // An ordinary file may change through a mapping, and by another of its names.
  if (node.is_virtual || node.is_local) return 0;
  if (node.is_directory) return kCacheSeconds;
  const FileName& file = node.name->file;
  if (!parts_.hooks.names().is_settled(file) || node.name->untold_removals != 0) return 0;
  // On a replica the node writes them. Elsewhere SQLite does, which would take no notice of a WAL whose size is old.
  if (file.kind == FileKind::kWal || file.kind == FileKind::kShm) {
    // A connection of a dead mount must fail at the WAL's size (kernel/index_watchdog.h).
    if (parts_.cache) return 0;
    return parts_.hooks.names().made_behind_mount(file) || !parts_.device.notes_passed_growth() ? 0 : kCacheSeconds;
  }
  if (file.kind != FileKind::kDatabase) return kCacheSeconds;
  // Short, so that connections fail soon after the mount's end (db/files/cut_off.h).
  return tree_.in_transaction(node.name->text) ? 0 : kDatabaseAttributesMs / 1000.0;
}

// A virtual file may take the name; and as soon as there is a database, the -wal that the kernel knows is not its own.
double InodeOps::local_entry_timeout_s(const std::string& path) {
  const bool yields = !MountTree::is_dotted(path) && FileName::parse(path).kind != FileKind::kDatabase;
  return yields || parts_.hooks.virtual_files().is_virtual_name(path) ? 0 : kCacheSeconds;
}

void InodeOps::reply_no_entry(fuse_req* request, double timeout_s) {
  fuse_entry_param entry = {};
  entry.entry_timeout = timeout_s;
  fuse_reply_entry(request, &entry);
}

void InodeOps::reply_entry(fuse_req* request, const NodeView& view, const struct stat& info, double entry_timeout_s) {
  fuse_entry_param entry = {};
  entry.ino = view.node.id;
  entry.attr = info;
  entry.attr_timeout = attribute_timeout_s(view.node);
  entry.entry_timeout = entry_timeout_s;
  if (fuse_reply_entry(request, &entry) != 0) parts_.nodes.forget(view.node.id, 1);
}

void InodeOps::lookup(fuse_req* request, uint64_t parent, const std::string& entry) {
  std::string name;
  if (int error = tree_.path_of(parent, entry, &name)) {
    fuse_reply_err(request, error);
    return;
  }
  // A name that the node alone may see is not left in the kernel's cache, where applications would
  // find it.
  double timeout_s = kCacheSeconds;
  switch (tree_.classify(name)) {
    case NameClass::kVirtual: return lookup_virtual(request, name);
    case NameClass::kHidden:
      if (!parts_.is_own(request)) return reply_no_entry(request, 0);
      timeout_s = 0;
      break;
    case NameClass::kPlain:
      if (tree_.is_local(name) && look_up_local(request, name)) return;
      break;
  }
  struct stat info;
  int error = tree_.stat_name(name, &info);
  if (error == 0) {
    std::shared_ptr<NameState> state = parts_.nodes.name(name);
    MutexLock lock(state->mutex);
    // Again, now that nobody makes or removes the name.
    error = tree_.stat_name(name, &info);
    if (error == 0) {
      NodeView view = parts_.nodes.look_up(state, info);
      info.st_ino = view.node.id;
      if (!view.node.is_directory) info.st_nlink = 1;
      return reply_entry(request, view, info, timeout_s);
    }
  }
  if (error == ENOENT) {
    // A copy that was not whole has just become an ordinary file.
    if (timeout_s != 0 && tree_.is_local(name) && look_up_local(request, name)) return;
    return reply_no_entry(request, parts_.hooks.names().made_behind_mount(FileName::parse(name)) ? 0 : timeout_s);
  }
  fuse_reply_err(request, error);
}

void InodeOps::lookup_virtual(fuse_req* request, const std::string& name) {
  NodeView view = parts_.nodes.look_up_virtual(name);
  struct stat info;
  int error = virtual_attributes(view.node, &info);
  if (error == 0) return reply_entry(request, view, info, 0);
  parts_.nodes.forget(view.node.id, 1);
  if (error == ENOENT) return reply_no_entry(request, 0);
  fuse_reply_err(request, error);
}

bool InodeOps::look_up_local(fuse_req* request, const std::string& path) {
  std::shared_ptr<NameState> state = parts_.nodes.name(path);
  MutexLock lock(state->mutex);
  struct stat info;
  const int error = parts_.local->stat(path, &info);
  if (error == ENOENT) {
    if (!tree_.is_local(path)) return false;
    // A virtual file may take the name, or a database that comes from the primary.
    const bool is_for_long =
        !parts_.hooks.virtual_files().is_virtual_name(path) && !parts_.hooks.names().made_behind_mount(state->file);
    reply_no_entry(request, is_for_long ? kCacheSeconds : 0);
  } else if (error) {
    fuse_reply_err(request, error);
  } else {
    NodeView view = S_ISDIR(info.st_mode) ? parts_.nodes.look_up(state, info) : parts_.nodes.look_up_local(state, info);
    info.st_ino = view.node.id;
    reply_entry(request, view, info, local_entry_timeout_s(path));
  }
  return true;
}

void InodeOps::getattr(fuse_req* request, uint64_t id) {
  const std::optional<NodeView> view = parts_.nodes.find(id);
  if (view && load_index_first(request, *view)) return;
  const bool waits = view && !view->unlinked && view->node.name->untold_removals != 0 && !parts_.is_own(request);
  waits ? getattr_when_told(request, view->node) : reply_attributes(request, id);
}

// SQLite asks for the size of an index before it maps it, and the kernel holds no lock for that request.
bool InodeOps::load_index_first(fuse_req* request, const NodeView& view) {
  if (!parts_.cache || !view.file || view.node.name->file.kind != FileKind::kShm || parts_.is_own(request))
    return false;
  struct stat info;
  if (fstat(view.file->fd(), &info) != 0) return false;
  const auto size_bytes = static_cast<uint64_t>(info.st_size);
  const uint64_t id = view.node.id;
  if (size_bytes < kWalIndexBlockBytes || !parts_.cache->is_index_unread(id, size_bytes)) return false;
  const auto load = [this, request, id, size_bytes] {
    parts_.cache->load_index(id, size_bytes);
    reply_attributes(request, id);
  };
  return parts_.jobs.post(view.node.name->text, load).ok();
}

// CompanionGuard::remove_left_over() runs while the kernel has the directory locked, so the kernel is told only after
// the database has got its name. Until then stat() finds a -wal that unlink() and open() do not, and SQLite fails with
// an I/O error. SQLite asks for the attributes of a database before it looks beside it, and the kernel holds no lock
// for that request. So this is where SQLite waits.
void InodeOps::getattr_when_told(fuse_req* request, const FileNode& node) {
  const auto answer = [this, request, node] {
    uint64_t removals = node.name->untold_removals;
    // After the deadline nobody waits again: a notifier that is stuck must not slow each transaction down.
    if (removals != 0) parts_.notifier.wait_told(deadline_in(kRemovalToldMax));
    node.name->untold_removals.compare_exchange_strong(removals, 0);
    reply_attributes(request, node.id);
  };
  // Not on a serving thread, and not in the queue of the database: the notifier may be waiting for a request of either.
  if (!parts_.jobs.post(node.name->text + "/", answer).ok()) reply_attributes(request, node.id);
}

void InodeOps::reply_attributes(fuse_req* request, uint64_t id) {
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

int InodeOps::attributes(const NodeView& view, struct stat* info) {
  if (view.node.is_virtual) return virtual_attributes(view.node, info);
  if (view.node.is_local || (view.node.is_directory && parts_.local)) return local_attributes(view, info);
  if (view.file) {
    if (fstat(view.file->fd(), info) != 0) return errno;
  } else {
    // ESTALE makes the kernel look the name up again.
    if (view.unlinked) return ESTALE;
    int error = tree_.stat_name(view.node.name->text, info);
    if (error == ENOENT) return ESTALE;
    if (error) return error;
    if (FileIdentity::of(*info) != view.node.identity) return ESTALE;
  }
  info->st_ino = view.node.id;
  if (!view.node.is_directory) info->st_nlink = view.unlinked ? 0 : 1;
  return 0;
}

int InodeOps::virtual_attributes(const FileNode& node, struct stat* info) {
  const std::optional<size_t> size = parts_.hooks.virtual_files().virtual_size(node.name->text);
  if (!size) return ENOENT;
  // Owner and times are the data directory's.
  if (fstat(parts_.directory, info) != 0) return errno;
  info->st_ino = node.id;
  if (const std::optional<int64_t> ms = parts_.hooks.virtual_files().virtual_time_ms(node.name->text)) {
    info->st_mtim = {.tv_sec = *ms / 1000, .tv_nsec = *ms % 1000 * 1'000'000};
  }
  info->st_mode = S_IFREG | (parts_.hooks.virtual_files().is_lock_file(node.name->text) ? 0666 : 0444);
  info->st_nlink = 1;
  info->st_size = static_cast<off_t>(*size);
  info->st_blocks = 0;
  return 0;
}

int InodeOps::local_attributes(const NodeView& view, struct stat* info) const {
  if (view.file) {
    if (fstat(view.file->fd(), info) != 0) return errno;
  } else {
    // ESTALE makes the kernel look the name up again.
    if (view.unlinked) return ESTALE;
    const std::string& path = view.node.name->text;
    const int error = view.node.is_local ? parts_.local->stat_file(path, info) : parts_.local->stat(path, info);
    if (error) return error == ENOENT ? ESTALE : error;
    if (FileIdentity::of(*info) != view.node.identity) return ESTALE;
  }
  info->st_ino = view.node.id;
  return 0;
}

int InodeOps::root_attributes(struct stat* info) {
  if (fstat(parts_.directory, info) != 0) return errno;
  if (struct stat both; parts_.local && parts_.local->stat("", &both) == 0) {
    info->st_mtim = both.st_mtim;
    info->st_ctim = both.st_ctim;
  }
  info->st_ino = kRootNode;
  if (const int mode = root_mode_; mode >= 0) info->st_mode = S_IFDIR | static_cast<mode_t>(mode);
  return 0;
}

void InodeOps::setattr(fuse_req* request, uint64_t id, const struct stat& wanted, int which) {
  if ((which & FUSE_SET_ATTR_SIZE) && parts_.lacks_index(request, id)) {
    return parts_.hold_index(id, [=, this](int error) {
      error ? static_cast<void>(fuse_reply_err(request, error)) : setattr(request, id, wanted, which);
    });
  }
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
    if (parts_.hooks.virtual_files().is_lock_file(view->node.name->text) && wanted.st_size == 0) error = 0;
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

int InodeOps::change_root(const struct stat& wanted, int which) {
  if (which & FUSE_SET_ATTR_SIZE) return EISDIR;
  const uid_t uid = which & FUSE_SET_ATTR_UID ? wanted.st_uid : static_cast<uid_t>(-1);
  const gid_t gid = which & FUSE_SET_ATTR_GID ? wanted.st_gid : static_cast<gid_t>(-1);
  if (fchown(parts_.directory, uid, gid) != 0) return errno;
  if (which & FUSE_SET_ATTR_MODE) root_mode_ = static_cast<int>(wanted.st_mode & parts_.root_mode_max);
  return 0;
}

int InodeOps::change_attributes(const NodeView& view, const struct stat& wanted, int which, uint32_t pid,
                                uint64_t remakes) {
  Descriptor opened;
  int fd = view.file ? view.file->fd() : -1;
  if (fd < 0) {
    if (view.unlinked) return ESTALE;
    const int flags = (which & FUSE_SET_ATTR_SIZE) && !view.node.is_directory ? O_RDWR | O_NONBLOCK : O_PATH;
    opened = Descriptor(open_beneath(parts_.directory, view.node.name->text, flags));
    fd = opened.get();
    struct stat info;
    if (fd < 0 || fstat(fd, &info) != 0) return errno == ENOENT ? ESTALE : errno;
    if (FileIdentity::of(info) != view.node.identity) return ESTALE;
  }
  if ((which & FUSE_SET_ATTR_SIZE) && view.node.is_directory) return EISDIR;
  if (which & FUSE_SET_ATTR_SIZE) {
    Status allowed;
    const bool is_cached_index = parts_.cache && view.node.name->file.kind == FileKind::kShm;
    const bool is_new_index = is_cached_index && lseek(fd, 0, SEEK_END) == 0;
    // An index or a journal that is unlinked is nobody's any more, and the name may be another's.
    const FileKind kind = view.node.name->file.kind;
    const bool is_void = (view.unlinked && (kind == FileKind::kShm || kind == FileKind::kJournal)) ||
                         (parts_.cache && parts_.cache->is_own(static_cast<pid_t>(pid)));
    if (is_void || view.is_deleted_database()) {
      // Nobody's.
    } else if (kind == FileKind::kDatabase && wanted.st_size == 0) {
      allowed = parts_.hooks.writes().before_emptying(view.node.name->file, pid);
    } else {
      allowed = parts_.hooks.writes().before_resize(view.node.name->file, static_cast<uint64_t>(wanted.st_size));
    }
    if (!allowed) outcomes_.failed(static_cast<pid_t>(pid), view.node.name->file, allowed.error());
    if (!allowed) return errno_of(allowed.error());
    if (int error = resize(*view.node.name, remakes, fd, wanted.st_size)) return error;
    // The hook would build an index in the real file, and the kernel would keep its old pages if the size is the same.
    if (!is_void && !is_cached_index)
      parts_.hooks.writes().after_resize(view.node.name->file, static_cast<uint64_t>(wanted.st_size));
    if (!is_void && is_new_index && wanted.st_size == kTruncatedShmBytes) add_first_block(fd);
  }
  struct stat given = wanted;
  if (!view.node.is_directory) given.st_mode = database_file_mode(wanted.st_mode);
  const int error = set_attributes(fd, given, which);
  if (which & kSetsPermissions) parts_.hooks.writes().after_chmod(view.node.name->file);
  return error;
}

int InodeOps::change_local(const NodeView& view, const struct stat& wanted, int which, uint64_t remakes) const {
  const std::string& path = view.node.name->text;
  const bool resizes = which & FUSE_SET_ATTR_SIZE;
  if (view.node.is_directory) return resizes ? EISDIR : parts_.local->change_directory(path, wanted, which);
  Descriptor opened;
  int file = view.file ? view.file->fd() : -1;
  if (file < 0) {
    if (view.unlinked) return ESTALE;
    if (int error = parts_.local->open(path, resizes ? O_WRONLY | O_NONBLOCK : O_PATH, &opened)) {
      return error == ENOENT ? ESTALE : error;
    }
    file = opened.get();
    struct stat info;
    if (fstat(file, &info) != 0) return errno;
    if (FileIdentity::of(info) != view.node.identity) return ESTALE;
  }
  if (int error = resizes ? resize(*view.node.name, remakes, file, wanted.st_size) : 0) return error;
  return set_attributes(file, wanted, which);
}

void InodeOps::statfs(fuse_req* request) const {
  struct statvfs info;
  if (fstatvfs(parts_.directory, &info) != 0) {
    fuse_reply_err(request, errno);
  } else {
    fuse_reply_statfs(request, &info);
  }
}

}  // namespace litefs

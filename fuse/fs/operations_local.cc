// Ordinary files beside the databases (local_files.h). What makes one a database: operations_file_kind.cc.

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "env/file.h"
#include "fuse/fs/operations.h"
#include "fuse/fs/operations_cache.h"
#include "fuse/kernel/attributes.h"
#include "fuse/kernel/errno_table.h"
#include "fuse/kernel/open_replies.h"

namespace litefs {

// ---- names ----

bool Operations::look_up_local(Request request, const std::string& path) {
  std::shared_ptr<NameState> state = parts_.nodes.name(path);
  MutexLock lock(state->mutex);
  struct stat info;
  const int error = parts_.local->stat(path, &info);
  if (error == ENOENT) {
    if (!is_local(path)) return false;
    // A virtual file may take the name, or a database that comes from the primary.
    const bool is_for_long = !parts_.hooks.is_virtual_name(path) && !parts_.hooks.made_behind_mount(state->file);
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

// A virtual file may take the name; and as soon as there is a database, the -wal that the kernel knows is not its own.
double Operations::local_entry_timeout_s(const std::string& path) {
  const bool yields = !is_dotted(path) && FileName::parse(path).kind != FileKind::kDatabase;
  return yields || parts_.hooks.is_virtual_name(path) ? 0 : kCacheSeconds;
}

void Operations::make_local(Request request, uint64_t parent, const std::string& entry, mode_t mode,
                            const MakeLocal& make) {
  std::string path;
  int error = path_of(parent, entry, &path);
  if (!error && classify(path) != NameClass::kPlain) error = EACCES;
  if (!error && parts_.local->is_database(path)) error = EEXIST;
  if (!error) {
    const fuse_ctx* caller = fuse_req_ctx(request);
    struct stat info;
    error = make(path, {mode, caller->uid, caller->gid}, &info);
  }
  if (error || !look_up_local(request, path)) fuse_reply_err(request, error ? error : EEXIST);
}

void Operations::mknod(Request request, uint64_t parent, const std::string& name, mode_t mode) {
  if (!parts_.local || S_ISCHR(mode) || S_ISBLK(mode)) {
    fuse_reply_err(request, EPERM);
    return;
  }
  make_local(request, parent, name, mode, [this](const auto& path, const auto& creation, struct stat* info) {
    return parts_.local->make_file(path, creation, info);
  });
}

void Operations::symlink(Request request, const std::string& target, uint64_t parent, const std::string& name) {
  if (!parts_.local) {
    fuse_reply_err(request, EPERM);
    return;
  }
  make_local(request, parent, name, S_IFLNK, [&](const auto& path, const auto& creation, struct stat* info) {
    return parts_.local->make_symlink(path, target, creation, info);
  });
}

void Operations::link(Request request, uint64_t id, uint64_t parent, const std::string& name) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || !view->node.is_local || view->unlinked) {
    // A database has one name: a second one would be written past its -wal and -journal. An ordinary file may have
    // others than the one that is gone, which the kernel looks up when it gets ESTALE.
    fuse_reply_err(request, view && view->node.is_local ? ESTALE : EPERM);
    return;
  }
  make_local(request, parent, name, 0, [&](const auto& path, const auto&, struct stat* info) {
    return parts_.local->link(view->node.name->text, path, info);
  });
}

void Operations::readlink(Request request, uint64_t id) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  std::string target;
  int error = view && view->node.is_local && !view->unlinked ? 0 : ESTALE;
  if (!error) error = parts_.local->read_link(view->node.name->text, &target);
  if (error) {
    fuse_reply_err(request, error);
  } else {
    fuse_reply_readlink(request, target.c_str());
  }
}

int Operations::unlink_local(const std::string& path) {
  std::shared_ptr<NameState> state = parts_.nodes.name(path);
  MutexLock lock(state->mutex);
  struct stat info;
  if (int error = parts_.local->unlink(path, &info)) return error;
  parts_.nodes.unlink_local(*state, info, info.st_nlink <= 1);
  return 0;
}

int Operations::rename_local(const std::string& from, const std::string& to, unsigned flags) {
  if (flags & ~static_cast<unsigned>(RENAME_NOREPLACE)) return EINVAL;
  int error = 0;
  if (parts_.local->is_database(to)) {
    // One database may replace another: until_settled() tries again where the file has become one.
    if (const std::optional<NodeView> view = parts_.nodes.find(parts_.nodes.id_of(from))) {
      if (awaits_close(*view)) wait_for_writer(*view);
      if (take_if_database(from, view->node.id) || !is_local(from)) return EBUSY;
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
  take_if_database(to, parts_.nodes.id_of(to));
  return 0;
}

// ---- attributes ----

int Operations::local_attributes(const NodeView& view, struct stat* info) {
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

int Operations::change_local(const NodeView& view, const struct stat& wanted, int which, uint64_t remakes) {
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

// ---- files ----

void Operations::create_local(const OpenRequest& open) {
  CreateReply reply = {};
  struct stat info;
  NodeView view;
  int error = 0;
  {
    std::shared_ptr<NameState> state = parts_.nodes.name(open.name);
    MutexLock lock(state->mutex);
    error = parts_.local->make_file(open.name, {S_IFREG | (open.mode & 07777), open.uid, open.gid}, &info);
    // Made behind the kernel, which remembers that there was none.
    if (error == EEXIST && !(open.flags & O_EXCL)) error = ESTALE;
    if (!error) view = parts_.nodes.look_up_local(state, info);
  }
  if (!error) {
    error = open_local_node(view, open.flags, &reply.open);
    if (error) forget(view.node.id, 1);
  }
  if (error) {
    fuse_reply_err(open.request, error);
    return;
  }
  fill_entry_reply(info, view.node, &reply.entry);
  reply.entry.entry_valid = static_cast<uint64_t>(local_entry_timeout_s(open.name));
  if (!send_reply(open.request, reply)) {
    close_one(view.node.id, open.flags);
    forget(view.node.id, 1);
  }
}

void Operations::open_local(Request request, const NodeView& view, int flags) {
  const uint64_t id = view.node.id;
  if (!awaits_close(view)) return finish_local_open(request, id, flags);
  // On no serving thread: the close needs one, however many opens wait for it.
  const Status posted = parts_.jobs.post(view.node.name->text, [=, this] {
    if (const std::optional<NodeView> now = parts_.nodes.find(id)) wait_for_writer(*now);
    finish_local_open(request, id, flags);
  });
  if (!posted.ok()) fuse_reply_err(request, errno_of(posted.error()));
}

void Operations::finish_local_open(Request request, uint64_t id, int flags) {
  const std::optional<NodeView> view = parts_.nodes.find(id);
  OpenReply reply = {};
  if (int error = view && view->node.is_local ? open_local_node(*view, flags, &reply) : ESTALE) {
    fuse_reply_err(request, error);
  } else if (!send_reply(request, reply)) {
    parts_.nodes.doubt_pages(id);
    close_one(id, flags);
  }
}

int Operations::open_local_node(const NodeView& view, int flags, OpenReply* reply) {
  std::shared_ptr<const BackingFile> file = view.file;
  if (!file) {
    const std::string& path = view.node.name->text;
    if (view.unlinked || take_if_database(path, view.node.id)) return ESTALE;
    Descriptor fd;
    // Others will open it through the same descriptor; but some files can only be read.
    int error = parts_.local->open(path, O_RDWR | O_NONBLOCK, &fd);
    if (error && (flags & O_ACCMODE) == O_RDONLY) error = parts_.local->open(path, O_RDONLY | O_NONBLOCK, &fd);
    if (error) return error == ENOENT ? ESTALE : error;
    struct stat info;
    if (fstat(fd.get(), &info) != 0) return errno;
    if (FileIdentity::of(info) != view.node.identity) return ESTALE;
    // Of an empty file the first write says what it is.
    const IoMode mode = info.st_size == 0 && !is_dotted(path) ? IoMode::kCached : IoMode::kPassthrough;
    const int id = mode == IoMode::kPassthrough ? device_->register_backing(fd.get()) : 0;
    if (id < 0) {
      parts_.log.error("a file cannot be passed through").kv("file", path).kv("reason", errno_text(-id));
      return EIO;
    }
    file = std::make_shared<const BackingFile>(std::move(fd), mode, *device_, id);
  }
  std::optional<NodeTable::LocalOpen> opened = parts_.nodes.add_local_open(view.node.id, file);
  if (!opened) return ESTALE;
  fill_open_reply(*opened->file, opened->keep_cache, reply);
  reply->fh = kLocalHandle;
  return 0;
}

void Operations::close_local(const NodeView& view, int flags) {
  const uint64_t id = view.node.id;
  std::shared_ptr<NameState> name = view.node.name;
  {
    MutexLock lock(name->mutex);
    std::optional<NodeView> now = parts_.nodes.find(id);
    if (now && now->node.is_local) {
      parts_.nodes.remove_open(id);
      name = nullptr;
    }
  }
  if (name) return close_one(id, flags);  // it has become a database
  if (std::optional<NodeView> now = parts_.nodes.find(id); now && !now->unlinked) {
    take_if_database(now->node.name->text, id);
  }
}

void Operations::fallocate(Request request, uint64_t id, int mode, off_t offset, off_t size) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  int error = 0;
  if (!view || !view->node.is_local || !view->file) {
    // The kernel never asks again after ENOSYS.
    error = parts_.local ? EOPNOTSUPP : ENOSYS;
  } else if (::fallocate(view->file->fd(), mode, offset, size) != 0) {
    error = errno;
  }
  fuse_reply_err(request, error);
}

}  // namespace litefs

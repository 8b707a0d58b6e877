#include "fuse/fs/local_file_ops.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "env/file.h"
#include "fuse/kernel/errno_table.h"
#include "fuse/kernel/open_replies.h"

namespace litefs {

void LocalFileOps::make_name(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode,
                             const Make& make) {
  std::string path;
  int error = tree_.path_of(parent, entry, &path);
  if (!error && tree_.classify(path) != NameClass::kPlain) error = EACCES;
  if (!error && parts_.local->is_database(path)) error = EEXIST;
  if (!error) {
    const fuse_ctx* caller = fuse_req_ctx(request);
    struct stat info;
    error = make(path, {mode, caller->uid, caller->gid}, &info);
  }
  if (error || !inodes_.look_up_local(request, path)) fuse_reply_err(request, error ? error : EEXIST);
}

void LocalFileOps::mkdir(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode) {
  make_name(request, parent, entry, mode, [this](const auto& path, const auto& creation, struct stat* info) {
    return parts_.local->make_directory(path, creation, info);
  });
}

void LocalFileOps::mknod(fuse_req* request, uint64_t parent, const std::string& name, mode_t mode) {
  if (!parts_.local || S_ISCHR(mode) || S_ISBLK(mode)) {
    fuse_reply_err(request, EPERM);
    return;
  }
  make_name(request, parent, name, mode, [this](const auto& path, const auto& creation, struct stat* info) {
    return parts_.local->make_file(path, creation, info);
  });
}

void LocalFileOps::symlink(fuse_req* request, const std::string& target, uint64_t parent, const std::string& name) {
  if (!parts_.local) {
    fuse_reply_err(request, EPERM);
    return;
  }
  make_name(request, parent, name, S_IFLNK, [&](const auto& path, const auto& creation, struct stat* info) {
    return parts_.local->make_symlink(path, target, creation, info);
  });
}

void LocalFileOps::link(fuse_req* request, uint64_t id, uint64_t parent, const std::string& name) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || !view->node.is_local || view->unlinked) {
    // A database has one name: a second one would be written past its -wal and -journal. An ordinary file may have
    // others than the one that is gone, which the kernel looks up when it gets ESTALE.
    fuse_reply_err(request, view && view->node.is_local ? ESTALE : EPERM);
    return;
  }
  make_name(request, parent, name, 0, [&](const auto& path, const auto&, struct stat* info) {
    return parts_.local->link(view->node.name->text, path, info);
  });
}

void LocalFileOps::readlink(fuse_req* request, uint64_t id) {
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

int LocalFileOps::unlink(const std::string& path) {
  std::shared_ptr<NameState> state = parts_.nodes.name(path);
  MutexLock lock(state->mutex);
  struct stat info;
  if (int error = parts_.local->unlink(path, &info)) return error;
  parts_.nodes.unlink_local(*state, info, info.st_nlink <= 1);
  return 0;
}

void LocalFileOps::create(const OpenRequest& open) {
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
    error = open_node(view, open.flags, &reply.open);
    if (error) parts_.nodes.forget(view.node.id, 1);
  }
  if (error) {
    fuse_reply_err(open.request, error);
    return;
  }
  fill_entry_reply(info, view.node, &reply.entry);
  reply.entry.entry_valid = static_cast<uint64_t>(inodes_.local_entry_timeout_s(open.name));
  if (!send_reply(open.request, reply)) {
    undo_open(view.node.id, open.flags);
    parts_.nodes.forget(view.node.id, 1);
  }
}

void LocalFileOps::open(fuse_req* request, const NodeView& view, int flags) {
  const uint64_t id = view.node.id;
  if (!detector_.awaits_close(view)) return finish_open(request, id, flags);
  // On no serving thread: the close needs one, however many opens wait for it.
  const Status posted = parts_.jobs.post(view.node.name->text, [=, this] {
    if (const std::optional<NodeView> now = parts_.nodes.find(id)) detector_.wait_for_writer(*now);
    finish_open(request, id, flags);
  });
  if (!posted.ok()) fuse_reply_err(request, errno_of(posted.error()));
}

void LocalFileOps::finish_open(fuse_req* request, uint64_t id, int flags) {
  const std::optional<NodeView> view = parts_.nodes.find(id);
  OpenReply reply = {};
  if (int error = view && view->node.is_local ? open_node(*view, flags, &reply) : ESTALE) {
    fuse_reply_err(request, error);
  } else if (!send_reply(request, reply)) {
    parts_.nodes.doubt_pages(id);
    undo_open(id, flags);
  }
}

int LocalFileOps::open_node(const NodeView& view, int flags, OpenReply* reply) {
  std::shared_ptr<const BackingFile> file = view.file;
  if (!file) {
    const std::string& path = view.node.name->text;
    if (view.unlinked || detector_.take_if_database(path, view.node.id)) return ESTALE;
    Descriptor fd;
    // Others will open it through the same descriptor; but some files can only be read.
    int error = parts_.local->open(path, O_RDWR | O_NONBLOCK, &fd);
    if (error && (flags & O_ACCMODE) == O_RDONLY) error = parts_.local->open(path, O_RDONLY | O_NONBLOCK, &fd);
    if (error) return error == ENOENT ? ESTALE : error;
    struct stat info;
    if (fstat(fd.get(), &info) != 0) return errno;
    if (FileIdentity::of(info) != view.node.identity) return ESTALE;
    // Of an empty file the first write says what it is.
    const IoMode mode = parts_.io_modes.mode_of_ordinary_file(info.st_size == 0 && !MountTree::is_dotted(path));
    const int id = mode == IoMode::kPassthrough ? parts_.device.register_backing(fd.get()) : 0;
    if (id < 0) {
      parts_.log.error("a file cannot be passed through").kv("file", path).kv("reason", errno_text(-id));
      return EIO;
    }
    file = std::make_shared<const BackingFile>(std::move(fd), mode, parts_.device, id);
  }
  std::optional<NodeTable::LocalOpen> opened = parts_.nodes.add_local_open(view.node.id, file);
  if (!opened) return ESTALE;
  fill_open_reply(*opened->file, opened->keep_cache, reply);
  reply->fh = kLocalHandle;
  return 0;
}

void LocalFileOps::undo_open(uint64_t id, int flags) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (view && view->node.is_local) return close(*view, flags);
  database_files_.close(std::move(view), flags);
}

void LocalFileOps::close(const NodeView& view, int flags) {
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
  if (name) return database_files_.close(parts_.nodes.find(id), flags);  // it has become a database
  if (std::optional<NodeView> now = parts_.nodes.find(id); now && !now->unlinked) {
    detector_.take_if_database(now->node.name->text, id);
  }
}

void LocalFileOps::fallocate(fuse_req* request, uint64_t id, int mode, off_t offset, off_t size) {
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

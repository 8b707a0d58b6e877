#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "env/file.h"
#include "env/process.h"
#include "fuse/fs/operations.h"
#include "fuse/fs/operations_cache.h"
#include "fuse/kernel/errno_table.h"
#include "fuse/kernel/open_replies.h"
#include "fuse/kernel/protocol.h"
#include "sqlite/header.h"

namespace litefs {

namespace {

bool writes(int flags) { return (flags & O_ACCMODE) != O_RDONLY; }
bool only_writes(int flags) { return (flags & O_ACCMODE) == O_WRONLY; }
// The handle of a file that the node itself has open. An application's has the thread that opened it in the other bits.
constexpr uint64_t kOwnHandle = 1;
uint64_t handle_of(pid_t thread) { return static_cast<uint64_t>(thread) << 1; }
pid_t opener_of(uint64_t handle) { return static_cast<pid_t>(handle >> 1); }

bool has_no_name(const BackingFile& file) {
  struct stat info;
  return fstat(file.fd(), &info) == 0 && info.st_nlink == 0;
}

IoMode mode_for(FileKind kind, int fd) {
  switch (kind) {
    case FileKind::kWal:
    case FileKind::kShm: return IoMode::kPassthrough;
    case FileKind::kJournal:
    case FileKind::kSuperJournal: return IoMode::kDirect;
    case FileKind::kDatabase: break;
  }
  std::array<uint8_t, kDatabaseHeaderBytes> bytes;
  if (pread(fd, bytes.data(), bytes.size(), 0) != static_cast<ssize_t>(bytes.size())) {
    return IoMode::kCached;
  }
  Result<DatabaseHeader> header = DatabaseHeader::parse(bytes);
  return header && header.value().is_wal() ? IoMode::kPassthrough : IoMode::kCached;
}

}  // namespace

// In WAL mode one that also reads may be an old SQLite, which would be slow; in rollback modes it was so before.
bool Operations::writes_past_sqlite(const BackingFile& file, const FileName& name, int flags) {
  if (name.kind != FileKind::kDatabase || file.mode() != IoMode::kPassthrough) return false;
  return only_writes(flags) ||
         (writes(flags) && !opens_as_sqlite(flags) && mode_for(name.kind, file.fd()) == IoMode::kCached);
}

void Operations::submit(const OpenRequest& open) {
  if (is_own(open.request)) return finish_open(open, Status());
  MountHooks::Opening opening = opening_of(open);
  opening.pid = static_cast<uint32_t>(fuse_req_ctx(open.request)->pid);
  parts_.pending.submit(open, [&](PendingOpens::Done done) { parts_.hooks.before_open(opening, std::move(done)); });
}

void Operations::open(Request request, uint64_t id, int flags) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view) {
    fuse_reply_err(request, id == kRootNode ? EISDIR : ESTALE);
    return;
  }
  if (view->node.is_directory) {
    fuse_reply_err(request, EISDIR);
    return;
  }
  if (view->node.is_virtual) {
    if (parts_.hooks.is_lock_file(view->node.name->text)) {
      parts_.hooks.lock_file_opened(view->node.name->text);
    } else if (writes(flags)) {
      fuse_reply_err(request, EACCES);
      return;
    }
    OpenReply reply = {};
    reply.open_flags = FOPEN_DIRECT_IO | FOPEN_NOFLUSH;
    send_reply(request, reply);
    return;
  }
  if (view->node.is_local) return open_local(request, *view, flags);
  const FileName& file = view->node.name->file;
  // A copy that was not whole has become an ordinary file, which gets its node when the kernel looks it up again.
  if (struct stat info; parts_.local && file.kind == FileKind::kDatabase && !view->file &&
                        parts_.local->stat(file.database, &info) == 0) {
    fuse_reply_err(request, ESTALE);
    return;
  }
  // A -journal may be looked at: it is asked whether it is hot.
  if ((writes(flags) || file.kind != FileKind::kJournal) && is_former_user(request, file)) {
    fuse_reply_err(request, ENOENT);
    return;
  }
  OpenRequest open;
  open.request = request;
  open.name = view->node.name->text;
  open.node = id;
  open.flags = flags;
  submit(open);
}

void Operations::create(Request request, uint64_t parent, const std::string& entry, mode_t mode, int flags) {
  struct stat info;
  std::string name;
  bool local = false;
  int error = path_of(parent, entry, &name);
  NameClass name_class = error ? NameClass::kPlain : classify(name);
  if (error) {
    // The directory has gone.
  } else if (name_class == NameClass::kVirtual) {
    parts_.log.warning("no file of this name can be made, as litefs shows one of its own there").kv("file", name);
    error = EACCES;
  } else if (name_class == NameClass::kHidden && !is_own(request)) {
    error = EBUSY;
  } else if (parts_.local && !is_own(request) && (error = begins_local(name, flags, &local)) != 0) {
    // Neither of them.
  } else if (local) {
    // Its being there already is seen when it is made.
  } else if (stat_name(name, &info) == 0) {
    // Made behind the kernel, which remembers that there was none: ESTALE has it look again, and
    // open.
    error = flags & O_EXCL ? EEXIST : ESTALE;
  } else if (is_former_user(request, FileName::parse(name))) {
    error = ENOENT;
  }
  if (error) {
    fuse_reply_err(request, error);
    return;
  }
  const fuse_ctx* caller = fuse_req_ctx(request);
  OpenRequest open;
  open.request = request;
  open.name = name;
  open.flags = flags;
  open.mode = mode;
  open.uid = caller->uid;
  open.gid = caller->gid;
  if (local) return create_local(open);
  submit(open);
}

void Operations::finish_open(const OpenRequest& open, const Status& admitted) {
  if (!admitted) {
    FileKind kind = FileName::parse(open.name).kind;
    fuse_reply_err(open.request, open_errno_of(admitted.error(), kind));
    return;
  }
  const uint64_t handle = handle_of(fuse_req_ctx(open.request)->pid);
  if (open.node != 0) {
    OpenReply reply = {};
    reply.fh = is_own(open.request) ? kOwnHandle : handle;
    int error = open_node(open, &reply);
    if (error) {
      refuse_admitted(open, error);
    } else if (!send_reply(open.request, reply)) {
      parts_.nodes.doubt_pages(open.node);
      close_one(open.node, open.flags, reply.fh);
    }
    return;
  }
  CreateReply reply = {};
  reply.open.fh = handle;
  uint64_t id = 0;
  int error = create_node(open, &reply, &id);
  if (error) {
    refuse_admitted(open, error);
  } else if (!send_reply(open.request, reply)) {
    close_one(id, open.flags, handle);
    forget(id, 1);
  }
}

void Operations::refuse_admitted(const OpenRequest& open, int error) {
  if (!is_own(open.request)) parts_.hooks.not_opened(opening_of(open));
  fuse_reply_err(open.request, error);
}

int Operations::open_node(const OpenRequest& open, OpenReply* reply) {
  std::optional<NodeView> view = parts_.nodes.find(open.node);
  if (!view) return ESTALE;
  NameState& name = *view->node.name;
  MutexLock lock(name.mutex);
  // Again: it may have been unlinked or opened until now.
  view = parts_.nodes.find(open.node);
  // Or renamed: then it was decided on under another name.
  if (!view || view->node.name.get() != &name) return ESTALE;
  // The kernel may not know yet that this one of a deleted database has gone (remove_left_over).
  if (view->unlinked && name.file.kind != FileKind::kDatabase) return ESTALE;
  // Nor that a replica has replaced a file which is still open. Locks on the old one would keep nobody from the new.
  if (view->file && parts_.hooks.made_behind_mount(name.file) && has_no_name(*view->file)) return ESTALE;
  return open_locked(name, *view, open.flags, reply);
}

int Operations::create_node(const OpenRequest& open, CreateReply* reply, uint64_t* id) {
  std::shared_ptr<NameState> name = parts_.nodes.name(open.name);
  MutexLock lock(name->mutex);
  const FileKind kind = name->file.kind;
  if (kind == FileKind::kDatabase) remove_left_over(open.name);
  struct stat info;
  Descriptor fd;
  int error = make_file(open, &fd, &info);
  if (error) return error;
  NodeView view = parts_.nodes.look_up(name, info);
  *id = view.node.id;
  const bool passes = (kind == FileKind::kDatabase && opens_as_sqlite(open.flags)) ||
                      (kind == FileKind::kJournal && parts_.hooks.may_pass_through(name->file));
  const IoMode mode = passes ? IoMode::kPassthrough : mode_for(kind, fd.get());
  error = keep_backing(*name, std::move(fd), mode, &view.file);
  if (!error) error = open_locked(*name, view, open.flags, &reply->open);
  if (error) {
    // Else a refused journal would be left beside its database. ESTALE: the name is another file's by now.
    if (error != ESTALE) unlinkat(parts_.directory, open.name.c_str(), 0);
    forget(*id, 1);
    return error;
  }
  fill_entry_reply(info, view.node, &reply->entry);
  reply->entry.entry_valid = parts_.hooks.is_visible(name->file) ? static_cast<uint64_t>(kCacheSeconds) : 0;
  const auto valid_ms = static_cast<uint64_t>(attribute_timeout_s(view.node) * 1000);
  reply->entry.attr_valid = valid_ms / 1000;
  reply->entry.attr_valid_nsec = static_cast<uint32_t>(valid_ms % 1000 * 1'000'000);
  return 0;
}

// The creator's, whatever this process runs as and whatever its umask is.
int Operations::make_file(const OpenRequest& open, Descriptor* made, struct stat* info) {
  Owner owner{open.uid, open.gid};
  if (const int error = give_owner(open.name, &owner)) return error;
  *made =
      Descriptor(openat(parts_.directory, open.name.c_str(), O_CREAT | O_EXCL | O_RDWR | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!made->valid()) return errno == EEXIST && !(open.flags & O_EXCL) ? ESTALE : errno;
  const int fd = made->get();
  if (fchown(fd, owner.uid, owner.gid) == 0 && fchmod(fd, open.mode & 07777) == 0 && fstat(fd, info) == 0) return 0;
  const int error = errno;
  unlinkat(parts_.directory, open.name.c_str(), 0);
  return error;
}

int Operations::open_locked(NameState& name, NodeView view, int flags, OpenReply* reply) {
  if (!view.file) {
    if (view.unlinked) return ESTALE;
    int error = open_backing(view, opens_as_sqlite(flags) && reply->fh != kOwnHandle, &view.file);
    if (error) return error;
  }
  std::optional<bool> keep_cache = parts_.nodes.add_open(view.node.id, view.file);
  if (!keep_cache) return ESTALE;
  if (!view.is_deleted_database()) {
    ++name.open_files;
    if (name.file.kind == FileKind::kShm && reply->fh != kOwnHandle) name.openers.insert(opener_of(reply->fh));
    parts_.hooks.opened(name.file, {.write = writes(flags),
                                    .write_only = only_writes(flags),
                                    .as_sqlite = opens_as_sqlite(flags),
                                    .passed_through = view.file->mode() == IoMode::kPassthrough,
                                    .by_node = reply->fh == kOwnHandle});
  } else if (only_writes(flags) && reply->fh != kOwnHandle) {
    parts_.hooks.not_opened({.file = name.file, .write = true, .write_only = true});
  }
  if (!*keep_cache && reply->fh == kOwnHandle) {
    // It only takes locks. To drop the pages the kernel would wait for one that a WRITE has locked, which may be
    // waiting for these locks.
    parts_.nodes.doubt_pages(view.node.id);
    keep_cache = true;
  }
  fill_open_reply(*view.file, *keep_cache, reply);
  // A copy: its writer is told at the close whether it has come about. Never a file of the node itself, whose end would
  // wait for the answer.
  if (name.file.kind == FileKind::kDatabase && only_writes(flags) && reply->fh != kOwnHandle) {
    reply->open_flags &= ~static_cast<uint32_t>(FOPEN_NOFLUSH);
  }
  const bool is_guarded = name.file.kind == FileKind::kWal && writes(flags) && parts_.hooks.guards_wal(name.file);
  if (is_guarded || writes_past_sqlite(*view.file, name.file, flags)) reply->open_flags |= FOPEN_DIRECT_IO;
  return 0;
}

int Operations::open_backing(const NodeView& view, bool by_sqlite, std::shared_ptr<const BackingFile>* file) {
  const NameState& name = *view.node.name;
  // Read-write whatever the application wants: others will open it through the same descriptor and
  // id.
  Descriptor fd(openat(parts_.directory, name.text.c_str(), O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  struct stat info;
  if (!fd.valid() || fstat(fd.get(), &info) != 0) return errno == ENOENT ? ESTALE : errno;
  if (FileIdentity::of(info) != view.node.identity) return ESTALE;
  // Made by touch or mkstemp: as new as one that SQLite makes.
  const bool is_new = by_sqlite && name.file.kind == FileKind::kDatabase && info.st_size == 0;
  const IoMode mode = is_new ? IoMode::kPassthrough : mode_for(name.file.kind, fd.get());
  return keep_backing(name, std::move(fd), mode, file);
}

int Operations::keep_backing(const NameState& name, Descriptor fd, IoMode mode,
                             std::shared_ptr<const BackingFile>* file) {
  // The database of a journal has been admitted, and goes on.
  const FileKind kind = name.file.kind;
  const bool is_journal = kind == FileKind::kJournal || kind == FileKind::kSuperJournal;
  if (!may_keep_descriptor(fd.get(), is_journal ? DescriptorUse::kNode : DescriptorUse::kApplications)) return EMFILE;
  int id = 0;
  if (mode == IoMode::kPassthrough) {
    id = device_->register_backing(fd.get());
    if (id < 0) {
      parts_.log.error("a file cannot be passed through").kv("file", name.text).kv("reason", errno_text(-id));
      return EIO;
    }
  }
  *file = std::make_shared<const BackingFile>(std::move(fd), mode, *device_, id);
  return 0;
}

// Only what was opened without FOPEN_NOFLUSH asks.
void Operations::flush(Request request, uint64_t id) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || view->node.is_local || view->is_deleted_database()) {
    fuse_reply_err(request, 0);
    return;
  }
  const FileName file = view->node.name->file;
  const uint32_t pid = static_cast<uint32_t>(fuse_req_ctx(request)->pid);
  const Status begun = parts_.jobs.run(file.database, [=, this] {
    const Status closed = parts_.hooks.before_close(file, pid);
    fuse_reply_err(request, closed.ok() ? 0 : errno_of(closed.error()));
  });
  if (!begun.ok()) fuse_reply_err(request, 0);
}

// Nobody waits for the answer. To close the file may wait for an open of its name, and that for a capture.
void Operations::release(Request request, uint64_t id, int flags, uint64_t handle) {
  fuse_reply_err(request, 0);
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view) return;
  const Status begun = parts_.jobs.run(view->node.name->file.database, [=, this] { close_one(id, flags, handle); });
  if (!begun.ok()) close_one(id, flags, handle);
}

void Operations::close_one(uint64_t id, int flags, uint64_t handle) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || view->node.is_virtual) return;
  if (view->node.is_local) return close_local(*view, flags);
  NameState& name = *view->node.name;
  MutexLock lock(name.mutex);
  view = parts_.nodes.find(id);  // it may have been unlinked until now
  if (!view) return;
  view->file = nullptr;  // so that it is closed before the hooks hear of it
  if (!parts_.nodes.remove_open(id) || view->is_deleted_database()) return;
  if (handle != kOwnHandle) name.openers.extract(opener_of(handle));
  if (name.file.kind == FileKind::kDatabase && parts_.hooks.is_being_copied(name.file)) ++name.remakes;
  if (--name.open_files != 0) {
    if (handle != kOwnHandle) {
      parts_.hooks.one_closed(name.file, {.write = writes(flags),
                                          .write_only = only_writes(flags),
                                          .as_sqlite = opens_as_sqlite(flags)});
    }
    return;
  }
  parts_.hooks.closed(name.file);
  name.closed.notify_all();
}

void Operations::read_virtual(Request request, const std::string& name, size_t size, off_t offset) {
  Result<std::optional<std::string>> content = parts_.hooks.virtual_file(name);
  if (!content) {
    fuse_reply_err(request, errno_of(content.error()));
    return;
  }
  std::string text = content.value().value_or("");
  if (name == CommitOutcomes::kFile && offset == 0) text = outcomes_.take(fuse_req_ctx(request)->pid);
  size_t from = std::min(static_cast<size_t>(offset), text.size());
  fuse_reply_buf(request, text.data() + from, std::min(size, text.size() - from));
}

void Operations::read(Request request, uint64_t id, size_t size, off_t offset) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (view && view->node.is_virtual) {
    const std::string& name = view->node.name->text;
    const Status begun = parts_.jobs.run(name, [=, this] { read_virtual(request, name, size, offset); });
    if (!begun.ok()) fuse_reply_err(request, errno_of(begun.error()));
    return;
  }
  if (!view || !view->file) {
    fuse_reply_err(request, EBADF);
    return;
  }
  auto buffer = std::make_unique_for_overwrite<char[]>(size);
  ssize_t n = pread(view->file->fd(), buffer.get(), size, offset);
  if (n < 0) {
    fuse_reply_err(request, errno);
  } else {
    fuse_reply_buf(request, buffer.get(), static_cast<size_t>(n));
  }
}

void Operations::write(Request request, uint64_t id, ByteView data, off_t offset, const fuse_file_info& info) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || !view->file) {
    fuse_reply_err(request, EBADF);
    return;
  }
  if (view->node.is_local) {
    if (int error = before_local_write(request, *view, data, offset, info.flags)) {
      fuse_reply_err(request, error);
      return;
    }
    view = parts_.nodes.find(id);
  }
  if (view->node.was_local && info.fh == kLocalHandle && only_writes(info.flags)) {
    // Another program has opened the file before it was a database, and SQLite's journal would cover for it.
    fuse_reply_err(request, EROFS);
    return;
  }
  const FileName& file = view->node.name->file;
  // A journal that is unlinked is nobody's any more, and the name's next one tells of the database.
  const bool is_void =
      view->node.is_local || view->is_deleted_database() || (view->unlinked && file.kind == FileKind::kJournal);
  Status allowed;
  if (!is_void && file.kind == FileKind::kDatabase) {
    const uint32_t pid = static_cast<uint32_t>(fuse_req_ctx(request)->pid);
    allowed = parts_.hooks.may_write(file, {.pid = pid, .write_only = only_writes(info.flags)});
  }
  if (!is_void && allowed.ok()) allowed = parts_.hooks.before_write(file, static_cast<uint64_t>(offset), data);
  if (!allowed) {
    outcomes_.failed(fuse_req_ctx(request)->pid, file, allowed.error());
    fuse_reply_err(request, errno_of(allowed.error()));
    return;
  }
  size_t done = 0;
  while (done < data.size()) {
    ssize_t n = pwrite(view->file->fd(), data.data() + done, data.size() - done, offset + static_cast<off_t>(done));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0 && done == 0) {
      fuse_reply_err(request, errno);
      return;
    }
    // A short count tells the application that the rest did not fit.
    if (n <= 0) break;
    done += static_cast<size_t>(n);
  }
  if (file.kind == FileKind::kWal && !is_void) return wal_written(request, *view, data, offset, done);
  fuse_reply_write(request, done);
}

// A write in part fails: SQLite would send the rest in a piece that is no frame's page.
void Operations::wal_written(Request request, const NodeView& view, ByteView data, off_t offset, size_t written) {
  NameState& name = *view.node.name;
  const std::optional<uint64_t> frame = name.commit_frames.written(static_cast<uint64_t>(offset), data);
  const auto answer = [this, request, frame, written, file = view.file, state = view.node.name](const Status& passed) {
    const ByteView spoiled(kSpoiledFrameHeader);
    const pid_t thread = fuse_req_ctx(request)->pid;
    if (!passed.ok()) outcomes_.failed(thread, state->file, passed.error());
    if (passed.ok() && frame) outcomes_.passed(thread);
    if (!passed.ok() && frame && pwrite(file->fd(), spoiled.data(), spoiled.size(), static_cast<off_t>(*frame)) < 0) {
      parts_.log.error("a refused commit stays in the WAL").kv("reason", errno_text(errno));
      outcomes_.failed(thread, state->file, Error(ErrorCode::kOutcomeUnknown, ""));
    }
    passed.ok() ? fuse_reply_write(request, written) : fuse_reply_err(request, errno_of(passed.error()));
  };
  if (written != data.size()) return answer(Error(ErrorCode::kNoSpace, "the WAL cannot grow"));
  if (!frame) return answer({});
  parts_.hooks.commit_frame_written(name.file, *frame, answer);
}

void Operations::fsync(Request request, uint64_t id, bool data_only) {
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view || !view->file) {
    fuse_reply_err(request, EBADF);
    return;
  }
  const FileName& file = view->node.name->file;
  const bool is_void = view->node.is_local || view->is_deleted_database();
  Status allowed = is_void ? Status() : parts_.hooks.before_sync(file);
  if (!allowed) {
    fuse_reply_err(request, errno_of(allowed.error()));
    return;
  }
  int fd = view->file->fd();
  int error = (data_only ? fdatasync(fd) : ::fsync(fd)) == 0 ? 0 : errno;
  Status synced;
  if (error) synced = errno_error(error, "syncing " + view->node.name->text);
  if (!is_void) parts_.hooks.after_sync(file, synced);
  fuse_reply_err(request, error);
}

}  // namespace litefs

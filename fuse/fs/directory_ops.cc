#include "fuse/fs/directory_ops.h"

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <set>

#include "env/beneath.h"
#include "fuse/kernel/errno_table.h"

namespace litefs {

namespace {

// Listings carry no attributes and, for names never looked up, no inode number.
constexpr ino_t kUnknownInode = 0xffffffff;

}  // namespace

int DirectoryOps::list(const std::string& directory, Listing* listing) {
  listing->directory = directory.empty() ? "" : directory + "/";
  listing->names = {{".", S_IFDIR}, {"..", S_IFDIR}};
  Descriptor fd(open_beneath(parts_.directory, directory.empty() ? "." : directory, O_RDONLY | O_DIRECTORY));
  // It may be among the ordinary files alone, or not there.
  if (!fd.valid() && (errno != ENOENT || !parts_.local)) return errno == ENOENT ? ESTALE : errno;
  const bool has_databases = fd.valid();
  if (has_databases) {
    std::unique_ptr<DIR, DirectoryCloser> stream(fdopendir(fd.get()));
    if (!stream) return errno;
    fd.release();
    errno = 0;
    // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream
    for (const dirent* entry; (entry = ::readdir(stream.get())); errno = 0) {
      std::string name = entry->d_name;
      if (name == "." || name == "..") continue;
      struct stat info;
      bool known = entry->d_type != DT_UNKNOWN;
      if (!known && tree_.stat_name(listing->directory + name, &info) != 0) continue;
      bool is_directory = known ? entry->d_type == DT_DIR : S_ISDIR(info.st_mode);
      if (known && !is_directory && entry->d_type != DT_REG) continue;
      if (tree_.classify(listing->directory + name) != NameClass::kPlain) continue;
      listing->names.emplace_back(std::move(name), is_directory ? S_IFDIR : S_IFREG);
    }
    if (errno != 0) return errno;
  }
  if (parts_.local) {
    std::set<std::string> known;  // directories may be in both trees
    for (const auto& [name, type] : listing->names) known.insert(name);
    std::vector<std::pair<std::string, mode_t>> local;
    const int error = parts_.local->list(directory, &local);
    if (error && (error != ESTALE || !has_databases)) return error;
    for (auto& [name, type] : local) {
      if (!known.contains(name)) listing->names.emplace_back(std::move(name), type);
    }
  }
  if (directory.empty()) {
    for (std::string& name : parts_.hooks.virtual_files().virtual_names()) {
      listing->names.emplace_back(std::move(name), S_IFREG);
    }
  }
  return 0;
}

// SQLite opens the directory for each journal, only to sync it: names are listed when they are read.
void DirectoryOps::opendir(fuse_req* request, uint64_t id, fuse_file_info* info) {
  std::string directory;
  const int error = tree_.path_of_directory(id, &directory);
  if (error) {
    fuse_reply_err(request, error);
    return;
  }
  {
    MutexLock lock(mutex_);
    if (listings_.size() < kListingsMax) {
      info->fh = next_listing_++;
      listings_.emplace(info->fh, nullptr);
    }
  }
  if (info->fh == 0) {
    fuse_reply_err(request, EMFILE);
  } else if (uint64_t listing = info->fh; fuse_reply_open(request, info) != 0) {
    MutexLock lock(mutex_);
    listings_.erase(listing);
  }
}

// A listing stays as it is until the directory is rewound: offsets into it stay right while names come and go, as
// `rm *` needs it.
int DirectoryOps::listing_at(uint64_t id, off_t offset, uint64_t listing, std::shared_ptr<const Listing>* names) {
  {
    MutexLock lock(mutex_);
    auto it = listings_.find(listing);
    if (it == listings_.end()) return EBADF;
    *names = it->second;
  }
  if (*names && offset != 0) return 0;
  std::string directory;
  auto now = std::make_shared<Listing>();
  int error = tree_.path_of_directory(id, &directory);
  if (!error) error = list(directory, now.get());
  if (error) return error;
  *names = std::move(now);
  MutexLock lock(mutex_);
  if (auto it = listings_.find(listing); it != listings_.end()) it->second = *names;
  return 0;
}

void DirectoryOps::readdir(fuse_req* request, uint64_t id, size_t size, off_t offset, uint64_t listing) {
  std::shared_ptr<const Listing> names;
  if (const int error = listing_at(id, offset, listing, &names)) {
    fuse_reply_err(request, error);
    return;
  }
  std::vector<char> buffer(size);
  size_t used = 0;
  for (size_t i = static_cast<size_t>(offset); i < names->names.size(); ++i) {
    const auto& [name, type] = names->names[i];
    struct stat info = {};
    info.st_mode = type;
    const uint64_t known = i < 2 ? 0 : parts_.nodes.id_of(names->directory + name);
    info.st_ino = known ? known : kUnknownInode;
    size_t needed =
        fuse_add_direntry(request, buffer.data() + used, size - used, name.c_str(), &info, static_cast<off_t>(i + 1));
    if (needed > size - used) break;
    used += needed;
  }
  fuse_reply_buf(request, buffer.data(), used);
}

void DirectoryOps::releasedir(fuse_req* request, uint64_t listing) {
  {
    MutexLock lock(mutex_);
    listings_.erase(listing);
  }
  fuse_reply_err(request, 0);
}

// SQLite syncs the directory after it has made or removed a journal: its transaction is durable
// only then.
void DirectoryOps::fsyncdir(fuse_req* request, uint64_t id) {
  std::string path;
  int error = tree_.path_of_directory(id, &path);
  if (!error && parts_.local) {
    error = parts_.local->sync_directory(path);
  } else if (!error) {
    Descriptor fd(open_beneath(parts_.directory, path.empty() ? "." : path, O_RDONLY | O_DIRECTORY));
    if (!fd.valid() || ::fsync(fd.get()) != 0) error = errno;
  }
  fuse_reply_err(request, error);
}

// The maker's, whatever this process runs as and whatever its umask is.
int DirectoryOps::make_directory(fuse_req* request, const std::string& path, mode_t mode, struct stat* info) {
  switch (tree_.classify(path)) {
    case NameClass::kVirtual: return EEXIST;
    case NameClass::kHidden: return EBUSY;
    case NameClass::kPlain: break;
  }
  if (tree_.stat_name(path, info) == 0) return EEXIST;
  Status allowed = parts_.hooks.names().before_mkdir(path);
  if (!allowed) return errno_of(allowed.error());
  if (mkdir_beneath(parts_.directory, path, 0700) != 0) return errno;
  const fuse_ctx* caller = fuse_req_ctx(request);
  MountTree::Owner owner{caller->uid, caller->gid};
  int error = tree_.give_owner(path, &owner);
  Descriptor fd(open_beneath(parts_.directory, path, O_RDONLY | O_DIRECTORY));
  bool ok = !error && fd.valid() && fstat(fd.get(), info) == 0;
  // In a set-group-id directory the new one has that bit already.
  const mode_t inherited = ok ? info->st_mode & S_ISGID : 0;
  ok = ok && fchown(fd.get(), owner.uid, owner.gid) == 0 && fchmod(fd.get(), (mode & 07777) | inherited) == 0 &&
       fstat(fd.get(), info) == 0;
  if (ok) return 0;
  if (!error) error = errno;
  unlink_beneath(parts_.directory, path, AT_REMOVEDIR);
  return error;
}

void DirectoryOps::mkdir(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode) {
  std::string path;
  struct stat info;
  int error = tree_.path_of(parent, entry, &path);
  if (!error) {
    std::shared_ptr<NameState> state = parts_.nodes.name(path);
    MutexLock lock(state->mutex);
    error = make_directory(request, path, mode, &info);
    if (!error) {
      NodeView view = parts_.nodes.look_up(state, info);
      info.st_ino = view.node.id;
      return inodes_.reply_entry(request, view, info, kCacheSeconds);
    }
  }
  fuse_reply_err(request, error);
}

void DirectoryOps::rmdir(fuse_req* request, uint64_t parent, const std::string& entry) {
  std::string path;
  int error = tree_.path_of(parent, entry, &path);
  if (!error && tree_.classify(path) != NameClass::kPlain) error = ENOENT;
  if (!error && !parts_.local) {
    Status allowed = parts_.hooks.names().before_rmdir(path);
    if (!allowed) error = errno_of(allowed.error());
  }
  if (!error) {
    std::shared_ptr<NameState> state = parts_.nodes.name(path);
    MutexLock lock(state->mutex);
    if (parts_.local) {
      error = parts_.local->remove_directory(path);
    } else if (unlink_beneath(parts_.directory, path, AT_REMOVEDIR) != 0) {
      error = errno;
    }
    if (!error) parts_.nodes.unlink(*state);
  }
  fuse_reply_err(request, error);
}

}  // namespace litefs

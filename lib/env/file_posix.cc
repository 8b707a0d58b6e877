#include <dirent.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>

#include "base/metrics.h"
#include "base/mutex.h"
#include "base/planted_bug.h"
#include "env/beneath.h"
#include "env/file.h"
#include "env/lock_kinds.h"
#include "env/owned_descriptor.h"
#include "env/process.h"

namespace litefs {

std::string errno_text(int error) {
  char buffer[128];
  return strerror_r(error, buffer, sizeof buffer);
}

Error errno_error(int error, const std::string& what) {
  ErrorCode code = ErrorCode::kIo;
  switch (error) {
    case ENOENT:
    // A directory of the path is gone, and its name is a file's by now.
    case ENOTDIR: code = ErrorCode::kNotFound; break;
    case EEXIST: code = ErrorCode::kExists; break;
    case ENOSPC:
    case EDQUOT: code = ErrorCode::kNoSpace; break;
    case EROFS:
    case EACCES:
    case EPERM: code = ErrorCode::kReadOnly; break;
    case EMFILE:
    case ENFILE:
    case EBUSY: code = ErrorCode::kBusy; break;
    default: break;
  }
  const char* hint = error == EMFILE ? " in this process (its limit is the hard one of 'ulimit -Hn': raise that)" : "";
  return Error(code, what + ": " + errno_text(error) + hint, {}, error);
}

std::string directory_of(const std::string& path) {
  size_t slash = path.rfind('/');
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : path.substr(0, slash);
}

namespace {

template <class F>
auto retry_on_signal(F call) {
  decltype(call()) rc;
  do rc = call();
  while (rc < 0 && errno == EINTR);
  return rc;
}

FileInfo to_info(const struct stat& st) {
  FileInfo info;
  info.size_bytes = static_cast<uint64_t>(st.st_size);
  info.may_have_holes = st.st_blocks * 512 < st.st_size;
  info.inode = st.st_ino;
  info.device = st.st_dev;
  info.mtime_ns = st.st_mtim.tv_sec * 1000000000LL + st.st_mtim.tv_nsec;
  info.ctime_ns = st.st_ctim.tv_sec * 1000000000LL + st.st_ctim.tv_nsec;
  info.mode = st.st_mode;
  info.uid = st.st_uid;
  info.gid = st.st_gid;
  info.links = static_cast<uint32_t>(st.st_nlink);
  return info;
}

class PosixMapping final : public Mapping {
 public:
  PosixMapping(void* data, size_t size, std::string path, Histogram* syncs, std::shared_ptr<TwinLock> twin)
      : data_(data),
        size_(size),
        path_(std::move(path)),
        generation_(fork_generation()),
        syncs_(syncs),
        twin_(std::move(twin)) {}
  PosixMapping(const PosixMapping&) = delete;
  PosixMapping& operator=(const PosixMapping&) = delete;
  ~PosixMapping() override {
    // A forked process does not have it, and may have another one there.
    if (generation_ == fork_generation()) munmap(data_, size_);
  }

  uint8_t* data() override { return static_cast<uint8_t*>(data_); }
  size_t size() const override { return size_; }
  Status sync() override {
    const Timed timed(syncs_);
    if (msync(data_, size_, MS_SYNC) != 0) return errno_error(errno, "sync mapping of " + path_);
    return {};
  }

 private:
  void* data_;
  size_t size_;
  std::string path_;
  const uint32_t generation_;
  Histogram* const syncs_;
  const std::shared_ptr<TwinLock> twin_;  // a mapping keeps its file's locks, so it keeps their twin too
};

class PosixFile final : public File {
 public:
  PosixFile(OwnedDescriptor fd, std::string path, Histogram* syncs)
      : fd_(std::move(fd)), path_(std::move(path)), syncs_(syncs) {}
  PosixFile(const PosixFile&) = delete;
  PosixFile& operator=(const PosixFile&) = delete;

  Result<size_t> read_at(uint64_t offset_bytes, MutableByteView out) override {
    size_t done = 0;
    while (done < out.size()) {
      ssize_t n = retry_on_signal([&] {
        return pread(fd_.get(), out.data() + done, out.size() - done, static_cast<off_t>(offset_bytes + done));
      });
      if (n < 0) return errno_error(errno, "read " + path_);
      if (n == 0) break;
      done += static_cast<size_t>(n);
    }
    return done;
  }

  Status write_at(uint64_t offset_bytes, ByteView data) override {
    size_t done = 0;
    while (done < data.size()) {
      ssize_t n = retry_on_signal([&] {
        return pwrite(fd_.get(), data.data() + done, data.size() - done, static_cast<off_t>(offset_bytes + done));
      });
      if (n < 0 && PLANTED("ignored-write-error")) break;
      if (n < 0) return errno_error(errno, "write " + path_);
      done += static_cast<size_t>(n);
    }
    return {};
  }

  Status truncate(uint64_t size_bytes) override {
    if (retry_on_signal([&] { return ftruncate(fd_.get(), static_cast<off_t>(size_bytes)); }) != 0) {
      return errno_error(errno, "truncate " + path_);
    }
    return {};
  }

  Status allocate(uint64_t offset_bytes, uint64_t size_bytes) override {
    const uint64_t size_before = TRY(info()).size_bytes;
    Status allocated;
    if (retry_on_signal([&] {
          return fallocate(fd_.get(), 0, static_cast<off_t>(offset_bytes), static_cast<off_t>(size_bytes));
        }) != 0) {
      const bool cannot = errno == EOPNOTSUPP || errno == ENOSYS;
      allocated = cannot ? rewrite(offset_bytes, size_bytes) : Status(errno_error(errno, "make room in " + path_));
    }
    // A file system that ran out in the middle has let the file grow up to there.
    if (!allocated.ok() && TRY(info()).size_bytes > size_before) TRY(truncate(size_before));
    return allocated;
  }

  Status clone_from(File& source) override {
    if (retry_on_signal([&] { return ioctl(fd_.get(), FICLONE, source.fd()); }) == 0) return {};
    Error error = errno_error(errno, "clone " + source.path() + " to " + path_);
    bool cannot = errno == EOPNOTSUPP || errno == ENOTTY || errno == EXDEV || errno == EINVAL || errno == ENOSYS;
    return cannot ? Error(ErrorCode::kUnsupported, error.message()) : error;
  }

  Status sync() override {
    const Timed timed(syncs_);
    if (retry_on_signal([&] { return fdatasync(fd_.get()); }) != 0) return errno_error(errno, "sync " + path_);
    return {};
  }

  Result<FileInfo> info() override {
    struct stat st;
    if (fstat(fd_.get(), &st) != 0) return errno_error(errno, "stat " + path_);
    return to_info(st);
  }

  Result<std::unique_ptr<Mapping>> map(uint64_t offset_bytes, size_t size, bool writable) override {
    void* p = mmap(nullptr, size, writable ? PROT_READ | PROT_WRITE : PROT_READ, MAP_SHARED, fd_.get(),
                   static_cast<off_t>(offset_bytes));
    if (p == MAP_FAILED) return errno_error(errno, "map " + path_);
    // A mapping keeps the file open, with its locks: a forked process must not have one (owned_descriptor.h).
    if (madvise(p, size, MADV_DONTFORK) != 0) {
      const int error = errno;
      munmap(p, size);
      return errno_error(error, "keep a mapping of " + path_ + " from forked processes");
    }
    return std::unique_ptr<Mapping>(new PosixMapping(p, size, path_, syncs_, twin_));
  }

  Status try_lock(uint64_t start, uint64_t length, LockKind kind) override {
    if (!twin_ || !TwinLock::is_needed_for(start, length)) return set_lock(start, length, kind);
    // The twin would be in the way of an exclusive lock.
    const bool was_shared = twin_->is_held();
    if (kind != LockKind::kShared) twin_->release();
    Status set = set_lock(start, length, kind);
    if (set.ok() ? kind == LockKind::kShared : was_shared) TRY(twin_->take(*this));
    return set;
  }

  Status check_no_writers() override {
    if (fcntl(fd_.get(), F_SETLEASE, F_RDLCK) == 0) {
      fcntl(fd_.get(), F_SETLEASE, F_UNLCK);
      return {};
    }
    if (errno == EAGAIN || errno == EBUSY) {
      return Error(ErrorCode::kBusy, "another process has " + path_ + " open for writing");
    }
    return Error(ErrorCode::kUnsupported, "lease on " + path_ + ": " + errno_text(errno));
  }

  int fd() const override { return fd_.get(); }
  const std::string& path() const override { return path_; }

 private:
  Status set_lock(uint64_t start, uint64_t length, LockKind kind) {
    struct flock lock = lock_request(start, length, kind);
    if (retry_on_signal([&] { return fcntl(fd_.get(), F_OFD_SETLK, &lock); }) == 0) return {};
    if (errno == EAGAIN || errno == EACCES) return Error(ErrorCode::kBusy, path_ + " is locked");
    return errno_error(errno, "lock " + path_);
  }

  // What fallocate() does, where a file system has none.
  Status rewrite(uint64_t offset_bytes, uint64_t size_bytes) {
    constexpr size_t kPieceBytes = 1 << 16;
    Bytes piece(kPieceBytes);
    for (uint64_t done = 0; done < size_bytes;) {
      MutableByteView bytes =
          MutableByteView(piece).first(static_cast<size_t>(std::min<uint64_t>(kPieceBytes, size_bytes - done)));
      const size_t there = TRY(read_at(offset_bytes + done, bytes));
      std::memset(bytes.data() + there, 0, bytes.size() - there);
      TRY(write_at(offset_bytes + done, bytes));
      done += bytes.size();
    }
    return {};
  }

  OwnedDescriptor fd_;
  std::string path_;
  Histogram* const syncs_;
  const std::shared_ptr<TwinLock> twin_ = are_lock_tests_partial() ? std::make_shared<TwinLock>() : nullptr;
};

// For a call below a shared directory that has failed.
Error shared_error(int error, const std::string& what) {
  if (error != ELOOP) return errno_error(error, what);
  return {ErrorCode::kBusy, what + ": it is a symbolic link, or lies behind one, which the node does not follow"};
}

// By a descriptor of O_PATH: closing any other kind would drop the process's POSIX locks on the file.
Status set_shared_owner(const Beneath& place, const std::string& path, const Permissions& given) {
  const std::string what = "change the owner of " + path;
  const Descriptor file(place.ok() ? openat(place.directory(), place.name(), O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1);
  struct stat info;
  if (!file.valid() || fstat(file.get(), &info) != 0) return shared_error(errno, what);
  if (S_ISLNK(info.st_mode)) return shared_error(ELOOP, what);
  const bool is_directory = S_ISDIR(info.st_mode);
  const bool is_file = S_ISREG(info.st_mode) || S_ISSOCK(info.st_mode);
  if (!is_directory && (!is_file || (info.st_nlink > 1 && runs_as_root()))) {
    return Error(ErrorCode::kBusy, what + ": it has several names, or is no regular file");
  }
  if (fchownat(file.get(), "", given.uid, given.gid, AT_EMPTY_PATH) != 0) return errno_error(errno, what);
  const mode_t mode = given.mode & (is_directory ? S_ISVTX | 0777 : 0777);
  if (chmod(("/proc/thread-self/fd/" + std::to_string(file.get())).c_str(), mode) == 0) return {};
  // Without /proc only the name is left.
  if (errno == ENOENT && fchmodat(place.directory(), place.name(), mode, 0) == 0) return {};
  return errno_error(errno, "change the mode of " + path);
}

class PosixFileSystem final : public FileSystem {
 public:
  PosixFileSystem(Histogram* syncs, const SharedDirectory* shared) : syncs_(syncs), shared_(shared) {}

  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
    int flags = O_CLOEXEC | (mode == OpenMode::kReadOnly ? O_RDONLY : O_RDWR);
    if (mode == OpenMode::kCreate) flags |= O_CREAT;
    if (mode == OpenMode::kCreateNew) flags |= O_CREAT | O_EXCL;
    OwnedDescriptor fd = TRY(is_shared(path) || is_guarded(path) ? open_shared(path, flags) : open_own(path, flags));
    // Reading a WAL that is being written would change its access time again and again, and the writer's syncs may then
    // have to write the inode. Only a file's owner may turn that off.
    if (mode == OpenMode::kReadOnly) static_cast<void>(fcntl(fd.get(), F_SETFL, O_NOATIME));
    if (!may_keep_descriptor(fd.get(), DescriptorUse::kNode)) return errno_error(EMFILE, "open " + path);
    return std::unique_ptr<File>(new PosixFile(std::move(fd), path, syncs_));
  }

  Result<FileInfo> info(const std::string& path) override {
    if (is_hidden(path)) return errno_error(ENOENT, "stat " + path);
    const auto look = [&]() -> Result<FileInfo> {
      struct stat st;
      if (lstat(path.c_str(), &st) != 0) return errno_error(errno, "stat " + path);
      return to_info(st);
    };
    if (!has_lent_rights_) {
      Result<FileInfo> found = look();
      if (!has_lent_rights_) return found;
    }
    MutexLock lock(mode_mutex_);
    return look();
  }

  Status remove(const std::string& path) override {
    if (is_hidden(path)) return errno_error(ENOENT, "remove " + path);
    const Beneath place = place_of(path);
    const bool is_removed =
        place.ok() && (unlinkat(place.directory(), place.name(), 0) == 0 ||
                       (errno == EISDIR && unlinkat(place.directory(), place.name(), AT_REMOVEDIR) == 0));
    return is_removed ? Status() : shared_error(errno, "remove " + path);
  }

  Status rename(const std::string& from, const std::string& to) override {
    if (is_hidden(from) || is_hidden(to)) return errno_error(ENOENT, "rename " + from + " to " + to);
    const Beneath source = place_of(from);
    if (!source.ok()) return shared_error(errno, "rename " + from);
    const Beneath target = place_of(to);
    if (target.ok() && renameat(source.directory(), source.name(), target.directory(), target.name()) == 0) return {};
    if (errno == EXDEV)
      return Error(ErrorCode::kUnsupported, "rename " + from + " to " + to + ": " + errno_text(EXDEV));
    return shared_error(errno, "rename " + from + " to " + to);
  }

  Status set_owner(const std::string& path, uint32_t uid, uint32_t gid, uint32_t mode) override {
    if (is_hidden(path)) return errno_error(ENOENT, "change the owner of " + path);
    MutexLock lock(mode_mutex_);
    if (is_shared(path) || is_guarded(path)) return set_shared_owner(place_of(path), path, {uid, gid, mode});
    if (chown(path.c_str(), uid, gid) != 0) return errno_error(errno, "change the owner of " + path);
    if (chmod(path.c_str(), mode & 0777) != 0) return errno_error(errno, "change the mode of " + path);
    return {};
  }

  Status make_directories(const std::string& path) override {
    struct stat there;
    if (stat(path.c_str(), &there) == 0 && S_ISDIR(there.st_mode)) return {};
    for (size_t end = 1; end <= path.size(); ++end) {
      if (end != path.size() && path[end] != '/') continue;
      std::string part = path.substr(0, end);
      const Beneath place = place_of(part);
      if (!place.ok() || (mkdirat(place.directory(), place.name(), 0755) != 0 && errno != EEXIST)) {
        return shared_error(errno, "create directory " + part);
      }
    }
    struct stat st;
    if (stat(path.c_str(), &st) != 0) return errno_error(errno, "stat " + path);
    if (!S_ISDIR(st.st_mode)) return Error(ErrorCode::kInvalid, path + " is not a directory");
    return {};
  }

  Result<std::vector<std::string>> list(const std::string& path) override {
    DIR* dir = opendir(path.c_str());
    if (!dir) return errno_error(errno, "list " + path);
    std::vector<std::string> names;
    // Only errno tells a failure from the end.
    for (errno = 0; struct dirent* entry = readdir(dir); errno = 0) {
      std::string name = entry->d_name;
      if (name != "." && name != "..") names.push_back(std::move(name));
    }
    const int error = errno;
    closedir(dir);
    if (error != 0) return errno_error(error, "list " + path);
    std::sort(names.begin(), names.end());
    return names;
  }

  Status sync_directory(const std::string& path) override {
    if (PLANTED("unsynced-directory")) return {};
    const OwnedDescriptor fd =
        OwnedDescriptor::from([&] { return ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC); });
    if (fd.get() < 0) return errno_error(errno, "open directory " + path);
    const Timed timed(syncs_);
    if (fsync(fd.get()) != 0) return errno_error(errno, "sync directory " + path);
    return {};
  }

 private:
  bool is_shared(const std::string& path) const {
    if (!shared_ || shared_->path.empty()) return false;
    return path.size() > shared_->path.size() && path.starts_with(shared_->path) && path[shared_->path.size()] == '/';
  }

  bool is_hidden(const std::string& path) const {
    if (!is_shared(path) || !shared_->hides) return false;
    const size_t begin = shared_->path.size() + 1;
    return path.find('/', begin) != std::string::npos && shared_->hides(path.substr(begin));
  }

  bool is_guarded(const std::string& path) const { return shared_ && shared_->data_dir.guards(path); }

  Beneath place_of(const std::string& path) const {
    if (is_guarded(path)) return shared_->data_dir.place_of(path);
    return {AT_FDCWD, path, is_shared(path) ? shared_->path.size() + 1 : path.size()};
  }

  static Result<OwnedDescriptor> open_own(const std::string& path, int flags) {
    OwnedDescriptor fd =
        OwnedDescriptor::from([&] { return retry_on_signal([&] { return ::open(path.c_str(), flags, 0644); }); });
    if (fd.get() < 0) return errno_error(errno, "open " + path);
    return fd;
  }

  Result<OwnedDescriptor> open_shared(const std::string& path, int flags) {
    if (is_hidden(path)) return errno_error(ENOENT, "open " + path);
    const Beneath place = place_of(path);
    if (!place.ok()) return shared_error(errno, "open " + path);
    const auto open_with = [&](int more) {
      return retry_on_signal([&] { return openat(place.directory(), place.name(), flags | O_NOFOLLOW | more, 0644); });
    };
    // An open of a named pipe would wait for its writer. EWOULDBLOCK: a regular file has a lease, which soon ends.
    OwnedDescriptor first = OwnedDescriptor::from([&] {
      const int opened = open_with(O_NONBLOCK | O_NOCTTY);
      return opened < 0 && errno == EWOULDBLOCK ? open_with(O_NOCTTY) : opened;
    });
    // Only a node whose applications use the real files has `admit`.
    const bool is_denied = first.get() < 0 && errno == EACCES && (flags & O_RDWR) && shared_->admit && is_shared(path);
    OwnedDescriptor fd = is_denied ? TRY(open_as_owner(place, path)) : std::move(first);
    struct stat st;
    if (fd.get() < 0 || fstat(fd.get(), &st) != 0) return shared_error(errno, "open " + path);
    if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode)) return Error(ErrorCode::kBusy, path + " is no regular file");
    if (shared_->admit && is_shared(path)) TRY(shared_->admit(*this, path, to_info(st)));
    return fd;
  }

  // An application may make its database read-only, and the node still needs write locks on it. So the file has its
  // owner's right to write for the moment of the open.
  Result<OwnedDescriptor> open_as_owner(const Beneath& place, const std::string& path) {
    const auto open_for = [&](int access) {
      const int flags = access | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY;
      return OwnedDescriptor::from([&] { return openat(place.directory(), place.name(), flags); });
    };
    MutexLock lock(mode_mutex_);
    has_lent_rights_ = true;
    const OwnedDescriptor reader = open_for(O_RDONLY);
    struct stat st;
    if (reader.get() < 0 || fstat(reader.get(), &st) != 0 || !S_ISREG(st.st_mode) || st.st_uid != geteuid() ||
        fchmod(reader.get(), (st.st_mode & ALLPERMS) | S_IWUSR) != 0)
      return shared_error(EACCES, "open " + path);
    OwnedDescriptor writer = open_for(O_RDWR);
    const int error = errno;
    if (fchmod(reader.get(), st.st_mode & ALLPERMS) != 0) return errno_error(errno, "change the mode of " + path);
    if (writer.get() < 0) return shared_error(error, "open " + path);
    return writer;
  }

  Histogram* const syncs_;
  const SharedDirectory* const shared_;        // null: there is none
  Mutex mode_mutex_;                           // so that no thread takes the passing mode for the file's own
  std::atomic<bool> has_lent_rights_ = false;  // until then info() needs no lock
};

}  // namespace

std::unique_ptr<FileSystem> posix_file_system(Histogram* syncs) {
  return std::make_unique<PosixFileSystem>(syncs, nullptr);
}

std::unique_ptr<FileSystem> posix_file_system(Histogram* syncs, const SharedDirectory& shared) {
  return std::make_unique<PosixFileSystem>(syncs, &shared);
}

Status copy_content(File& from, File& to) {
  constexpr size_t kPieceBytes = 1u << 20;
  const uint64_t size_bytes = TRY(from.info()).size_bytes;
  Bytes piece(kPieceBytes);
  for (uint64_t at = 0; at < size_bytes;) {
    const size_t n = TRY(from.read_at(at, piece));
    if (n == 0) return Error(ErrorCode::kIo, from.path() + " became shorter while it was copied");
    TRY(to.write_at(at, ByteView(piece).first(n)));
    at += n;
  }
  return {};
}

Status File::read_exactly(uint64_t offset_bytes, MutableByteView out) {
  size_t n = TRY(read_at(offset_bytes, out));
  if (n != out.size()) {
    return Error(ErrorCode::kCorrupt, path() + " ends before byte " + std::to_string(offset_bytes + out.size()));
  }
  return {};
}

Result<bool> File::has_name() {
  struct statx info;
  if (statx(fd(), "", AT_EMPTY_PATH, STATX_NLINK, &info) != 0) return errno_error(errno, "stat " + path());
  return info.stx_nlink != 0;
}

Result<uint64_t> File::free_bytes() {
  struct statvfs system;
  if (fstatvfs(fd(), &system) != 0) return errno_error(errno, "statvfs " + path());
  return uint64_t{system.f_bavail} * system.f_frsize;
}

Result<uint64_t> File::capacity_bytes() {
  struct statvfs system;
  if (fstatvfs(fd(), &system) != 0) return errno_error(errno, "statvfs " + path());
  return uint64_t{system.f_blocks} * system.f_frsize;
}

void File::start_writeback(uint64_t offset_bytes, uint64_t size_bytes) {
  // As it does not wait, it takes no error of the device away from the sync.
  sync_file_range(fd(), static_cast<off_t>(offset_bytes), static_cast<off_t>(size_bytes), SYNC_FILE_RANGE_WRITE);
}

Result<bool> File::is_locked(uint64_t start, uint64_t length) {
  struct flock lock = lock_request(start, length, LockKind::kExclusive);
  if (fcntl(fd(), F_OFD_GETLK, &lock) != 0) return errno_error(errno, "look for locks on " + path());
  if (lock.l_type != F_UNLCK) return true;
  return are_lock_tests_partial() ? has_classic_lock(*this, start, length) : Result<bool>(false);
}

Result<bool> FileSystem::exists(const std::string& path) {
  Result<FileInfo> r = info(path);
  if (r.ok()) return true;
  if (r.error().code() == ErrorCode::kNotFound) return false;
  return r.error();
}

Status FileSystem::remove_if_there(const std::string& path) {
  Status removed = remove(path);
  return !removed.ok() && removed.error().code() == ErrorCode::kNotFound ? Status() : removed;
}

Result<std::unique_ptr<File>> FileSystem::open_if_there(const std::string& path, OpenMode mode) {
  Result<std::unique_ptr<File>> file = open(path, mode);
  if (!file.ok() && file.error().code() == ErrorCode::kNotFound) return std::unique_ptr<File>();
  return file;
}

Result<std::unique_ptr<File>> FileSystem::open_if_regular(const std::string& path) {
  const Result<FileInfo> there = info(path);
  if (there.ok() && !S_ISREG(there.value().mode)) return std::unique_ptr<File>();
  return open_if_there(path, OpenMode::kReadOnly);
}

Result<Bytes> FileSystem::read_all(const std::string& path, size_t bytes_max) {
  std::unique_ptr<File> file = TRY(open(path, OpenMode::kReadOnly));
  FileInfo file_info = TRY(file->info());
  if (file_info.size_bytes > bytes_max) {
    return Error(ErrorCode::kInvalid, path + " is larger than " + std::to_string(bytes_max) + " bytes");
  }
  Bytes data(static_cast<size_t>(file_info.size_bytes));
  data.resize(TRY(file->read_at(0, data)));
  return data;
}

Status FileSystem::write_atomically(const std::string& path, ByteView data) {
  return replace_atomically(path, [&](File& file) { return file.write_at(0, data); });
}

Status FileSystem::replace_atomically(const std::string& path, const std::function<Status(File&)>& write) {
  std::string beside = path + ".new";
  {
    std::unique_ptr<File> file = TRY(open(beside, OpenMode::kCreate));
    TRY(file->truncate(0));
    TRY(write(*file));
    if (!PLANTED("rename-before-sync")) TRY(file->sync());
  }
  TRY(rename(beside, path));
  // Sync the directory too: after a power cut an unsynced rename may vanish.
  return sync_directory(directory_of(path));
}

}  // namespace litefs

// The preloaded library's own calls of the kernel. They bypass the C library's wrappers, which the library replaces,
// and which differ between glibc and musl. Thread rule: any thread, also after fork() and in a signal handler.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdint>
#include <cstring>
#include <ctime>

namespace litefs {

// A path on the stack. One that does not fit is empty until the next cut(), and so names no file.
class PathText {
 public:
  PathText() { text_[0] = '\0'; }
  PathText(const PathText&) = delete;
  PathText& operator=(const PathText&) = delete;

  const char* text() const { return text_; }
  size_t size() const { return size_; }

  PathText& cut(size_t size) {
    size_ = size;
    is_too_long_ = false;
    text_[size_] = '\0';
    return *this;
  }
  PathText& add(const char* part, size_t size) {
    if (is_too_long_ || size_ + size >= sizeof text_) {
      cut(0).is_too_long_ = true;
      return *this;
    }
    memcpy(text_ + size_, part, size);
    return cut(size_ + size);
  }
  PathText& add(const char* part) { return add(part, strlen(part)); }
  // Becomes the target of a symbolic link. False: the link cannot be read, and this is empty.
  bool read_link(const char* link) {
    const long size = syscall(SYS_readlinkat, AT_FDCWD, link, text_, sizeof text_ - 1);
    return cut(size < 0 ? 0 : static_cast<size_t>(size)).size() != 0;
  }

 private:
  char text_[PATH_MAX];
  size_t size_ = 0;
  bool is_too_long_ = false;
};

inline bool has_suffix(const char* text, const char* suffix) {
  const size_t size = strlen(text);
  return size >= strlen(suffix) && strcmp(text + size - strlen(suffix), suffix) == 0;
}

inline bool is_companion_name(const char* name) { return has_suffix(name, "-wal") || has_suffix(name, "-shm"); }

inline bool cut_suffix(PathText& path, const char* suffix) {
  if (!has_suffix(path.text(), suffix)) return false;
  path.cut(path.size() - strlen(suffix));
  return true;
}

// Gives errno back as it was, so that a call which succeeds leaves no trace of the library's own calls.
class KeptErrno {
 public:
  KeptErrno() = default;
  ~KeptErrno() { errno = before_; }
  KeptErrno(const KeptErrno&) = delete;
  KeptErrno& operator=(const KeptErrno&) = delete;

 private:
  const int before_ = errno;
};

struct FileId {
  uint64_t device;
  uint64_t inode;  // 0: there is no such file

  bool operator==(const FileId&) const = default;
};

// Nothing if the descriptor is no regular file's.
inline FileId regular_file_id(int fd) {
  struct stat file {};
  if (syscall(SYS_fstat, fd, &file) != 0 || !S_ISREG(file.st_mode)) return {};
  return {file.st_dev, file.st_ino};
}

// The same without a question for the file's times, which slows its next write from Linux 6.13 on. A sandbox that is
// made for SQLite may forbid this call, so it is only for files whose commits need a socket anyway.
inline FileId written_file_id(int fd) {
  struct statx file {};
  if (syscall(SYS_statx, fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &file) != 0) return regular_file_id(fd);
  return {makedev(file.stx_dev_major, file.stx_dev_minor), file.stx_ino};
}

inline int this_pid() { return static_cast<int>(syscall(SYS_getpid)); }

inline int64_t boottime_ms() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1'000'000;
}

inline bool is_empty_file(int fd) {
  struct stat file {};
  return syscall(SYS_fstat, fd, &file) == 0 && file.st_size == 0;
}

// SQLite opens the files that it writes with these flags.
inline bool has_sqlite_flags(long flags) { return (flags & (O_ACCMODE | O_APPEND)) == O_RDWR; }

inline bool set_lock(int fd, int command, short type, off_t start, off_t length) {
  struct flock lock {};
  lock.l_type = type;
  lock.l_start = start;
  lock.l_len = length;
  return syscall(SYS_fcntl, fd, command, &lock) == 0;
}

// Whether a node has a lock in the range. Its locks belong to an open file description, and so to no process.
inline bool is_locked_by_node(int fd, off_t start, off_t length) {
  struct flock holder {};
  holder.l_type = F_WRLCK;
  holder.l_start = start;
  holder.l_len = length;
  return syscall(SYS_fcntl, fd, F_GETLK, &holder) == 0 && holder.l_type != F_UNLCK && holder.l_pid == -1;
}

}  // namespace litefs

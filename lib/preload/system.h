// The preloaded library's own calls of the kernel. They bypass the C library's wrappers, which the library replaces,
// and which differ between glibc and musl. Thread rule: any thread, also after fork().
#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <climits>
#include <cstdint>
#include <cstdio>
#include <ctime>

namespace litefs {

inline constexpr off_t kWriteLockByte = 120;  // of a wal-index

inline int64_t boottime_ms() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1'000'000;
}

// 0: the descriptor is no regular file's.
inline uint64_t inode_of(int fd) {
  struct stat file {};
  return syscall(SYS_fstat, fd, &file) == 0 && S_ISREG(file.st_mode) ? file.st_ino : 0;
}

inline bool is_empty_file(int fd) {
  struct stat file {};
  return syscall(SYS_fstat, fd, &file) == 0 && file.st_size == 0;
}

// Answers the path's length; 0: it is not known.
inline size_t read_path(int fd, char (&path)[PATH_MAX]) {
  char link[32];
  static_cast<void>(snprintf(link, sizeof link, "/proc/self/fd/%d", fd));
  const long size = syscall(SYS_readlinkat, AT_FDCWD, link, path, sizeof path - 1);
  path[size < 0 ? 0 : size] = '\0';
  return size < 0 ? 0 : static_cast<size_t>(size);
}

inline bool set_lock(int fd, int command, short type, off_t start, off_t length) {
  struct flock lock {};
  lock.l_type = type;
  lock.l_start = start;
  lock.l_len = length;
  return syscall(SYS_fcntl, fd, command, &lock) == 0;
}

}  // namespace litefs

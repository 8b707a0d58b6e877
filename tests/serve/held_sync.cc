// A preloaded library that makes a disk slow: each sync waits while the file that LITEFS_HOLD_SYNCS names exists.
// If that is a symbolic link, the hold begins at the first sync that finds its target empty. A file then replaces it.
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <string>

namespace {

bool is_held(const char* hold) {
  struct stat found {};
  if (lstat(hold, &found) != 0) return false;
  if (!S_ISLNK(found.st_mode)) return true;
  if (stat(hold, &found) != 0 || found.st_size != 0) return false;
  const std::string next = std::string(hold) + ".next";
  return mknod(next.c_str(), S_IFREG | 0600, 0) != 0 || std::rename(next.c_str(), hold) == 0;
}

int sync_when_let(long call, int fd) {
  const char* const hold = std::getenv("LITEFS_HOLD_SYNCS");  // NOLINT(concurrency-mt-unsafe): nothing sets it
  while (hold != nullptr && is_held(hold)) usleep(10'000);
  return static_cast<int>(syscall(call, fd));
}

}  // namespace

extern "C" [[gnu::visibility("default")]] int fsync(int fd) { return sync_when_let(SYS_fsync, fd); }

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the C library's name is reserved
extern "C" [[gnu::visibility("default")]] int fdatasync(int fd) { return sync_when_let(SYS_fdatasync, fd); }

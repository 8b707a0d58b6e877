// A preloaded library that makes a disk slow: each sync waits while the file that LITEFS_HOLD_SYNCS names exists.
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdlib>

namespace {

int sync_when_let(long call, int fd) {
  const char* const hold = std::getenv("LITEFS_HOLD_SYNCS");  // NOLINT(concurrency-mt-unsafe): nothing sets it
  while (hold != nullptr && access(hold, F_OK) == 0) usleep(10'000);
  return static_cast<int>(syscall(call, fd));
}

}  // namespace

extern "C" [[gnu::visibility("default")]] int fsync(int fd) { return sync_when_let(SYS_fsync, fd); }

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the C library's name is reserved
extern "C" [[gnu::visibility("default")]] int fdatasync(int fd) { return sync_when_let(SYS_fdatasync, fd); }

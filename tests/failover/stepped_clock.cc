// A library to preload, which shifts the wall clock of one process. The other clocks stay, as in a real step.
//
// The shift in seconds is the target of the symbolic link that LITEFS_CLOCK_SHIFT names: a link is replaced atomically,
// and is read without a descriptor. Thread rule: any thread.
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cstdlib>

extern "C" [[gnu::visibility("default")]] int clock_gettime(clockid_t clock, timespec* now) noexcept {
  // A sanitizer's allocator reads the monotonic clock under its lock, so this must not allocate, as dlsym() may.
  const int result = static_cast<int>(syscall(SYS_clock_gettime, clock, now));
  if (result != 0 || (clock != CLOCK_REALTIME && clock != CLOCK_REALTIME_COARSE)) return result;
  static const char* const link_path = std::getenv("LITEFS_CLOCK_SHIFT");
  if (!link_path) return 0;
  char shift[32] = {};
  if (readlink(link_path, shift, sizeof shift - 1) > 0) now->tv_sec += std::atol(shift);
  return 0;
}

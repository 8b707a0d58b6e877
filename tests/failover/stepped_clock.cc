// A library to preload, which shifts the wall clock of one process. The other clocks stay, as in a real step.
//
// The shift in seconds is the target of the symbolic link that LITEFS_CLOCK_SHIFT names: a link is replaced atomically,
// and is read without a descriptor. Thread rule: any thread.
#include <dlfcn.h>
#include <time.h>
#include <unistd.h>

#include <cstdlib>

extern "C" [[gnu::visibility("default")]] int clock_gettime(clockid_t clock, timespec* now) noexcept {
  static const auto real = reinterpret_cast<int (*)(clockid_t, timespec*)>(dlsym(RTLD_NEXT, "clock_gettime"));
  static const char* const link_path = std::getenv("LITEFS_CLOCK_SHIFT");
  const int result = real(clock, now);
  if (result != 0 || !link_path || (clock != CLOCK_REALTIME && clock != CLOCK_REALTIME_COARSE)) return result;
  char shift[32] = {};
  if (readlink(link_path, shift, sizeof shift - 1) > 0) now->tv_sec += std::atol(shift);
  return 0;
}

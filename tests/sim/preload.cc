// The library that simulated processes preload. They repeat without it too.
//
// Threads switch only in system calls, and a free mutex needs none. So now and then a lock or an unlock makes one.
// Most calls would be for the time, so that is read from memory. Thread rule: one thread runs at a time.
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

#include "tracer/calls.h"

namespace {

using MutexFunction = int (*)(pthread_mutex_t*);

void offer_switch() {
  static long calls_left = 0;
  if (--calls_left > 0) return;
  const int error = errno;
  calls_left = syscall(litefs::sim::kSwitchCall);
  errno = error;
}

int call_real(MutexFunction& real, const char* name, pthread_mutex_t* mutex) {
  if (!real) real = reinterpret_cast<MutexFunction>(dlsym(RTLD_NEXT, name));
  return real(mutex);
}

litefs::sim::SharedClocks* shared_clocks = nullptr;

[[gnu::constructor]] void map_clocks() {
  const int file = open(litefs::sim::kSharedClocksPath, O_RDWR | O_CLOEXEC);
  void* const place = mmap(nullptr, sizeof *shared_clocks, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (place != MAP_FAILED) shared_clocks = static_cast<litefs::sim::SharedClocks*>(place);
  close(file);
}

}  // namespace

extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  if (!shared_clocks || --shared_clocks->reads_left < 0) return static_cast<int>(syscall(SYS_clock_gettime, clock, now));
  const bool is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  const int64_t time_ns = is_wall ? shared_clocks->wall : shared_clocks->monotonic;
  *now = {time_ns / 1'000'000'000, time_ns % 1'000'000'000};
  return 0;
}

extern "C" int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  static MutexFunction real = nullptr;
  offer_switch();
  return call_real(real, "pthread_mutex_lock", mutex);
}

extern "C" int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept {
  static MutexFunction real = nullptr;
  const int result = call_real(real, "pthread_mutex_unlock", mutex);
  offer_switch();
  return result;
}

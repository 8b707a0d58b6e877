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

#include "tracer/calls.h"

namespace {

using MutexFunction = int (*)(pthread_mutex_t*);

litefs::sim::SharedPage* shared_page = nullptr;

[[gnu::constructor]] void map_page() {
  const int file = open(litefs::sim::kSharedPagePath, O_RDWR | O_CLOEXEC);
  void* const place = mmap(nullptr, sizeof *shared_page, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (place != MAP_FAILED) shared_page = static_cast<litefs::sim::SharedPage*>(place);
  close(file);
}

void offer_switch() {
  if (shared_page && --shared_page->locks_left < 0) syscall(litefs::sim::kSwitchCall);
}

int call_real(MutexFunction& real, const char* name, pthread_mutex_t* mutex) {
  if (!real) real = reinterpret_cast<MutexFunction>(dlsym(RTLD_NEXT, name));
  return real(mutex);
}

}  // namespace

extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
  if (!shared_page || --shared_page->clock_reads_left < 0)
    return static_cast<int>(syscall(SYS_clock_gettime, clock, now));
  const bool is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  const int64_t time_ns = is_wall ? shared_page->wall_ns : shared_page->monotonic_ns;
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

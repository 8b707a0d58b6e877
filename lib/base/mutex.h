// std::mutex and std::condition_variable with clang's thread-safety annotations
// (-Wthread-safety). Waits always have a deadline or a predicate that a stop can meet.
#pragma once

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>

#if defined(__clang__)
#define LITEFS_TSA(x) __attribute__((x))
#else
#define LITEFS_TSA(x)
#endif
#define CAPABILITY(x) LITEFS_TSA(capability(x))
#define SCOPED_CAPABILITY LITEFS_TSA(scoped_lockable)
#define GUARDED_BY(x) LITEFS_TSA(guarded_by(x))
#define PT_GUARDED_BY(x) LITEFS_TSA(pt_guarded_by(x))
#define REQUIRES(...) LITEFS_TSA(requires_capability(__VA_ARGS__))
#define EXCLUDES(...) LITEFS_TSA(locks_excluded(__VA_ARGS__))
#define ACQUIRE(...) LITEFS_TSA(acquire_capability(__VA_ARGS__))
#define RELEASE(...) LITEFS_TSA(release_capability(__VA_ARGS__))
#define TRY_ACQUIRE(...) LITEFS_TSA(try_acquire_capability(__VA_ARGS__))
#define NO_THREAD_SAFETY_ANALYSIS LITEFS_TSA(no_thread_safety_analysis)

namespace litefs {

class CAPABILITY("mutex") Mutex {
 public:
  void lock() ACQUIRE() { mutex_.lock(); }
  void unlock() RELEASE() { mutex_.unlock(); }
  bool try_lock() TRY_ACQUIRE(true) { return mutex_.try_lock(); }

 private:
  friend class CondVar;
  std::mutex mutex_;
};

class SCOPED_CAPABILITY MutexLock {
 public:
  explicit MutexLock(Mutex& mutex) ACQUIRE(mutex) : mutex_(mutex) { mutex_.lock(); }
  ~MutexLock() RELEASE() { mutex_.unlock(); }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

 private:
  Mutex& mutex_;
};

// Not std::condition_variable_any: that notifies under a mutex of its own, on which the woken thread blocks again.
class CondVar {
 public:
  void wait(Mutex& mutex) REQUIRES(mutex) NO_THREAD_SAFETY_ANALYSIS {
    pthread_cond_wait(cv_.native_handle(), mutex.mutex_.native_handle());
  }
  // False when the deadline passed first.
  bool wait_until(Mutex& mutex, std::chrono::steady_clock::time_point deadline)
      REQUIRES(mutex) NO_THREAD_SAFETY_ANALYSIS {
    // Not cv_.wait_until(): a libstdc++ that was built for an old glibc, as conda-forge's is, waits by the wall clock.
    // A step back of that clock would lengthen the wait by as much.
    const int64_t ns = std::max<int64_t>(0, std::chrono::nanoseconds(deadline.time_since_epoch()).count());
    const timespec until{.tv_sec = ns / 1'000'000'000, .tv_nsec = ns % 1'000'000'000};
    pthread_cond_clockwait(cv_.native_handle(), mutex.mutex_.native_handle(), CLOCK_MONOTONIC, &until);
    return std::chrono::steady_clock::now() < deadline;
  }
  void notify_one() { cv_.notify_one(); }
  void notify_all() { cv_.notify_all(); }

 private:
  std::condition_variable cv_;
};

}  // namespace litefs

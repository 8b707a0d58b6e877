// The mutex under which a database's position moves: whatever is captured or applied, and whatever reads the state of
// both files and log, holds it. It is held while the disk is read and written.
//
// A database's parts reach their common mutex in different ways, which clang's analysis takes for different mutexes. So
// it is named by one word for all of them: REQUIRES(capture_mutex) means that of the database in question.
#pragma once

#include "base/mutex.h"

namespace litefs {

class CAPABILITY("mutex") CaptureRole {};
inline constexpr CaptureRole capture_mutex;

class CaptureMutex {
 public:
  void lock() ACQUIRE(capture_mutex) NO_THREAD_SAFETY_ANALYSIS { mutex_.lock(); }
  bool try_lock() TRY_ACQUIRE(true, capture_mutex) NO_THREAD_SAFETY_ANALYSIS { return mutex_.try_lock(); }
  void unlock() RELEASE(capture_mutex) NO_THREAD_SAFETY_ANALYSIS { mutex_.unlock(); }

 private:
  Mutex mutex_;
};

class SCOPED_CAPABILITY CaptureLock {
 public:
  explicit CaptureLock(CaptureMutex& mutex) ACQUIRE(capture_mutex) : mutex_(mutex) { mutex_.lock(); }
  ~CaptureLock() RELEASE() { mutex_.unlock(); }
  CaptureLock(const CaptureLock&) = delete;
  CaptureLock& operator=(const CaptureLock&) = delete;

 private:
  CaptureMutex& mutex_;
};

}  // namespace litefs

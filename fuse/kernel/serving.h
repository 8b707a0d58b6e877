// The threads that read requests from the device and serve them.
//
// Two at rest, the fastest loop on two cores. A handler may block on a disk, or in a hook on a
// database's mutex; whenever the last idle thread takes a request that may, another thread is
// started, up to kServingThreadsMax. When that many handlers block at once the mount waits until
// one of them is done. Threads beyond two leave after kLinger without need for more. Where the system has no room for
// another thread the mount goes on with those that there are, and tries again at the next such request.
//
// While there is one caller (serving_policy.h), one thread waits at the device and the others stand by: the kernel
// would wake them in vain. They come back when another caller is seen, or when no request was taken for kStandby, as
// the one thread may be blocked in a handler. So another caller's first request waits twice that at most.
//
// Thread rule: the owner's thread.
#pragma once

#include <atomic>
#include <functional>
#include <list>
#include <optional>

#include "base/log.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/quiet_thread.h"
#include "fuse/kernel/serving_policy.h"

struct fuse_in_header;

namespace litefs {

inline constexpr size_t kServingThreadsAtRest = 2;
inline constexpr size_t kServingThreadsMax = 32;

class ServingThreads {
 public:
  // `ended` is called on the last thread when the kernel has ended the connection without drain().
  // `metrics` may be null.
  ServingThreads(Device& device, const Log& log, std::function<void()> ended, NodeMetrics* metrics);

  // An error: not one thread could be started.
  Status start();
  // Serves nothing more than the requests already begun (an idle thread takes one more); false when
  // some still run at the deadline.
  bool drain(Deadline deadline);
  // After drain(), where the connection cannot be aborted: has the threads leave that wait for a request.
  void interrupt(Deadline deadline);
  // After the connection has ended. False when a handler still runs at the deadline; its thread is
  // abandoned.
  bool join_until(Deadline deadline);
  size_t threads();

 private:
  static constexpr std::chrono::milliseconds kLinger{1000};
  static constexpr std::chrono::milliseconds kStandby{1};

  void serve();
  // What a thread has done last, and what it is to do next.
  enum class Last { kBegun, kNothing, kServedCaller };
  enum class Next { kLeave, kRead, kPollAndRead };
  Next go_idle(Last last) EXCLUDES(mutex_);
  void stand_by() REQUIRES(mutex_);
  // `request`: null where the device gave none. `found`: whether a poll has found it; nothing: there was no poll.
  Last go_busy(const fuse_in_header* request, std::optional<bool> found) EXCLUDES(mutex_);
  void keep_one_idle() REQUIRES(mutex_);
  Status grow() REQUIRES(mutex_);

  Device& device_;
  Log log_;
  std::function<void()> ended_;
  NodeMetrics* const metrics_;
  Mutex mutex_;
  CondVar changed_;
  std::list<QuietThread> threads_ GUARDED_BY(mutex_);
  size_t running_ GUARDED_BY(mutex_) = 0;          // threads that have not left
  size_t idle_ GUARDED_BY(mutex_) = 0;             // of them, those waiting for a request
  size_t begun_ GUARDED_BY(mutex_) = 0;            // and those that have not come so far yet
  size_t standing_by_ GUARDED_BY(mutex_) = 0;      // of the idle ones
  size_t serving_callers_ GUARDED_BY(mutex_) = 0;  // threads with a request whose answer is waited for
  uint64_t taken_ GUARDED_BY(mutex_) = 0;          // requests
  CondVar called_back_;                            // those that stand by
  Callers callers_ GUARDED_BY(mutex_);
  PollBackoff backoff_ GUARDED_BY(mutex_);
  Deadline grown_ GUARDED_BY(mutex_);
  bool draining_ GUARDED_BY(mutex_) = false;
  bool full_logged_ GUARDED_BY(mutex_) = false;
  bool refusal_logged_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs

// Delays jobs by a moment, and runs all that have arrived meanwhile in one batch. For work that may wait and is cheaper
// in batches, such as syncs.
//
// Thread rule: post from any thread; jobs may do disk I/O. stop() runs at once what was posted before it.
#pragma once

#include <chrono>
#include <functional>
#include <vector>

#include "base/mutex.h"
#include "env/worker_pool.h"

namespace litefs {

class DeferredJobs {
 public:
  // How long a job waits; longer where a batch is still running.
  static constexpr std::chrono::milliseconds kPause{50};

  // `size` has at most one thread. A batch for which it cannot be started runs on `spare`, which is stopped first.
  DeferredJobs(Runtime& runtime, WorkerPool::Size size, WorkerPool& spare);
  ~DeferredJobs();
  DeferredJobs(const DeferredJobs&) = delete;
  DeferredJobs& operator=(const DeferredJobs&) = delete;

  void post(std::function<void()> job);
  // Idempotent. What is posted afterwards is dropped.
  void stop();

 private:
  void run_batch();

  Runtime& runtime_;
  WorkerPool& spare_;
  Mutex mutex_;
  CondVar wake_;
  std::vector<std::function<void()>> jobs_ GUARDED_BY(mutex_);
  bool stopping_ GUARDED_BY(mutex_) = false;
  WorkerPool thread_;
};

}  // namespace litefs

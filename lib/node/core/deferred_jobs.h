// Delays jobs by a moment, and runs all that have arrived meanwhile in one batch. For work that may wait and is cheaper
// in batches, such as syncs.
//
// Thread rule: post from any thread; jobs may do disk I/O. stop() runs at once what was posted before it.
#pragma once

#include <chrono>
#include <functional>
#include <vector>

#include "base/mutex.h"
#include "env/runtime.h"

namespace litefs {

class DeferredJobs {
 public:
  // How long a job waits; longer where a batch is still running.
  static constexpr std::chrono::milliseconds kPause{50};

  explicit DeferredJobs(Runtime& runtime);
  ~DeferredJobs();
  DeferredJobs(const DeferredJobs&) = delete;
  DeferredJobs& operator=(const DeferredJobs&) = delete;

  void post(std::function<void()> job);
  // Idempotent. What is posted afterwards is dropped.
  void stop();

 private:
  void run();

  Runtime& runtime_;
  Mutex mutex_;
  CondVar wake_;
  std::vector<std::function<void()>> jobs_ GUARDED_BY(mutex_);
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs

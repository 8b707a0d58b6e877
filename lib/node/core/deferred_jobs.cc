#include "node/core/deferred_jobs.h"

namespace litefs {

DeferredJobs::DeferredJobs(Runtime& runtime, WorkerPool::Size size, WorkerPool& spare)
    : runtime_(runtime), spare_(spare), thread_(runtime, "deferred", size) {}

DeferredJobs::~DeferredJobs() { stop(); }

void DeferredJobs::post(std::function<void()> job) {
  {
    MutexLock lock(mutex_);
    if (stopping_) return;
    jobs_.push_back(std::move(job));
    if (jobs_.size() > 1) return;  // the first one has posted their batch
  }
  std::function<void()> batch = [this] { run_batch(); };
  if (!thread_.try_post(batch)) spare_.post(std::move(batch));
}

void DeferredJobs::stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  thread_.stop();
  run_batch();  // one that neither pool has taken
}

void DeferredJobs::run_batch() {
  std::vector<std::function<void()>> jobs;
  {
    MutexLock lock(mutex_);
    const auto until = runtime_.now() + kPause;
    while (!stopping_ && runtime_.wait_until(wake_, mutex_, until)) {
    }
    jobs.swap(jobs_);
  }
  for (const std::function<void()>& job : jobs) job();
}

}  // namespace litefs

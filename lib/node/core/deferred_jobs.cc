#include "node/core/deferred_jobs.h"

namespace litefs {

DeferredJobs::DeferredJobs(Runtime& runtime)
    : runtime_(runtime), thread_(runtime.start_thread("deferred jobs", [this] { run(); })) {}

DeferredJobs::~DeferredJobs() { stop(); }

void DeferredJobs::post(std::function<void()> job) {
  bool sleeps;
  {
    MutexLock lock(mutex_);
    if (stopping_) return;
    sleeps = jobs_.empty();
    jobs_.push_back(std::move(job));
  }
  if (sleeps) wake_.notify_one();
}

void DeferredJobs::stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  thread_.reset();
}

void DeferredJobs::run() {
  for (;;) {
    std::vector<std::function<void()>> jobs;
    {
      MutexLock lock(mutex_);
      while (jobs_.empty() && !stopping_) wake_.wait(mutex_);
      const auto until = runtime_.now() + kPause;
      while (!stopping_ && runtime_.wait_until(wake_, mutex_, until)) {
      }
      if (jobs_.empty()) return;
      jobs.swap(jobs_);
    }
    for (const std::function<void()>& job : jobs) job();
  }
}

}  // namespace litefs

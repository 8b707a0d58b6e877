#include "node/core/deferred_jobs.h"

#include "env/worker_pool.h"

namespace litefs {

DeferredJobs::DeferredJobs() : thread_([this] { run(); }) {}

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
  if (thread_.joinable()) thread_.join();
}

void DeferredJobs::run() {
  name_thread("deferred jobs");
  for (;;) {
    std::vector<std::function<void()>> jobs;
    {
      MutexLock lock(mutex_);
      while (jobs_.empty() && !stopping_) wake_.wait(mutex_);
      const auto until = std::chrono::steady_clock::now() + kPause;
      while (!stopping_ && wake_.wait_until(mutex_, until)) {
      }
      if (jobs_.empty()) return;
      jobs.swap(jobs_);
    }
    for (const std::function<void()>& job : jobs) job();
  }
}

}  // namespace litefs

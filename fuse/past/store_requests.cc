#include "fuse/past/store_requests.h"

#include <fuse_lowlevel.h>
#include <sys/syscall.h>

#include <cerrno>
#include <fstream>

namespace litefs {
namespace {

// For a rename the kernel locks both directories, and then looks the names up. The other directory may be one in which
// commits make their journals. Nothing in the request tells, and the rename would be refused anyway.
bool is_renaming(pid_t thread) {
  long call = -1;
  if (!(std::ifstream("/proc/" + std::to_string(thread) + "/syscall") >> call)) return false;
#ifdef SYS_rename
  if (call == SYS_rename) return true;
#endif
#ifdef SYS_renameat
  if (call == SYS_renameat) return true;
#endif
  return call == SYS_renameat2;
}

}  // namespace

StoreRequests::~StoreRequests() { static_cast<void>(stop(deadline_in(kWaitMax))); }

void StoreRequests::run(fuse_req* request, const std::string& key, Work work) {
  const Key full_key{fuse_req_ctx(request)->pid, key};
  std::function<void(fuse_req*)> answer;
  int error = 0;
  {
    MutexLock lock(mutex_);
    for (const Kept& kept : kept_) {
      if (kept.key == full_key) answer = kept.answer;
    }
    if (!answer) error = add(request, full_key, work);
  }
  if (answer) answer(request);
  if (error) fuse_reply_err(request, error);
}

int StoreRequests::add(fuse_req* request, const Key& key, Work& work) {
  if (is_stopped_) return ESHUTDOWN;
  auto job = jobs_.find(key);
  if (job == jobs_.end()) {
    if (jobs_.size() >= kJobsMax) return EBUSY;
    if (threads_.empty() && !start_thread(&StoreRequests::watch)) return EBUSY;
    const size_t workers = threads_.size() - 1;
    const bool needs_worker = idle_workers_ <= queue_.size() && workers < kWorkersMax;
    if (needs_worker && !start_thread(&StoreRequests::work) && workers == 0) return EBUSY;
    job = jobs_.emplace(key, Job{std::move(work), {}}).first;
    queue_.push_back(key);
    queued_.notify_one();
  }
  if (job->second.waiters.size() >= kJobsMax) return EBUSY;
  job->second.waiters.push_back({request, std::chrono::steady_clock::now()});
  if (is_watcher_idle_) watched_.notify_one();
  return 0;
}

bool StoreRequests::start_thread(void (StoreRequests::*body)()) {
  if (threads_.emplace_back("litefs-past", [this, body] { (this->*body)(); }).started().ok()) return true;
  threads_.pop_back();
  return false;
}

void StoreRequests::work() {
  for (;;) {
    Key key;
    Work work;
    {
      MutexLock lock(mutex_);
      ++idle_workers_;
      while (queue_.empty() && !is_stopped_) queued_.wait(mutex_);
      --idle_workers_;
      if (is_stopped_) return;
      key = std::move(queue_.front());
      queue_.pop_front();
      Job& job = jobs_.at(key);
      work = std::move(job.work);
      if (job.waiters.empty()) {
        jobs_.erase(key);
        continue;
      }
    }
    finish(key, work());
  }
}

void StoreRequests::finish(const Key& key, const Outcome& outcome) {
  std::vector<Waiter> waiters;
  std::list<Kept> dropped;  // they may close files, which is done without the mutex
  {
    MutexLock lock(mutex_);
    waiters = std::move(jobs_.at(key).waiters);
    jobs_.erase(key);
    if (outcome.is_kept) kept_.push_back({key, outcome.answer, deadline_in(kKeptTime)});
    if (kept_.size() > kKeptMax) dropped.splice(dropped.end(), kept_, kept_.begin());
  }
  for (const Waiter& waiter : waiters) outcome.answer(waiter.request);
}

// Runs only while there are jobs or kept answers.
void StoreRequests::watch() {
  for (;;) {
    std::list<Kept> dropped;
    MutexLock lock(mutex_);
    is_watcher_idle_ = true;
    while (jobs_.empty() && kept_.empty() && !is_stopped_) watched_.wait(mutex_);
    is_watcher_idle_ = false;
    if (is_stopped_) return;
    watched_.wait_until(mutex_, deadline_in(kWatchPause));
    const Deadline now = std::chrono::steady_clock::now();
    refuse_overdue(now);
    while (!kept_.empty() && kept_.front().until <= now) dropped.splice(dropped.end(), kept_, kept_.begin());
  }
}

void StoreRequests::refuse_overdue(Deadline now) {
  for (auto& [key, job] : jobs_) {
    std::erase_if(job.waiters, [now, thread = key.first](const Waiter& waiter) {
      const auto waited = now - waiter.since;
      int error = 0;
      if (waited >= kWaitMax) {
        error = EIO;
      } else if (waited >= kUninterrupted && fuse_req_interrupted(waiter.request)) {
        error = EINTR;
      } else if (waited < kUninterrupted && is_renaming(thread)) {
        error = EROFS;
      }
      if (error) fuse_reply_err(waiter.request, error);
      return error != 0;
    });
  }
}

bool StoreRequests::stop(Deadline deadline) {
  std::list<QuietThread> threads;
  {
    MutexLock lock(mutex_);
    is_stopped_ = true;
    for (auto& [key, job] : jobs_) {
      for (const Waiter& waiter : job.waiters) fuse_reply_err(waiter.request, ESHUTDOWN);
      job.waiters.clear();
    }
    threads.swap(threads_);
    queued_.notify_all();
    watched_.notify_all();
  }
  return join_or_abandon(threads, deadline);
}

}  // namespace litefs

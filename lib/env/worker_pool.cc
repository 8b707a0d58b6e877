#include "env/worker_pool.h"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <optional>
#include <system_error>

#include "env/quiet_signals.h"

namespace litefs {

void name_thread(const std::string& name) { pthread_setname_np(pthread_self(), name.substr(0, 15).c_str()); }

void share_out(Runtime& runtime, size_t count, const std::function<void(size_t)>& job) {
  constexpr size_t kJobsForHelper = 64;
  constexpr size_t kHelpersMax = 7;  // more than processors, as jobs wait for the disk
  std::atomic<size_t> next{0};
  const auto work = [&] {
    for (size_t i = next++; i < count; i = next++) job(i);
  };
  const size_t helpers = std::min(count / kJobsForHelper, kHelpersMax);
  WorkerPool pool(runtime, "helper", 0);
  pool.grow_to(helpers);
  for (size_t i = 0; i < helpers; ++i) pool.post(work);
  work();
  pool.stop();
}

WorkerPool::WorkerPool(Runtime& runtime, std::string name, Size size)
    : runtime_(runtime), name_(std::move(name)), size_(size) {
  try {
    MutexLock lock(mutex_);
    while (threads_ < size.kept) start_thread();
  } catch (...) {
    stop();  // the destructor does not run, and the threads that have started would be waited for without end
    throw;
  }
}

void WorkerPool::start_thread() {
  const auto index = static_cast<size_t>(std::ranges::find(workers_, true, &Worker::is_vacant) - workers_.begin());
  if (index == workers_.size()) workers_.emplace_back();
  workers_[index] = {runtime_.start_thread(name_ + "-" + std::to_string(index), [this, index] { run(index); }), false};
  ++threads_;
}

bool WorkerPool::try_start_thread() try {
  start_thread();
  return true;
} catch (const std::system_error&) {
  return false;
}

size_t WorkerPool::grow_to(size_t threads) {
  MutexLock lock(mutex_);
  while (!stopping_ && threads_ < threads && try_start_thread()) ++size_.kept;
  return threads_;
}

WorkerPool::~WorkerPool() { stop(); }

bool WorkerPool::try_queue(std::function<void()>& job) {
  MutexLock lock(mutex_);
  if (stopping_) return false;
  if (threads_ < size_.max && busy_ + queue_.size() >= threads_) {
    const QuietSignals quiet;  // the caller may be a thread of the application
    if (!try_start_thread() && threads_ == 0) return false;
  }
  queue_.push_back(std::move(job));
  return true;
}

void WorkerPool::wake_one() {
  std::shared_ptr<CondVar> wake;
  {
    MutexLock lock(mutex_);
    if (idle_.empty() || queue_.empty()) return;
    wake = std::move(idle_.back());
    idle_.pop_back();
  }
  wake->notify_one();
}

bool WorkerPool::try_post(std::function<void()>& job) {
  if (!try_queue(job)) return false;
  wake_one();
  return true;
}

void WorkerPool::post(std::function<void()> job) { try_post(job); }

void WorkerPool::post_or_run(std::function<void()> job) {
  if (!try_post(job)) job();
}

void WorkerPool::stop() {
  std::vector<Worker> joined;
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    joined.swap(workers_);
    for (const std::shared_ptr<CondVar>& wake : idle_) wake->notify_one();
  }
}

bool WorkerPool::await_job(size_t index, const std::shared_ptr<CondVar>& wake) {
  std::optional<Runtime::TimePoint> until;
  for (bool has_lingered = false; queue_.empty() && !stopping_;) {
    const bool is_kept = threads_ <= size_.kept;
    if (!is_kept && has_lingered) {
      workers_[index].is_vacant = true;
      --threads_;
      return false;
    }
    idle_.push_back(wake);
    if (is_kept) {
      wake->wait(mutex_);
    } else {
      if (!until) until = runtime_.now() + kLinger;
      has_lingered = !runtime_.wait_until(*wake, mutex_, *until);
    }
    std::erase(idle_, wake);
  }
  return !queue_.empty();
}

void WorkerPool::run(size_t index) {
  const auto wake = std::make_shared<CondVar>();
  for (bool was_busy = false;; was_busy = true) {
    std::function<void()> job;
    {
      MutexLock lock(mutex_);
      if (was_busy) --busy_;
      if (!await_job(index, wake)) return;
      job = std::move(queue_.front());
      queue_.pop_front();
      ++busy_;
    }
    job();
  }
}

void Strand::post(std::function<void()> job) {
  {
    MutexLock lock(mutex_);
    queue_.push_back(std::move(job));
    if (running_) return;
    running_ = true;
  }
  pool_.post([self = shared_from_this()] { self->run(); });
}

size_t Strand::pending() {
  MutexLock lock(mutex_);
  return queue_.size() + (running_ ? 1 : 0);
}

void Strand::wait_idle() {
  std::promise<void> done;
  post([&done] { done.set_value(); });
  done.get_future().wait();
}

// A few jobs a turn, so that a busy strand does not keep a thread from the others. With only one, a database among
// thousands would be evicted and opened again between each two of its jobs.
void Strand::run() {
  constexpr int kJobsInTurn = 6;
  for (int done = 0;; ++done) {
    std::function<void()> job;
    {
      MutexLock lock(mutex_);
      running_ = !queue_.empty();
      if (!running_) return;
      if (done == kJobsInTurn) break;
      job = std::move(queue_.front());
      queue_.pop_front();
    }
    job();
  }
  pool_.post([self = shared_from_this()] { self->run(); });
}

}  // namespace litefs

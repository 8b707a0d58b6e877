#include "env/worker_pool.h"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <system_error>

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

WorkerPool::WorkerPool(Runtime& runtime, std::string name, size_t threads) : runtime_(runtime), name_(std::move(name)) {
  try {
    while (threads_.size() < threads) start_thread();
  } catch (...) {
    stop();  // the destructor does not run, and the threads that have started would be waited for without end
    throw;
  }
}

void WorkerPool::start_thread() {
  threads_.push_back(runtime_.start_thread(name_ + "-" + std::to_string(threads_.size()), [this] { run(); }));
}

void WorkerPool::grow_to(size_t threads) {
  try {
    while (threads_.size() < threads) start_thread();
  } catch (const std::system_error&) {
    // Those that there are do the work.
  }
}

WorkerPool::~WorkerPool() { stop(); }

bool WorkerPool::try_post(std::function<void()>& job) {
  {
    MutexLock lock(mutex_);
    if (stopping_) return false;
    queue_.push_back(std::move(job));
  }
  wake_.notify_one();
  return true;
}

void WorkerPool::post(std::function<void()> job) { try_post(job); }

void WorkerPool::post_or_run(std::function<void()> job) {
  if (!try_post(job)) job();
}

void WorkerPool::stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  for (std::unique_ptr<Thread>& thread : threads_) thread.reset();
}

void WorkerPool::run() {
  for (;;) {
    std::function<void()> job;
    {
      MutexLock lock(mutex_);
      while (queue_.empty() && !stopping_) wake_.wait(mutex_);
      if (queue_.empty()) return;
      job = std::move(queue_.front());
      queue_.pop_front();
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

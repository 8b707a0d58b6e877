// A bounded pool of threads, and strands on it: the jobs of one strand run one at a time, in order.
//
// Jobs may do disk I/O; they never wait for a peer, an application or the event loop. Thread rule: post
// from any thread; a pool is stopped and destroyed by its owner, after which posts are dropped.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "env/runtime.h"

namespace litefs {

class WorkerPool {
 public:
  // `kept` threads start at once. Jobs that find none free start more, up to `max`, as far as the system allows. Those
  // block signals (quiet_signals.h), and end after kLinger without a job.
  struct Size {
    size_t kept = 0;
    size_t max = 0;
  };
  static constexpr std::chrono::seconds kLinger{5};

  WorkerPool(Runtime& runtime, std::string name, Size size);
  WorkerPool(Runtime& runtime, std::string name, size_t threads)
      : WorkerPool(runtime, std::move(name), Size{threads, threads}) {}
  ~WorkerPool();
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // Starts more threads and keeps them, as far as the system allows. Answers how many there are. By the owner.
  size_t grow_to(size_t threads);

  void post(std::function<void()> job);
  // False: `job` is left to the caller, as the pool is stopped, or has to start its only thread and cannot.
  bool try_post(std::function<void()>& job);
  // try_post() in two steps, for a caller with a lock that the job needs: it wakes the thread after it has unlocked.
  bool try_queue(std::function<void()>& job);
  void wake_one();
  // For a job that somebody waits for: behind stop() it runs on the caller's thread.
  void post_or_run(std::function<void()> job);
  // Runs what is queued, then ends the threads. Idempotent.
  void stop();

 private:
  struct Worker {
    std::unique_ptr<Thread> thread;
    bool is_vacant = true;  // its thread, if any, only has to be joined
  };

  void start_thread() REQUIRES(mutex_);
  bool try_start_thread() REQUIRES(mutex_);
  // Waits for a job. False: the thread is to end.
  bool await_job(size_t index, const std::shared_ptr<CondVar>& wake) REQUIRES(mutex_);
  void run(size_t index);

  Runtime& runtime_;
  std::string name_;
  Mutex mutex_;
  // Of the threads that wait for a job. The last is woken first, as its caches are warm.
  std::vector<std::shared_ptr<CondVar>> idle_ GUARDED_BY(mutex_);
  std::deque<std::function<void()>> queue_ GUARDED_BY(mutex_);
  bool stopping_ GUARDED_BY(mutex_) = false;
  Size size_ GUARDED_BY(mutex_);
  std::vector<Worker> workers_ GUARDED_BY(mutex_);
  size_t threads_ GUARDED_BY(mutex_) = 0;  // workers that are not vacant
  size_t busy_ GUARDED_BY(mutex_) = 0;     // of those
};

class Strand : public std::enable_shared_from_this<Strand> {
 public:
  static std::shared_ptr<Strand> create(WorkerPool& pool) { return std::shared_ptr<Strand>(new Strand(pool)); }

  void post(std::function<void()> job);
  // Jobs waiting or running.
  size_t pending();
  // Blocks until every job posted before is done. Never from one of the pool's own threads.
  void wait_idle();

 private:
  explicit Strand(WorkerPool& pool) : pool_(pool) {}
  void run();

  WorkerPool& pool_;
  Mutex mutex_;
  std::deque<std::function<void()>> queue_ GUARDED_BY(mutex_);
  bool running_ GUARDED_BY(mutex_) = false;
};

// Calls `job` with each number below `count`, and returns when all are done. Where they are many, other threads help.
void share_out(Runtime& runtime, size_t count, const std::function<void(size_t)>& job);

// Names the calling thread, for debuggers and ps.
void name_thread(const std::string& name);

}  // namespace litefs

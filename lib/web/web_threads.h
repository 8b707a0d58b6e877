// The threads of a node's HTTP side: a loop, and workers for whatever waits for a disk or for the node.
//
// None of them is one of the node's own, so no client delays a commit, replication or a lease.
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>

#include "env/net/loop.h"
#include "env/worker_pool.h"

namespace litefs {

class WebThreads {
 public:
  // `workers` start at once, and more when work() needs them.
  WebThreads(Runtime& runtime, EventLoop& loop, size_t workers)
      : loop_(loop), door_(std::make_shared<Door>(&loop)), workers_(runtime, "http-worker", workers) {}
  ~WebThreads() { stop(); }

  EventLoop& loop() { return loop_; }
  // Starts the first worker, which then stays. False: that fails, so nothing may begin that calls work().
  bool ensure_worker() { return workers_.grow_to(1) != 0; }

  // Answers a function that any thread may call once, at any time, also when this object has gone. It has `then` called
  // on the loop's thread, which is also where `then` is destroyed.
  template <class Value>
  std::function<void(Value)> reply_to(std::function<void(Value)> then) {
    const uint64_t id = next_id_++;
    awaited_[id] = [then = std::move(then)](void* value) { then(std::move(*static_cast<Value*>(value))); };
    return [this, id, door = door_](Value value) {
      MutexLock lock(door->mutex);
      if (!door->loop) return;
      door->loop->post(
          [this, id, kept = std::make_shared<Value>(std::move(value))] { awaited_.extract(id).mapped()(kept.get()); });
    };
  }

  // Runs `job` on a worker, and then `then` with its answer on the loop's thread.
  template <class Job, class Then>
  void work(Job job, Then then) {
    workers_.grow_to(std::min(awaited_.size() + 1, kWorkersMax));
    workers_.post([job = std::optional(std::move(job)), reply = reply_to<decltype(job())>(std::move(then))]() mutable {
      auto value = (*job)();
      job.reset();  // what it holds is free before the client has its answer
      reply(std::move(value));
    });
  }

  // A long job looks at this, and ends early. Any thread.
  bool is_stopping() const { return is_stopping_; }
  // Waits for the jobs. Later jobs are dropped, but reply_to() still works. Any thread but the loop's.
  void stop_workers() {
    is_stopping_ = true;
    workers_.stop();
  }
  // When the loop has stopped: waits for the jobs, and drops their answers.
  void stop() {
    stop_workers();
    {
      MutexLock lock(door_->mutex);
      door_->loop = nullptr;
    }
    awaited_.clear();
  }

 private:
  // More than the long jobs that there can be: a report, a replay of events, and three transfers.
  static constexpr size_t kWorkersMax = 8;

  struct Door {
    explicit Door(EventLoop* to) : loop(to) {}
    Mutex mutex;
    EventLoop* loop GUARDED_BY(mutex);  // null: it has stopped
  };

  EventLoop& loop_;
  const std::shared_ptr<Door> door_;
  std::map<uint64_t, std::function<void(void*)>> awaited_;
  uint64_t next_id_ = 0;
  std::atomic<bool> is_stopping_{false};
  WorkerPool workers_;
};

}  // namespace litefs

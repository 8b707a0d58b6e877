// Gives each database that has something to do a task with a thread of its own, which may block. A task that has been
// idle for a second ends.
//
// A Task is made from its context and the database's name. It has `std::optional<Pause> step()`, which runs after each
// batch of calls, and says when it is to run again; nothing: the task is idle. Its `stop()` is its last call.
// Thread rule: any thread; a task is used by its own thread alone.
#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "env/runtime.h"

namespace litefs {

using TaskPause = std::chrono::microseconds;

// Calls `begin`, and waits until the function that it gets has been called.
inline Status await_status(const std::function<void(std::function<void(const Status&)>)>& begin) {
  const auto ended = std::make_shared<std::promise<Status>>();
  std::future<Status> end = ended->get_future();
  begin([ended](const Status& outcome) { ended->set_value(outcome); });
  return end.get();
}

template <class Task, class Context>
class TaskThreads {
 public:
  using Call = std::function<void(Task&)>;
  static constexpr size_t kTasksMax = 256;

  TaskThreads(Runtime& runtime, std::string thread_name, const Context& context)
      : runtime_(runtime), thread_name_(std::move(thread_name)), context_(context) {}
  ~TaskThreads() { stop(); }
  TaskThreads(const TaskThreads&) = delete;
  TaskThreads& operator=(const TaskThreads&) = delete;

  // False: the call will not run, as there are too many tasks or threads, or none and `starts` is false, or stop() has
  // been called.
  bool post(const std::string& name, bool starts, Call call) {
    std::vector<std::unique_ptr<Thread>> ended;
    MutexLock lock(mutex_);
    const bool is_new = !slots_.contains(name);
    if (is_stopping_ || (is_new && (!starts || slots_.size() == kTasksMax))) return false;
    Slot& slot = slots_[name];
    slot.calls.push_back(std::move(call));
    slot.wake.notify_one();
    if (!is_new) return true;
    ended.swap(ended_);
    try {
      slot.thread = runtime_.start_thread(thread_name_, [this, name, &slot] { run(name, slot); });
    } catch (const std::system_error&) {
      slots_.erase(name);
      return false;
    }
    return true;
  }

  void post_to_all(const Call& call) {
    MutexLock lock(mutex_);
    for (auto& [name, slot] : slots_) {
      slot.calls.push_back(call);
      slot.wake.notify_one();
    }
  }

  void stop() {
    std::vector<std::unique_ptr<Thread>> threads;
    MutexLock lock(mutex_);
    is_stopping_ = true;
    threads.swap(ended_);
    for (auto& [name, slot] : slots_) {
      threads.push_back(std::move(slot.thread));
      slot.wake.notify_one();
    }
  }

 private:
  static constexpr std::chrono::seconds kIdleMax{1};

  struct Slot {
    std::deque<Call> calls;
    CondVar wake;
    std::unique_ptr<Thread> thread;
  };

  void run(const std::string& name, Slot& slot) {
    Task task(context_, name);
    for (std::optional<TaskPause> pause = TaskPause(0);; pause = task.step()) {
      std::deque<Call> calls;
      {
        MutexLock lock(mutex_);
        const Runtime::TimePoint until = runtime_.now() + pause.value_or(kIdleMax);
        while (slot.calls.empty() && !is_stopping_ && runtime_.now() < until)
          runtime_.wait_until(slot.wake, mutex_, until);
        calls.swap(slot.calls);
        if (calls.empty() && (is_stopping_ || !pause)) {
          if (slot.thread) ended_.push_back(std::move(slot.thread));
          slots_.erase(name);
          break;
        }
      }
      for (const Call& call : calls) call(task);
    }
    task.stop();
  }

  Runtime& runtime_;
  const std::string thread_name_;
  const Context& context_;
  Mutex mutex_;  // a leaf
  std::map<std::string, Slot> slots_ GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Thread>> ended_ GUARDED_BY(mutex_);
  bool is_stopping_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs

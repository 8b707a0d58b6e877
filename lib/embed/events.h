// Tells an application of a node's role and of its databases' positions, on a thread of its own and under no lock.
// The first function that is set starts that thread; std::system_error says that it could not.
//
// What happens during a call is noted once: the next call tells how things are then. So at most one role and one
// position for each database wait. Thread rule: any thread; stop() and the destructor by the thread that made it, not
// within a call.
#pragma once

#include <atomic>
#include <functional>
#include <set>
#include <string>
#include <thread>

#include "base/mutex.h"

namespace litefs {

class Events {
 public:
  Events() = default;
  ~Events();
  Events(const Events&) = delete;
  Events& operator=(const Events&) = delete;

  // Set the function that is called from here on; empty: none. When this returns, the previous function is not running
  // and is not called any more, unless it is the caller. The function for roles is called once soon.
  void on_role(std::function<void()> told);
  void on_position(std::function<void(const std::string& name)> told);
  // Whether the calling thread is the one on which calls are made.
  bool is_calling() const { return std::this_thread::get_id() == thread_id_.load(); }

  void role_changed();
  void position_moved(const std::string& name);
  // No further call begins. Unlike stop() it waits for nothing, and may be called by any thread.
  void mute();
  void stop();

 private:
  void start() REQUIRES(mutex_);
  void run();
  void wait_called() REQUIRES(mutex_);

  Mutex mutex_;
  CondVar wake_ GUARDED_BY(mutex_);
  CondVar called_ GUARDED_BY(mutex_);
  std::function<void()> role_ GUARDED_BY(mutex_);
  std::function<void(const std::string&)> position_ GUARDED_BY(mutex_);
  bool role_pending_ GUARDED_BY(mutex_) = false;
  std::set<std::string> moved_ GUARDED_BY(mutex_);
  bool calling_ GUARDED_BY(mutex_) = false;
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::thread thread_;  // started under mutex_, and not after stopping_ is set
  std::atomic<std::thread::id> thread_id_;
};

}  // namespace litefs

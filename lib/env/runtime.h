// Event loops, threads and timed waits, handed to a node as its files and its clock are.
//
// The library above this layer makes no loop, starts no thread and waits for no time by itself, so a simulator can
// replace all three. tests/source/runtime_test.cc checks that. A wait without a deadline needs no runtime: it ends when
// another thread says so.
//
// Thread rule: any thread.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "base/log.h"
#include "base/mutex.h"

namespace litefs {

class EventLoop;

// A thread that has been started. The destructor waits for its end.
class Thread {
 public:
  virtual ~Thread() = default;
};

class Runtime {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  virtual ~Runtime() = default;

  virtual std::unique_ptr<EventLoop> make_loop(const Log& log) = 0;
  // `name` is for debuggers and ps. Throws std::system_error if the system has no room for another thread.
  virtual std::unique_ptr<Thread> start_thread(const std::string& name, std::function<void()> body) = 0;

  // The time that deadlines refer to. It advances with Clock::monotonic_ns().
  virtual TimePoint now() = 0;
  virtual void sleep_for(std::chrono::nanoseconds duration) = 0;
  // Waits for a notification of `condition`. Returns false if the deadline passed first.
  virtual bool wait_until(CondVar& condition, Mutex& mutex, TimePoint deadline) REQUIRES(mutex) = 0;
};

// The operating system's threads and time, and libuv's loops. It has no state, and lives as long as the process.
Runtime& system_runtime();

}  // namespace litefs

// Ends a guarded application if its guard cannot (guard.h). It is a thread of the supervisor, the application's parent.
//
//   - A timer of the kernel kills the supervisor just after the last deadline that the guard has sent.
//   - Each process group of the application gets a lifeline, so the kernel kills it when the supervisor dies. Nothing
//     tells of a new group, so the watchdog looks for them, usually 20 times a second.
//   - If the guard dies, the watchdog kills the application and stops the supervisor.
//
// Thread rule: the supervisor's main thread starts it, and it runs until the process exits.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <ctime>
#include <map>
#include <memory>

#include "base/result.h"
#include "env/runtime.h"
#include "tools/daemon/application_cgroup.h"
#include "tools/daemon/lifeline.h"

namespace litefs {

// A timer of the kernel that signals this process, even while the process is stopped. It lasts until the exit.
class SignalTimer {
 public:
  static constexpr int64_t kNever = INT64_MAX;

  static Result<SignalTimer> create(int signal);
  // By Clock::boottime_ms(), in place of the time before.
  void set(int64_t at_ms) const;

 private:
  timer_t timer_{};
};

class Watchdog {
 public:
  // `deadlines`: a pipe that only the guard can write, with an int64_t for each new deadline.
  Watchdog(int deadlines, const ApplicationCgroup& cgroup) : deadlines_(deadlines), cgroup_(cgroup) {}

  // Raises the process's limit of open files.
  Status start(int64_t until_ms);

 private:
  [[noreturn]] void run();
  void set_deadline(int64_t until_ms) const;
  // False: the guard has died.
  bool read_deadlines() const;
  void attach_lifelines();

  const int deadlines_;
  const ApplicationCgroup& cgroup_;
  SignalTimer killer_;
  std::map<pid_t, Lifeline> lifelines_;  // by process group
  size_t lifelines_max_ = 0;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs

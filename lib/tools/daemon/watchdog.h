// Ends a guarded application if its guard cannot (guard.h). It is a thread of the supervisor, the application's parent.
//
//   - A timer of the kernel kills the supervisor when the guard's last deadline, and the time for a freeze, are over.
//   - Each process group of the application gets two lifelines: the kernel kills the group when the supervisor dies,
//     and stops it when the backstop does (backstop.h). Nothing tells of a new group, so the watchdog looks for them,
//     usually 20 times a second.
//   - If the guard dies, the watchdog kills the application and stops the supervisor.
//
// Thread rule: the supervisor's main thread starts it, and it runs until the process exits.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <ctime>
#include <map>
#include <memory>
#include <vector>

#include "base/result.h"
#include "env/clock.h"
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
  // So long after a guard's deadline, and a moment later, so that the guard can act first.
  void set_behind(int64_t until_ms, int64_t after_ms) const;

 private:
  timer_t timer_{};
};

// Takes the last of the deadlines in a pipe, each an int64_t, if there is one. False: the writer has gone.
bool read_last_deadline(int pipe, int64_t& until_ms);

class Watchdog {
 public:
  struct Settings {
    int deadlines = -1;  // a pipe that only the guard can write
    int backstop = -1;   // Backstop::pipe(); -1: there is none
    int64_t freeze_max_ms = 0;
  };

  Watchdog(const Settings& settings, const ApplicationCgroup& cgroup) : settings_(settings), cgroup_(cgroup) {}

  // Raises the process's limit of open files.
  Status start(int64_t until_ms);
  // Returns when the guard's deadline lies ahead. kCancelled: the guard has died.
  Status wait_for_lease(Clock& clock) const;

 private:
  [[noreturn]] void run();
  // False: the guard has died.
  bool read_deadlines();
  void attach_lifelines();

  const Settings settings_;
  const ApplicationCgroup& cgroup_;
  SignalTimer killer_;
  std::atomic<int64_t> until_ms_{0};
  std::atomic<bool> has_lost_guard_{false};
  std::map<pid_t, std::vector<Lifeline>> lifelines_;  // by process group
  size_t lifelines_max_ = 0;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs

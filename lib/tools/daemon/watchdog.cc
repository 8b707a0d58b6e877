#include "tools/daemon/watchdog.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <thread>
#include <utility>

#include "env/child_process.h"
#include "env/file.h"
#include "env/process.h"
#include "tools/daemon/process_tree.h"

namespace litefs {
namespace {

// From the guard's deadline to the kernel's. It is less than the node's margin to the end of its lease.
constexpr int64_t kBackstopMs = 20;
// The pause between two looks for process groups is this many times the processor time of the last, within the limits.
constexpr int64_t kGroupLookPauseFactor = 100;
constexpr std::chrono::milliseconds kGroupLookPauseMin{50};
constexpr std::chrono::milliseconds kGroupLookPauseMax{2000};
// Each group takes three descriptors, and half of the descriptors stay free.
constexpr size_t kLifelinesMax = 1024;
constexpr size_t kDescriptorsPerLifeline = 6;

std::chrono::nanoseconds thread_processor_time() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

}  // namespace

Result<SignalTimer> SignalTimer::create(int signal) {
  sigevent event{};
  event.sigev_notify = SIGEV_SIGNAL;
  event.sigev_signo = signal;
  SignalTimer timer;
  if (timer_create(CLOCK_BOOTTIME, &event, &timer.timer_) != 0) return errno_error(errno, "make the guard's timer");
  return timer;
}

void SignalTimer::set(int64_t at_ms) const {
  itimerspec at{};
  if (at_ms != kNever) at.it_value = {.tv_sec = at_ms / 1000, .tv_nsec = at_ms % 1000 * 1'000'000};
  timer_settime(timer_, TIMER_ABSTIME, &at, nullptr);
}

void SignalTimer::set_behind(int64_t until_ms, int64_t after_ms) const {
  set(std::min(until_ms, kNever - after_ms - kBackstopMs) + after_ms + kBackstopMs);
}

// Only the last counts: an earlier one that has passed would fire a timer.
bool read_last_deadline(int pipe, int64_t& until_ms) {
  ssize_t size = 0;
  for (int64_t next_ms = 0; (size = read(pipe, &next_ms, sizeof next_ms)) > 0;) until_ms = next_ms;
  return size != 0;
}

Status Watchdog::start(int64_t until_ms) {
  // A supervisor that has been stopped goes on at the guard's death.
  if (!ChildProcess::signal_at_parents_end(SIGCONT)) return errno_error(errno, "watch the application's guard");
  killer_ = TRY(SignalTimer::create(SIGKILL));
  read_last_deadline(settings_.deadlines, until_ms);
  until_ms_ = until_ms;
  killer_.set_behind(until_ms, settings_.freeze_max_ms);
  const size_t descriptors = TRY(raise_open_files_max());
  lifelines_max_ = std::min(kLifelinesMax, descriptors / kDescriptorsPerLifeline);
  thread_ = system_runtime().start_thread("watchdog", [this] { run(); });
  return {};
}

void Watchdog::run() {
  for (auto next_look = std::chrono::steady_clock::now(); read_deadlines();) {
    const auto now = std::chrono::steady_clock::now();
    if (now >= next_look) {
      const std::chrono::nanoseconds before = thread_processor_time();
      attach_lifelines();
      const std::chrono::nanoseconds pause = (thread_processor_time() - before) * kGroupLookPauseFactor;
      next_look = now + std::clamp<std::chrono::nanoseconds>(pause, kGroupLookPauseMin, kGroupLookPauseMax);
    }
    pollfd ready{settings_.deadlines, POLLIN, 0};
    poll(&ready, 1, static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(next_look - now).count()));
  }
  // The signal comes first, so that the supervisor does not start the application again.
  kill(getpid(), SIGTERM);
  for (;; std::this_thread::sleep_for(kGroupLookPauseMin)) {
    cgroup_.kill();
    kill_descendants();
  }
}

Status Watchdog::wait_for_lease(Clock& clock) const {
  // The guard's next deadline comes on another thread, and is rarely waited for.
  while (!has_lost_guard_ && clock.boottime_ms() >= until_ms_) std::this_thread::sleep_for(kGroupLookPauseMin);
  return has_lost_guard_ ? Error(ErrorCode::kCancelled, "its guard has died") : Status();
}

bool Watchdog::read_deadlines() {
  int64_t until_ms = until_ms_;
  const bool has_guard = read_last_deadline(settings_.deadlines, until_ms);
  if (until_ms_.exchange(until_ms) != until_ms) killer_.set_behind(until_ms, settings_.freeze_max_ms);
  has_lost_guard_ = !has_guard;
  return has_guard;
}

void Watchdog::attach_lifelines() {
  // Only a group without members loses its lifeline, whose end would kill them.
  std::erase_if(lifelines_, [](const auto& entry) { return kill(-entry.first, 0) != 0 && errno == ESRCH; });
  for (const ListedProcess& process : descendants()) {
    // A new child is in the supervisor's group for a moment, which may hold the node or the user's shell.
    const pid_t group = getpgid(process.pid);
    if (group <= 1 || group == getpgrp() || lifelines_.contains(group) || lifelines_.size() >= lifelines_max_) continue;
    const auto keep = [&](Result<Lifeline> lifeline) {
      if (lifeline.ok() && lifeline.value().attach(group) == 0)
        lifelines_[group].push_back(std::move(lifeline.value()));
    };
    if (settings_.backstop >= 0) keep(Lifeline::create_on(settings_.backstop, SIGSTOP));
    keep(Lifeline::create(SIGKILL));
  }
}

}  // namespace litefs

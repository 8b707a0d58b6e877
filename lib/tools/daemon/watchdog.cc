#include "tools/daemon/watchdog.h"

#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <thread>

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
// Each takes two descriptors, and half of the descriptors stay free.
constexpr size_t kLifelinesMax = 1024;
constexpr size_t kDescriptorsPerLifeline = 4;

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

Status Watchdog::start(int64_t until_ms) {
  // A supervisor that has been stopped goes on at the guard's death.
  if (prctl(PR_SET_PDEATHSIG, SIGCONT) != 0) return errno_error(errno, "watch the application's guard");
  killer_ = TRY(SignalTimer::create(SIGKILL));
  set_deadline(until_ms);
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
    pollfd ready{deadlines_, POLLIN, 0};
    poll(&ready, 1, static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(next_look - now).count()));
  }
  // The signal comes first, so that the supervisor does not start the application again.
  kill(getpid(), SIGTERM);
  for (;; std::this_thread::sleep_for(kGroupLookPauseMin)) {
    cgroup_.kill();
    kill_descendants();
  }
}

void Watchdog::set_deadline(int64_t until_ms) const {
  killer_.set(std::min(until_ms, SignalTimer::kNever - kBackstopMs) + kBackstopMs);
}

bool Watchdog::read_deadlines() const {
  int64_t until_ms = 0;
  int64_t last_ms = 0;
  ssize_t size = 0;
  // Only the last counts: an earlier one that has passed would fire the timer.
  while ((size = read(deadlines_, &until_ms, sizeof until_ms)) > 0) last_ms = until_ms;
  if (last_ms != 0) set_deadline(last_ms);
  return size != 0;
}

void Watchdog::attach_lifelines() {
  // Only a group without members loses its lifeline, whose end would kill them.
  std::erase_if(lifelines_, [](const auto& entry) { return kill(-entry.first, 0) != 0 && errno == ESRCH; });
  for (const ListedProcess& process : descendants()) {
    // A new child is in the supervisor's group for a moment, which may hold the node or the user's shell.
    const pid_t group = getpgid(process.pid);
    if (group <= 1 || group == getpgrp() || lifelines_.contains(group) || lifelines_.size() >= lifelines_max_) continue;
    Result<Lifeline> lifeline = Lifeline::create(SIGKILL);
    if (lifeline.ok() && lifeline.value().attach(group) == 0) lifelines_.emplace(group, std::move(lifeline.value()));
  }
}

}  // namespace litefs

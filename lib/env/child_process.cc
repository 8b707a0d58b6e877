#include "env/child_process.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <poll.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <map>

#include "base/mutex.h"
#include "base/text.h"
#include "env/descriptor.h"
#include "env/file.h"
#include "env/per_process.h"
#include "env/quiet_signals.h"

namespace litefs {

struct ChildProcess::State {
  std::optional<pid_t> pid;    // nothing: it is being started
  std::map<pid_t, int> ended;  // statuses as waitpid() gives them. Until the pid is known, those of all children
};

namespace {

constexpr int kLostStatus = -1;
constexpr int kClosesMax = 65'536;  // with neither close_range() nor /proc
constexpr std::chrono::milliseconds kChildLookEvery{50}, kCancelledChildMax{10'000}, kKilledChildMax{3000};
// A stop of a traced process hides the ends behind it, until the tracer has taken it.
constexpr int kTracedStopsMax = 20'000;
constexpr timespec kTracedStopPause{.tv_sec = 0, .tv_nsec = 50'000};

struct Children {
  Mutex mutex;  // a leaf. It guards the states too
  std::vector<std::weak_ptr<ChildProcess::State>> states GUARDED_BY(mutex);
};

std::chrono::milliseconds time_since(std::chrono::steady_clock::time_point begun) {
  return std::chrono::floor<std::chrono::milliseconds>(std::chrono::steady_clock::now() - begun);
}

pid_t spawn_program(const ChildProcess::Program& program) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  std::vector<Descriptor> copies;  // above the targets, so that no dup2() overwrites the source of another
  const int count = static_cast<int>(program.descriptors.size());
  int error = 0;
  for (int target = 0; target < count && error == 0; ++target) {
    const int source = program.descriptors[static_cast<size_t>(target)];
    if (source == ChildProcess::kNull)
      error = posix_spawn_file_actions_addopen(&actions, target, "/dev/null", O_RDWR, 0);
    if (source < 0) continue;
    const int copy = copies.emplace_back(fcntl(source, F_DUPFD_CLOEXEC, count)).get();
    error = copy < 0 ? errno : posix_spawn_file_actions_adddup2(&actions, copy, target);
  }
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);  // with an empty set of blocked signals
  const int flags = (program.has_own_group ? POSIX_SPAWN_SETPGROUP : 0) |
                    (program.keeps_blocked_signals ? 0 : POSIX_SPAWN_SETSIGMASK);
  posix_spawnattr_setflags(&attributes, static_cast<short>(flags));
  const std::vector<char*> words = ChildProcess::pointers_to(program.words);
  pid_t pid = 0;
  if (error == 0) {
    error = posix_spawnp(&pid, program.path ? program.path : words[0], &actions, &attributes, words.data(),
                         program.environment ? ChildProcess::pointers_to(*program.environment).data() : environ);
  }
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  errno = error;
  return error == 0 ? pid : -1;
}

}  // namespace

// No lock is held during the start, which may wait for a disk.
Result<ChildProcess> ChildProcess::start(const std::string& what, const std::function<pid_t()>& make,
                                         const std::function<void()>& body) {
  Children& children = per_process<Children>();
  ChildProcess child;
  State& state = *(child.state_ = std::make_shared<State>());
  {
    MutexLock lock(children.mutex);
    std::erase_if(children.states, [](const std::weak_ptr<State>& each) { return each.expired(); });
    children.states.push_back(child.state_);
  }
  const pid_t pid = make();
  if (pid < 0) return errno_error(errno, what);
  if (pid == 0) {
    state.pid = 0;
    if (!body) return ChildProcess();
    body();
    for (;;) syscall(SYS_exit_group, 0);  // past what a sanitizer does at _exit()
  }
  MutexLock lock(children.mutex);
  state.pid = pid;
  std::erase_if(state.ended, [pid](const auto& each) { return each.first != pid; });
  return child;
}

Result<ChildProcess> ChildProcess::spawn(const std::string& what, const Program& program) {
  return start(what, std::bind_front(spawn_program, program), nullptr);
}

Result<ChildProcess> ChildProcess::fork(const std::string& what, const std::function<void()>& body) {
  return start(what, ::fork, body);
}

Result<ChildProcess> ChildProcess::clone(const std::string& what, int flags, const std::function<void()>& body) {
  const QuietSignals quiet;
  const auto make = [flags] {
    const auto pid = static_cast<pid_t>(syscall(SYS_clone, flags, nullptr, nullptr, nullptr, nullptr));
    if (pid == 0) setsid();
    return pid;
  };
  return start(what, make, body);
}

Result<ChildProcess::Outcome> ChildProcess::run(const std::string& what, Program program, const Limits& limits) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return errno_error(errno, what);
  Descriptor reader(ends[0]), writer(ends[1]);
  std::ranges::replace(program.descriptors, kOutput, writer.get());
  const ChildProcess child = TRY(spawn(what, program));
  writer.reset();
  const auto begun = std::chrono::steady_clock::now();
  Outcome outcome;
  bool is_cancelled = false;
  for (std::chrono::milliseconds time_max = limits.time_max; time_since(begun) < time_max;) {
    outcome.exit_code = child.wait(kChildLookEvery * int{!reader.valid()});
    pollfd ready{reader.get(), POLLIN, 0};
    char part[PIPE_BUF];
    const int wait_ms = outcome.exit_code || !reader.valid() ? 0 : static_cast<int>(kChildLookEvery.count());
    const ssize_t size = poll(&ready, 1, wait_ms) > 0 ? read(reader.get(), part, sizeof part) : -1;
    if (size > 0) outcome.output.append(part, std::min<size_t>(size, limits.output_bytes_max - outcome.output.size()));
    if (size <= 0 && outcome.exit_code) break;
    if (size == 0) reader.reset();
    if (is_cancelled || !limits.is_cancelled || !limits.is_cancelled()) continue;
    is_cancelled = true;
    child.signal(SIGTERM);
    time_max = std::min(time_max, time_since(begun) + kCancelledChildMax);
  }
  child.kill();
  return outcome;
}

void ChildProcess::reap_all() {
  for (int stops = 0; stops < kTracedStopsMax;) {
    siginfo_t event{};
    // With __WNOTHREAD only the stops of this thread's own children are in the way.
    if (waitid(P_ALL, 0, &event, WEXITED | WNOHANG | WNOWAIT | (stops != 0 ? __WNOTHREAD : 0)) != 0 ||
        event.si_pid == 0)
      return;
    if (is_end(event)) {
      reap(event.si_pid);
    } else {
      ++stops;
      nanosleep(&kTracedStopPause, nullptr);
    }
  }
}

void ChildProcess::reap(pid_t pid) {
  Children& children = per_process<Children>();
  MutexLock lock(children.mutex);
  int status = 0;
  if (waitpid(pid, &status, WNOHANG | __WALL) != pid) return;
  for (const std::weak_ptr<State>& each : children.states) {
    if (const auto state = each.lock(); state && state->pid.value_or(pid) == pid) state->ended.emplace(pid, status);
  }
}

bool ChildProcess::is_end(const siginfo_t& event) {
  return event.si_code == CLD_EXITED || event.si_code == CLD_KILLED || event.si_code == CLD_DUMPED;
}

std::vector<char*> ChildProcess::pointers_to(const std::vector<std::string>& words) {
  std::vector<char*> pointers(words.size() + 1, nullptr);
  for (size_t i = 0; i < words.size(); ++i) pointers[i] = const_cast<char*>(words[i].c_str());
  return pointers;
}

void ChildProcess::detach(const char* name) {
  setpgid(0, 0);
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, nullptr);
  prctl(PR_SET_NAME, name);
}

bool ChildProcess::keep_only(std::initializer_list<int> descriptors) {
  int next = 0;
  for (const int source : descriptors) {
    if (source != kSame && dup2(source, next) < 0) return false;
    ++next;
  }
  if (close_from(next, false) == 0) return true;
  while (next < kClosesMax) close(next++);
  return true;
}

int ChildProcess::close_from(int first, bool at_exec) {
  // By number, as an application's C library may lack these functions. gVisor refuses ~0U.
  if (syscall(SYS_close_range, first, INT_MAX, at_exec ? CLOSE_RANGE_CLOEXEC : 0U) == 0) return 0;
  // That flag came with Linux 5.11, and a container's seccomp filter may refuse the call.
  const Descriptor list(open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!list.valid()) return errno;
  alignas(dirent64) char entries[4096];
  ssize_t size = 0;
  while ((size = syscall(SYS_getdents64, list.get(), entries, sizeof entries)) > 0) {
    for (ssize_t at = 0; at < size;) {
      const auto* entry = reinterpret_cast<const dirent64*>(entries + at);
      if (int64_t fd = 0; read_number(entry->d_name, 10, fd) && fd >= first && fd != list.get())
        at_exec ? fcntl(static_cast<int>(fd), F_SETFD, FD_CLOEXEC) : close(static_cast<int>(fd));
      at += entry->d_reclen;
    }
  }
  return size < 0 ? errno : 0;
}

bool ChildProcess::signal_at_parents_end(int signal) { return prctl(PR_SET_PDEATHSIG, signal) == 0; }

pid_t ChildProcess::pid() const { return state_ ? state_->pid.value_or(0) : 0; }

std::optional<int> ChildProcess::exit_code() const {
  MutexLock lock(per_process<Children>().mutex);
  if (!state_ || state_->ended.empty()) return std::nullopt;
  const int status = state_->ended.begin()->second;
  return status == kLostStatus ? -1 : WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

bool ChildProcess::has_died_of(int signal) const {
  return exit_code() == 128 + signal && !WIFEXITED(state_->ended.begin()->second);
}

std::optional<int> ChildProcess::wait(std::chrono::milliseconds time_max) const {
  for (const auto begun = std::chrono::steady_clock::now(); state_ && !exit_code(); poll(nullptr, 0, 1)) {
    siginfo_t event{};
    const int flags = WEXITED | WNOWAIT | __WALL | (time_max == kForEver ? 0 : WNOHANG);
    const bool is_over = waitid(P_PID, static_cast<id_t>(pid()), &event, flags) != 0 ? errno != EINTR : is_end(event);
    MutexLock lock(per_process<Children>().mutex);
    int status = kLostStatus;
    if (is_over && state_->ended.empty() && waitpid(pid(), &status, WNOHANG | __WALL) != 0)
      state_->ended[pid()] = status;
    if (!state_->ended.empty() || time_since(begun) >= time_max) break;
  }
  return exit_code();
}

void ChildProcess::signal(int signal) const {
  MutexLock lock(per_process<Children>().mutex);
  if (state_ && state_->ended.empty()) ::kill(pid(), signal);
}

void ChildProcess::kill() const {
  if (wait({})) return;
  signal(SIGKILL);
  wait(kKilledChildMax);
}

}  // namespace litefs

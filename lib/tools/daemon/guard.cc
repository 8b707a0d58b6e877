#include "tools/daemon/guard.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <optional>
#include <thread>
#include <utility>

#include "base/backoff.h"
#include "base/text.h"
#include "env/file.h"
#include "env/process.h"
#include "node/core/standby_protocol.h"
#include "tools/daemon/application_cgroup.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/preload.h"
#include "tools/daemon/service_manager.h"
#include "tools/daemon/watchdog.h"

namespace litefs {
namespace {

// Nothing tells of a node that begins to listen, or of a lock that is given back.
constexpr int64_t kGuardLookMs = 50;
// A guard that is stopped while the application runs is continued at the deadline, or after this long.
constexpr int64_t kGuardStoppedMaxMs = 2000;
// A node that has died cannot wait for the application's end, so that end is short.
constexpr int64_t kOrphanedMaxMs = 2000;
constexpr int64_t kNoDeadline = INT64_MAX;

std::string guard_variable(pid_t guard) { return "LITEFS_GUARD_PID=" + std::to_string(guard); }

class Guard {
 public:
  Guard(const GuardSettings& settings, Signals& signals) : settings_(settings), signals_(signals) {}

  Result<int> run() {
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) return errno_error(errno, "set up the application's guard");
    waker_ = TRY(SignalTimer::create(SIGCONT));
    ApplicationCgroup::remove_abandoned();
    notify_service_manager("READY=1", log_);
    int code = 0;
    while (!is_ending_) {
      if (!node_.valid()) TRY(connect_to_node());
      if (node_.valid() && is_asked_to_stop_) node_.reset();
      if (!node_.valid() || now_ms() >= until_ms_ || !lock_application()) {
        wait_once(node_.valid() && until_ms_ == 0 ? kNoDeadline : now_ms() + kGuardLookMs);
        continue;
      }
      code = TRY(run_application());
    }
    return code;
  }

 private:
  int64_t now_ms() { return clock_->boottime_ms(); }

  // By a descriptor of the directory, whose path may be too long for an address. A node that is away is no error.
  Status connect_to_node() {
    until_ms_ = 0;
    is_asked_to_stop_ = false;
    line_.clear();
    const Descriptor directory(open(settings_.data_dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    ("/proc/self/fd/" + std::to_string(directory.get()) + "/" + kStandbySocketName)
        .copy(address.sun_path, sizeof address.sun_path - 1);
    Descriptor socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
      const Error why = errno_error(errno, "connect to " + settings_.data_dir + "/" + kStandbySocketName);
      if (why.system_error() == EACCES && ++refusals_ * kGuardLookMs > kOrphanedMaxMs)
        return why.with_message(why.message() + "; run as a user who may write the directory of the databases");
      if (!std::exchange(has_told_of_absence_, true)) log_.info("the application waits for its node").error(why);
      return {};
    }
    has_told_of_absence_ = false;
    refusals_ = 0;
    node_ = std::move(socket);
    int64_t stop_timeout_ms = 0;
    for (const ExecCommand& command : settings_.commands)
      stop_timeout_ms = std::max(stop_timeout_ms, command.stop_timeout_ms);
    say(std::string(kStandbyHello) + std::to_string(stop_timeout_ms));
    return {};
  }

  void say(const std::string& line) const { send(node_.get(), (line + "\n").data(), line.size() + 1, MSG_NOSIGNAL); }

  // The guard of a node that was killed may still be ending the same application. Only processes that can see each
  // other's ports could be in each other's way then, and these share the names of abstract sockets.
  bool lock_application() {
    std::string application = settings_.data_dir;
    for (const std::string& word : settings_.commands.back().argv) application += '\0' + word;
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    ("litefs-guard-" + hex16(std::hash<std::string>()(application)))
        .copy(address.sun_path + 1, sizeof address.sun_path - 1);
    lock_ = Descriptor(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    return bind(lock_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
  }

  Result<int> run_application() {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return errno_error(errno, "start the application");
    Descriptor from_guard(ends[0]);
    Descriptor to_watchdog(ends[1]);
    // A script may have started other programs before it became the guard.
    const ChildFilter is_of_run = started_from_now();
    ApplicationCgroup::remove_abandoned();
    const ApplicationCgroup cgroup = ApplicationCgroup::create();
    const pid_t guard = getpid();
    set_waker();
    supervisor_ = fork();
    if (supervisor_ < 0) return errno_error(errno, "start the application");
    if (supervisor_ == 0) {
      to_watchdog.reset();
      be_supervisor(guard, from_guard.get(), cgroup);
    }
    from_guard.reset();
    bool is_stopping = false;
    std::optional<int> status;
    for (int64_t sent_ms = until_ms_; !(status = reap()) && now_ms() < until_ms_;) {
      if (sent_ms != until_ms_ && write(to_watchdog.get(), &until_ms_, sizeof until_ms_) > 0) sent_ms = until_ms_;
      if ((is_asked_to_stop_ || is_ending_) && !std::exchange(is_stopping, true)) kill(supervisor_, SIGTERM);
      set_waker();
      wait_once(std::min(until_ms_, now_ms() + kGuardStoppedMaxMs / 2));
    }
    if (!status) kill(supervisor_, SIGKILL);
    supervisor_ = 0;
    end_processes(cgroup, is_of_run);
    lock_.reset();
    node_.reset();
    if (!status || (WIFSIGNALED(*status) && WTERMSIG(*status) == SIGKILL)) {
      log_.warning(now_ms() < until_ms_
                       ? "the application is killed, as its supervisor was late or has been killed"
                       : "the application is killed, as its node is not known to be the primary any more");
      return 0;
    }
    if (!is_stopping) is_ending_ = true;
    if (!is_ending_) return 0;
    return WIFEXITED(*status) ? WEXITSTATUS(*status) : 128 + WTERMSIG(*status);
  }

  void set_waker() { waker_.set(std::min(until_ms_, now_ms() + kGuardStoppedMaxMs)); }

  // In the child of fork(). It keeps the node's socket and the lock open, so a guard that dies does not hang up before
  // its application has ended.
  [[noreturn]] void be_supervisor(pid_t guard, int deadlines, const ApplicationCgroup& cgroup) {
    unsetenv("NOTIFY_SOCKET");  // NOLINT(concurrency-mt-unsafe): one thread. The end of a run does not end the service
    Supervision supervision{.commands = settings_.commands, .candidate = true, .node_failed = nullptr};
    supervision.child.is_guarded = true;
    supervision.child.cgroup = cgroup.entrance();
    supervision.crash_loop = [this](std::chrono::milliseconds) { say(std::string(kStandbyFailing)); };
    Watchdog watchdog(deadlines, cgroup);
    const Result<int> code = [&]() -> Result<int> {
      if (wants_preload(settings_.data_dir)) supervision.child.variables = TRY(preload_variables(settings_.data_dir));
      supervision.child.variables.push_back(guard_variable(guard));
      supervision.child.descriptors = TRY(open_files_limit());
      // Under gVisor an inherited signalfd goes on with the parent's signals.
      const std::unique_ptr<Signals> signals = TRY(Signals::create());
      TRY(watchdog.start(until_ms_));
      return supervise(supervision, *signals, log_);
    }();
    if (!code.ok()) log_.error("the application cannot be started").error(code.error());
    prctl(PR_SET_CHILD_SUBREAPER, 1);  // supervise() has taken that back
    end_processes(cgroup, nullptr);
    _exit(code.ok() ? code.value() : 1);
  }

  // The supervisor's status as waitpid() gives it, once it has ended.
  std::optional<int> reap() const {
    int status = 0;
    for (pid_t pid = 0; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
      if (pid == supervisor_) return status;
    }
    return std::nullopt;
  }

  // Returns only when all are dead: until then the node must not hand the lease on.
  void end_processes(const ApplicationCgroup& cgroup, const ChildFilter& accepts) {
    cgroup.kill();
    int64_t warn_at_ms = now_ms() + kOrphanedMaxMs;
    Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds{kGuardLookMs});
    while (kill_descendants(accepts)) {
      std::this_thread::sleep_for(pauses.next());
      while (waitpid(-1, nullptr, WNOHANG) > 0) {
      }
      if (now_ms() < warn_at_ms) continue;
      log_.warning("a process of the application outlives SIGKILL: it hangs in the kernel, or is another user's");
      warn_at_ms = kNoDeadline;
    }
    cgroup.remove();
  }

  void wait_once(int64_t until_ms) {
    pollfd ready[] = {{signals_.descriptor(), POLLIN, 0}, {node_.get(), POLLIN, 0}};
    poll(ready, std::size(ready), static_cast<int>(std::clamp<int64_t>(until_ms - now_ms(), 0, INT32_MAX)));
    if (ready[1].revents != 0) read_node();
    if (ready[0].revents == 0) return;
    const Signals::Event event = signals_.wait(std::chrono::steady_clock::now());
    if (event.stops() && std::exchange(is_ending_, true)) until_ms_ = 0;  // a second signal kills
    const bool is_applications = event.signal == SIGUSR1 || event.signal == SIGUSR2;
    if (is_applications && supervisor_ > 0) kill(supervisor_, event.signal);
  }

  void read_node() {
    char byte[512];
    ssize_t size = 0;
    while ((size = recv(node_.get(), byte, sizeof byte, 0)) > 0) {
      for (const char c : std::string_view(byte, static_cast<size_t>(size))) {
        c == '\n' ? take_line(std::exchange(line_, "")) : line_.push_back(c);
      }
    }
    if (size < 0 && errno == EAGAIN) return;
    node_.reset();
    is_asked_to_stop_ = true;
    until_ms_ = std::min(until_ms_, now_ms() + kOrphanedMaxMs);
  }

  void take_line(const std::string& line) {
    const bool stops = line.starts_with(kStandbyStop);
    uint64_t until_ms = 0;
    if ((!stops && !line.starts_with(kStandbyRun)) || !read_number(line.substr(line.find(' ') + 1), 10, until_ms))
      return;
    is_asked_to_stop_ = is_asked_to_stop_ || stops;
    until_ms_ = static_cast<int64_t>(until_ms);
  }

  const GuardSettings& settings_;
  Signals& signals_;
  const std::unique_ptr<Clock> clock_ = system_clock();
  const Log log_{terminal_log_sink(*clock_, settings_.log)};
  SignalTimer waker_;
  Descriptor node_;
  Descriptor lock_;
  std::string line_;
  int64_t until_ms_ = 0;  // for so long the application may run
  int64_t refusals_ = 0;
  pid_t supervisor_ = 0;
  bool is_asked_to_stop_ = false;  // by the node, or by its end
  bool is_ending_ = false;         // the guard itself
  bool has_told_of_absence_ = false;
};

}  // namespace

Result<int> run_guard(const GuardSettings& settings) {
  const std::unique_ptr<Signals> signals = TRY(Signals::create());
  return Guard(settings, *signals).run();
}

ChildFilter left_by_guard(pid_t guard) {
  return [variable = guard_variable(guard)](const ListedProcess& child) { return child.has_variable(variable); };
}

// DATA TIMESTAMPS JSON, and for each command: RESTART DELAY_MS TIMEOUT_MS COUNT WORD...
std::vector<ExecCommand> with_guard(const Options& options, bool is_candidate) {
  std::vector<ExecCommand> commands;
  ExecCommand guard{.argv = {"/proc/self/exe", kGuardWord, options.data_dir, options.log_timestamps ? "1" : "0",
                             options.program.log_json ? "1" : "0"},
                    .restart = ExecRestart::kIfKilled,
                    .restart_delay_ms = kGuardLookMs,
                    .stop_timeout_ms = 0};
  for (const ExecCommand& command : options.exec) {
    if (!command.if_primary) commands.push_back(command);
    if (!command.if_primary || (command.if_candidate && !is_candidate)) continue;
    for (const int64_t number : {int64_t{static_cast<int>(command.restart)}, command.restart_delay_ms,
                                 command.stop_timeout_ms, int64_t{std::ssize(command.argv)}}) {
      guard.argv.push_back(std::to_string(number));
    }
    guard.argv.insert(guard.argv.end(), command.argv.begin(), command.argv.end());
    guard.stop_timeout_ms = std::max(guard.stop_timeout_ms, command.stop_timeout_ms + kOrphanedMaxMs);
  }
  if (guard.stop_timeout_ms != 0) commands.push_back(std::move(guard));
  return commands;
}

Result<GuardSettings> read_guard_words(const std::vector<std::string>& words) {
  const Error wrong(ErrorCode::kInvalid,
                    std::string(kGuardWord) + " is for the node's own use; see 'litefs run -help'");
  constexpr size_t kFirstCommandAt = 3;
  if (words.size() <= kFirstCommandAt) return wrong;
  GuardSettings settings{words[0], {}, {.timestamps = words[1] == "1", .json = words[2] == "1"}};
  for (auto next = words.begin() + kFirstCommandAt; next != words.end();) {
    uint64_t numbers[4] = {};
    for (uint64_t& number : numbers) {
      if (next == words.end() || !read_number(*next++, 10, number)) return wrong;
    }
    const auto [restart, delay_ms, timeout_ms, count] = numbers;
    if (count == 0 || std::cmp_greater(count, words.end() - next)) return wrong;
    const auto first = std::exchange(next, next + static_cast<ptrdiff_t>(count));
    settings.commands.push_back({.argv = {first, next},
                                 .restart = static_cast<ExecRestart>(restart),
                                 .restart_delay_ms = static_cast<int64_t>(delay_ms),
                                 .stop_timeout_ms = static_cast<int64_t>(timeout_ms)});
  }
  return settings;
}

}  // namespace litefs

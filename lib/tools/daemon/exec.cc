#include "tools/daemon/exec.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <sstream>
#include <utility>

#include "base/backoff.h"
#include "env/child_process.h"
#include "env/descriptor.h"
#include "env/file.h"
#include "tools/daemon/application_tracer.h"
#include "tools/daemon/guard.h"
#include "tools/daemon/process_tree.h"
#include "tools/daemon/program_file.h"
#include "tools/daemon/service_manager.h"

namespace litefs {
namespace {

using Instant = std::chrono::steady_clock::time_point;
using RunState = ApplicationStatus::State;

constexpr std::chrono::seconds kReportEvery{1};
constexpr std::chrono::seconds kKilledMax{10};
// Processes that have got SIGINT or SIGQUIT get SIGTERM only after this long. A script's background jobs ignore both.
constexpr std::chrono::seconds kInterruptedMax{2};
// Nothing tells of a process that leaves its group, or of a drained application.
constexpr std::chrono::milliseconds kExecLookEvery{20};
// The pause before a restart doubles up to this. A command that has run for as long begins with the first pause again.
constexpr std::chrono::milliseconds kRestartPauseMax{30'000};
// A command crashes in a loop if it fails twice in a row before it has run for this long.
constexpr std::chrono::milliseconds kStableAfter{10'000};
// The same for a server whose work another node can take over.
constexpr std::chrono::milliseconds kServerStableAfter{30'000};

// What the new process does before it becomes the application. After fork() in a process with threads, only
// async-signal-safe calls: everything is prepared.
struct ChildStart {
  const ProcessGroup& group;
  char* const* argv;
  char* const* envp;
  const rlimit* descriptors;
  int cgroup;
  std::array<int, 2> streams;  // as OutputRelay::streams()
  const std::string& directory;
  bool awaits_tracer;  // by kTracedWord

  int run() const {
    if (const int failed = group.enter()) return failed;
    // Outside the cgroup the guard still finds the application, as a descendant.
    [[maybe_unused]] const bool has_joined = cgroup >= 0 && write(cgroup, "0", 1) == 1;
    struct sigaction defaults = {};
    defaults.sa_handler = SIG_DFL;
    for (int signal : {SIGPIPE, SIGCHLD, SIGTERM, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2}) {
      if (sigaction(signal, &defaults, nullptr) != 0) return errno;
    }
    sigset_t blocked;
    sigemptyset(&blocked);
    if (awaits_tracer) sigaddset(&blocked, SIGCONT);
    if (sigprocmask(SIG_SETMASK, &blocked, nullptr) != 0) return errno;
    if (streams[0] >= 0 && dup2(streams[0], STDOUT_FILENO) < 0) return errno;
    if (streams[1] >= 0 && dup2(streams[1], STDERR_FILENO) < 0) return errno;
    // All of ours are close-on-exec; this is for those of libraries. An application that kept the FUSE device
    // open would keep a dead mount from ever answering.
    if (const int failed = ChildProcess::close_from(STDERR_FILENO + 1, true)) return failed;
    if (descriptors && setrlimit(RLIMIT_NOFILE, descriptors) != 0) return errno;
    // If it fails, as for a user who may not enter it, the directory stays the one that this process has.
    [[maybe_unused]] const bool has_entered = !directory.empty() && chdir(directory.c_str()) == 0;
    execvpe(argv[0], argv, envp);
    return errno;
  }
};

// A command's own process, with all that belong to it.
class CommandProcess : public ChildProcess {
 public:
  CommandProcess(ChildProcess own, std::unique_ptr<ProcessGroup> group)
      : ChildProcess(std::move(own)), group_(std::move(group)) {}
  const ProcessGroup& group() const { return *group_; }

 private:
  std::unique_ptr<ProcessGroup> group_;
};

// Searches PATH for argv[0]. kNotFound, kReadOnly (no permission) or kIo when it cannot be run.
Result<std::unique_ptr<CommandProcess>> start_command(std::vector<std::string> argv, const ChildSettings& settings) {
  CHECK(!argv.empty());
  const std::string what = "exec: run '" + argv[0] + "'";
  const bool awaits_tracer =
      settings.tracer && settings.tracer->traces_start() && access(find_program(argv[0]).c_str(), X_OK) == 0;
  if (awaits_tracer) argv.insert(argv.begin(), {"/proc/self/exe", kTracedWord});
  std::vector<std::string> variables = settings.variables;
  for (char** entry = environ; *entry; ++entry) {
    const auto replaces = [&](const std::string& variable) {
      return std::string_view(*entry).starts_with(variable.substr(0, variable.find('=') + 1));
    };
    if (std::ranges::none_of(settings.variables, replaces)) variables.emplace_back(*entry);
  }
  const std::vector<char*> pointers = ChildProcess::pointers_to(argv), envp = ChildProcess::pointers_to(variables);
  int report[2];  // gets the errno of a failure; closed by exec
  if (pipe2(report, O_CLOEXEC) != 0) return errno_error(errno, what);
  Descriptor from(report[0]), to(report[1]);
  std::unique_ptr<ProcessGroup> group = TRY(ProcessGroup::create(settings.is_guarded));
  const ChildStart start{*group,
                         pointers.data(),
                         envp.data(),
                         settings.descriptors ? &*settings.descriptors : nullptr,
                         settings.cgroup,
                         settings.output ? settings.output->streams() : std::array{-1, -1},
                         settings.directory,
                         awaits_tracer};
  const ChildProcess child = TRY(ChildProcess::fork(what, [&] {
    const int failed = start.run();
    _exit(write(to.get(), &failed, sizeof failed) == sizeof failed ? 127 : 126);
  }));
  group->set_leader(child.pid());
  to.reset();
  int error = 0;
  const ssize_t size = TEMP_FAILURE_RETRY(read(from.get(), &error, sizeof error));
  if (size == 0) {
    if (settings.tracer) awaits_tracer ? settings.tracer->release_start(child) : settings.tracer->settle();
    return std::make_unique<CommandProcess>(child, std::move(group));
  }
  if (size < 0) error = errno;
  child.wait(ChildProcess::kForEver);
  return errno_error(error, what);
}

bool is_restarted(const ExecCommand& command, int code) {
  return command.restart == ExecRestart::kAlways || (command.restart == ExecRestart::kOnFailure && code != 0) ||
         (command.restart == ExecRestart::kIfKilled && code == 128 + SIGKILL);
}

// How far the end of one command's processes has come.
struct Ending {
  std::optional<Instant> kill_at = std::nullopt;  // set when they are to end
  int held_signal = 0;                            // to be forwarded when the application is drained
  int group_signal = 0;                           // the last that the whole group has got
  bool killed = false;
  bool abandoned = false;
};

class Supervisor {
 public:
  Supervisor(const Supervision& supervision, Signals& signals, const Log& log)
      : supervision_(supervision), signals_(signals), log_(log) {}

  Result<int> run() {
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) return errno_error(errno, "exec: become a subreaper");
    const Result<int> code = run_commands();
    supervision_.wind_down();
    for (; !earlier_.empty(); earlier_.pop_back()) {
      child_ = std::move(earlier_.back());
      ending_ = {};
      end_group();
    }
    prctl(PR_SET_CHILD_SUBREAPER, 0);
    return code;
  }

 private:
  Result<int> run_commands() {
    for (const ExecCommand& command : supervision_.commands) {
      const bool is_last = &command == &supervision_.commands.back();
      if (is_last) supervision_.before_last();
      if (command.if_candidate && !supervision_.candidate) {
        log_.info("exec skipped, this node is not a candidate").kv("command", command_line_of(command));
        continue;
      }
      const Result<int> code = run_with_restarts(command, is_last);
      if (node_failed_) return 1;
      if (stop_asked_ || (is_last && code.ok())) return code;
      if (code.ok() && code.value() == 0) continue;
      return supervision_.exit_on_error ? code : stay_after(code);
    }
    become_ready();
    idle(std::nullopt);
    return node_failed_ ? 1 : 0;
  }

  Result<int> run_with_restarts(const ExecCommand& command, bool is_last) {
    const std::chrono::milliseconds first_pause(command.restart_delay_ms);
    stop_max_ = std::chrono::milliseconds(command.stop_timeout_ms);
    bool has_crashed = false;
    const ChildFilter is_of_command = supervision_.child.is_guarded ? started_from_now() : nullptr;
    for (Backoff pauses(first_pause, std::max(first_pause, kRestartPauseMax));;) {
      TRY(supervision_.before_start(is_last));
      const auto begun = std::chrono::steady_clock::now();
      const auto [code, ended] = TRY(run_once(command, is_last));
      if (!is_restarted(command, code) || is_ending()) return code;
      if (is_of_command) end_daemons(is_of_command);
      const auto now = std::chrono::steady_clock::now();
      if (now - begun >= kRestartPauseMax) pauses.reset();
      const Backoff::Pause pause = pauses.next();
      const bool is_crash = is_last && supervision_.is_server ? ended - begun < kServerStableAfter
                                                              : code != 0 && ended - begun < kStableAfter;
      const bool had_crashed = std::exchange(has_crashed, is_crash);
      const bool is_told = is_last || supervision_.child.is_guarded;
      if (is_told && had_crashed && has_crashed) supervision_.crash_loop(pause + kStableAfter);
      log_.warning("exec will be started again").kv("command", command_line_of(command)).kv("pause_ms", pause.count());
      idle(now + pause);
      if (is_ending()) return code;
    }
  }

  // Answers the exit code, and when the command's own process has ended.
  Result<std::pair<int, Instant>> run_once(const ExecCommand& command, bool is_last) {
    const std::string line = command_line_of(command);
    const bool is_guard = command.argv.size() > 1 && command.argv[1] == kGuardWord;
    ChildSettings settings = supervision_.child;
    if (is_guard) settings.output = nullptr;
    RunReporter reporter(is_guard ? nullptr : supervision_.report, settings.output, command, is_last);
    auto started = start_command(command.argv, settings);
    if (!started.ok()) reporter.ended(RunState::kFailed, "cannot be started: " + started.error().message());
    // A guard's node has a vote, and another node may be able to start the application.
    if (!started.ok() && supervision_.child.is_guarded && command.restart == ExecRestart::kAlways) {
      log_.error("the application cannot be started").error(started.error());
      return std::pair(kNotStartedCode, std::chrono::steady_clock::now());
    }
    child_ = TRY(std::move(started));
    ending_ = {};
    reporter.started(child_->pid());
    if (is_guard) log_.info("the application runs whenever this node is the primary").kv("guard_pid", child_->pid());
    if (!is_guard) log_.info("exec started").kv("command", line).kv("pid", child_->pid());
    if (is_last && !is_ready_) become_ready();
    const pid_t pid = child_->pid();
    const int code = wait_for_child(reporter);
    const Instant ended = std::chrono::steady_clock::now();
    if (is_ending()) {
      reporter.ended(RunState::kStopped, ending_.killed ? "was killed, as it did not end within its stop-timeout" : "");
    } else {
      code != 0 || (is_last && supervision_.is_server) ? reporter.failed(code) : reporter.ended(RunState::kEnded);
    }
    if (!is_guard || code != 0) log_.info("exec ended").kv("command", line).kv("exit_code", code);
    const bool again = is_restarted(command, code);
    if (is_last && !again) supervision_.wind_down();
    if (is_last || again || code != 0 || is_ending()) {
      end_group();
    } else if (child_->group().is_empty()) {
      child_.reset();
    } else {
      earlier_.push_back(std::move(child_));
    }
    if (is_guard && code != 0) end_daemons(left_by_guard(pid));
    return std::pair(code, ended);
  }

  int stay_after(const Result<int>& failure) {
    supervision_.before_last();
    supervision_.gave_up();
    log_.error("exec has failed; the node goes on without it, as exit-on-error is false")
        .kv("error", failure.ok() ? "exit code " + std::to_string(failure.value()) : failure.error().message());
    idle(std::nullopt);
    return failure.ok() ? failure.value() : 1;
  }

  bool is_ending() const { return stop_asked_ || node_failed_; }

  void become_ready() {
    is_ready_ = true;
    notify_service_manager("READY=1", log_);
  }

  // Takes signals while no command runs.
  void idle(std::optional<std::chrono::steady_clock::time_point> until) {
    while (!is_ending()) {
      const Signals::Event event = signals_.wait(until);
      if (event.kind == Signals::Event::Kind::kTimedOut) return;
      handle(event);
    }
  }

  void reload() {
    if (!is_ready_ || is_ending()) return supervision_.reload();
    const auto now_us = std::chrono::steady_clock::now().time_since_epoch() / std::chrono::microseconds(1);
    notify_service_manager("RELOADING=1\nMONOTONIC_USEC=" + std::to_string(now_us), log_);
    supervision_.reload();
    become_ready();
  }

  int wait_for_child(RunReporter& reporter) {
    for (Instant report_at = std::chrono::steady_clock::now() + kReportEvery;;) {
      // SIGCHLDs are merged, and other children (fusermount3) send them too: only this tells.
      if (std::optional<int> code = child_->wait({})) return *code;
      if (ending_.abandoned) return 128 + SIGKILL;
      if (ending_.held_signal != 0 && supervision_.is_drained()) forward_stop(std::exchange(ending_.held_signal, 0));
      const Instant now = std::chrono::steady_clock::now();
      if (now >= report_at) {
        reporter.look();
        report_at = now + kReportEvery;
      }
      wait_once(ending_.held_signal != 0 ? now + kExecLookEvery : ending_.kill_at.value_or(report_at));
    }
  }

  // Ends the processes that the command has left, and lets go of it.
  void end_group() {
    const ProcessGroup& group = child_->group();
    ChildProcess::reap_all();
    if (!ending_.abandoned && !group.is_empty()) {
      log_.info("waiting for the processes that exec has left").kv("pid", child_->pid());
    }
    const bool was_interrupted = ending_.group_signal != 0 && ending_.group_signal != SIGTERM;
    const Instant terminate_at = std::chrono::steady_clock::now() + kInterruptedMax * int{was_interrupted};
    while (!ending_.abandoned && !group.is_empty()) {
      const Instant now = std::chrono::steady_clock::now();
      if (ending_.killed) group.signal(SIGKILL);  // in a shared group a new process may have escaped
      if (ending_.group_signal != SIGTERM && now >= terminate_at) {
        group.signal(ending_.group_signal = SIGTERM);
        begin_stop();
      }
      wait_once(now + kExecLookEvery);
    }
    child_.reset();
  }

  // Kills the processes that have left the group, which would run beside the next copy.
  void end_daemons(const ChildFilter& accepts) {
    const Instant until = std::chrono::steady_clock::now() + kKilledMax;
    while (kill_descendants(accepts) && std::chrono::steady_clock::now() < until) {
      handle(signals_.wait(std::chrono::steady_clock::now() + kExecLookEvery));
    }
  }

  void wait_once(std::optional<Instant> until) {
    handle(signals_.wait(until));
    if (ending_.kill_at && std::chrono::steady_clock::now() >= *ending_.kill_at) {
      escalate("exec did not end in time, killed");
    }
  }

  void handle(const Signals::Event& event) {
    if (event.kind == Signals::Event::Kind::kWoken) on_wake();
    if (event.kind == Signals::Event::Kind::kSignal) on_signal(event);
  }

  void on_wake() {
    if (node_failed_ || !supervision_.node_failed || !supervision_.node_failed()) return;
    node_failed_ = true;
    supervision_.wind_down();
    if (!child_) return;
    log_.warning("the node has failed, exec is stopped").kv("pid", child_->pid());
    ending_.held_signal = SIGTERM;
  }

  void on_signal(const Signals::Event& event) {
    if (event.signal == SIGCHLD) return ChildProcess::reap_all();
    if (event.from_terminal && supervision_.child.is_guarded) return;  // the guard has got it, too
    if (event.reloads()) return reload();
    if (!event.stops()) {
      if (child_ && !event.from_terminal) child_->signal(event.signal);
      return;
    }
    if (std::exchange(stop_asked_, true)) {
      // A guard passes its own first signal on, which the supervisor may have got too, and heeds a second one itself.
      if (child_ && !supervision_.child.is_guarded) escalate("a second signal to stop, exec is killed");
      return;
    }
    notify_service_manager("STOPPING=1", log_);
    supervision_.wind_down();
    if (!child_) return;
    log_.info("stopping, waiting for exec to end").kv("signal", event.signal);
    if (!event.from_terminal) {
      ending_.held_signal = event.signal;
      return;
    }
    if (ending_.group_signal == 0) ending_.group_signal = event.signal;
    begin_stop();
  }

  void forward_stop(int signal) {
    is_shell(child_->pid()) ? child_->group().signal(ending_.group_signal = signal) : child_->signal(signal);
    begin_stop();
  }

  void begin_stop() {
    if (!ending_.kill_at) ending_.kill_at = std::chrono::steady_clock::now() + stop_max_;
  }

  // Kills the group; when even that has not ended it (a process hangs in the kernel), goes on without it.
  void escalate(const char* why) {
    if (std::exchange(ending_.killed, true)) {
      log_.error("exec cannot be killed, left behind").kv("pid", child_->pid());
      ending_.abandoned = true;
      return;
    }
    log_.warning(why).kv("pid", child_->pid());
    child_->signal(SIGKILL);  // it may have left the group
    child_->group().signal(SIGKILL);
    ending_.kill_at = std::chrono::steady_clock::now() + kKilledMax;
  }

  const Supervision& supervision_;
  Signals& signals_;
  const Log& log_;
  std::unique_ptr<CommandProcess> child_;
  std::vector<std::unique_ptr<CommandProcess>> earlier_;  // they have succeeded, and may have left processes
  std::chrono::milliseconds stop_max_{0};                 // of the child
  Ending ending_;                                         // of the child
  bool is_ready_ = false;
  bool stop_asked_ = false;
  bool node_failed_ = false;
};

}  // namespace

bool names_program(const std::string& word) {
  if (word.find('/') != std::string::npos) return access(word.c_str(), F_OK) == 0;
  const char* path = std::getenv("PATH");
  std::istringstream directories(path ? path : "");
  for (std::string directory; std::getline(directories, directory, ':');) {
    if (access(((directory.empty() ? "." : directory) + "/" + word).c_str(), F_OK) == 0) return true;
  }
  return false;
}

Result<int> supervise(const Supervision& supervision, Signals& signals, const Log& log) {
  return Supervisor(supervision, signals, log).run();
}

}  // namespace litefs

#include "tools/daemon/guard.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <optional>
#include <thread>
#include <utility>

#include "base/backoff.h"
#include "base/text.h"
#include "env/child_process.h"
#include "env/file.h"
#include "env/process.h"
#include "node/core/standby_protocol.h"
#include "tools/daemon/application_cgroup.h"
#include "tools/daemon/backstop.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/freezer.h"
#include "tools/daemon/neighbours.h"
#include "tools/daemon/preload.h"
#include "tools/daemon/program_file.h"
#include "tools/daemon/service_manager.h"
#include "tools/daemon/standby_client.h"
#include "tools/daemon/watchdog.h"

namespace litefs {
namespace {

// Nothing tells of a node that begins to listen, of a lock that is given back, or of a process that is continued.
constexpr int64_t kGuardLookMs = 50;
// A guard that is stopped while the application runs is continued at the deadline, or after this long.
constexpr int64_t kGuardStoppedMaxMs = 2000;
constexpr int64_t kOrphanedMaxMs = StandbyClient::kOrphanedMaxMs;
constexpr int64_t kNoDeadline = StandbyClient::kNoDeadline;

std::string guard_variable(pid_t guard) { return "LITEFS_GUARD_PID=" + std::to_string(guard); }

// A log that nobody reads must not keep the guard from thawing or ending the application.
LogSettings without_waits(LogSettings log) {
  log.may_drop = true;
  return log;
}

// A server that was killed leaves its socket's file, at which many then cannot listen.
void remove_dead_socket(const std::string& target) {
  if (!target.starts_with(kUnixScheme)) return;
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  target.copy(address.sun_path, sizeof address.sun_path - 1, kUnixScheme.size());
  const Descriptor probe(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  struct stat file = {};
  if (lstat(address.sun_path, &file) == 0 && S_ISSOCK(file.st_mode) &&
      connect(probe.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 && errno == ECONNREFUSED)
    unlink(address.sun_path);
}

// What exists for one run of the application.
struct GuardedRun {
  // A script may have started other programs before it became the guard.
  const ChildFilter is_of_run = started_from_now();
  const ApplicationCgroup cgroup = ApplicationCgroup::create();
  std::optional<Backstop> backstop{};  // nothing: the application is never frozen
  Freezer freezer{cgroup, [this](const ListedProcess& child) {
                    return is_of_run(child) && (!backstop || child.pid != backstop->pid());
                  }};
  int64_t freeze_max_ms = 0;
  Descriptor to_watchdog{};
  Descriptor neighbours{};
  int64_t sent_ms = 0;  // the deadline that the watchdog and the backstop have
  bool is_stopping = false;
  bool is_displaced = false;  // a neighbour wants to start its application while this one is frozen
};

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
      if (node_ && node_->asks_to_stop()) node_.reset();
      if (!node_) TRY(connect_to_node());
      if (may_start() && lock_application()) {
        if (node_->cluster() != 0) end_frozen_neighbours(node_->cluster());
        wait_once(0);
        if (may_start()) code = TRY(run_application());
        continue;
      }
      const bool is_idle = node_ && now_ms() >= until_ms();
      if (node_ && is_idle) node_->confirm_freeze();
      wait_once(is_idle ? kNoDeadline : now_ms() + kGuardLookMs);
    }
    return code;
  }

 private:
  int64_t now_ms() { return clock_->boottime_ms(); }
  int64_t until_ms() const { return node_ && !must_kill_ ? node_->until_ms() : 0; }
  bool must_stop() const { return is_ending_ || node_->asks_to_stop(); }
  bool may_start() { return now_ms() < until_ms() && !must_stop(); }

  // A node that is away is no error.
  Status connect_to_node() {
    int64_t stop_timeout_ms = 0;
    for (const ExecCommand& command : settings_.commands)
      stop_timeout_ms = std::max(stop_timeout_ms, command.stop_timeout_ms);
    Result<StandbyClient> client = StandbyClient::connect(*clock_, settings_.data_dir, stop_timeout_ms);
    if (!client.ok()) {
      const Error& why = client.error();
      if (why.system_error() == EACCES && ++refusals_ * kGuardLookMs > kOrphanedMaxMs)
        return why.with_message(why.message() + "; run as a user who may write the directory of the databases");
      if (!std::exchange(has_told_of_absence_, true)) log_.info("the application waits for its node").error(why);
      return {};
    }
    has_told_of_absence_ = false;
    refusals_ = 0;
    node_ = std::move(client).value();
    return {};
  }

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
    ApplicationCgroup::remove_abandoned();
    GuardedRun run;
    TRY(start_supervisor(run));
    const Result<int> code = watch(run);
    const bool is_killed = !code.ok() || supervisor_.has_died_of(SIGKILL);
    std::exchange(supervisor_, {}).signal(SIGKILL);
    end_processes(run.cgroup, run.is_of_run);
    run.neighbours.reset();
    lock_.reset();
    const std::string why = code.ok() ? "its supervisor was late or has been killed" : code.error().message();
    if (is_killed) node_->report({.end = "was killed by litefs, as " + why});
    node_.reset();
    if (is_killed) {
      log_.warning("the application is killed, as " + why);
      return 0;
    }
    if (!run.is_stopping) is_ending_ = true;
    return is_ending_ ? code.value() : 0;
  }

  Status start_supervisor(GuardedRun& run) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return errno_error(errno, "start the application");
    const Descriptor from_guard(ends[0]);
    run.to_watchdog = Descriptor(ends[1]);
    if (node_->freeze_max_ms() > 0) run.backstop = Backstop::create();
    if (run.backstop) run.freeze_max_ms = node_->freeze_max_ms();
    const pid_t guard = getpid();
    waker_.set(std::min(until_ms(), now_ms() + kGuardStoppedMaxMs));
    supervisor_ = TRY(ChildProcess::fork("start the application", [&] {
      run.to_watchdog.reset();
      if (run.backstop) run.backstop->close_writer();
      be_supervisor(guard, from_guard.get(), run);
    }));
    if (node_->cluster() != 0) run.neighbours = listen_for_neighbours(node_->cluster());
    return {};
  }

  // Answers the supervisor's exit code. An error says why the application is to be killed.
  Result<int> watch(GuardedRun& run) {
    for (;;) {
      ChildProcess::reap_all();
      if (const std::optional<int> code = supervisor_.exit_code()) return *code;
      const int64_t until = until_ms();
      const bool is_late = now_ms() >= until;
      const bool was_stopped = run.backstop && run.backstop->has_fired();
      if (is_late || was_stopped || run.freezer.is_frozen()) TRY(keep_frozen(run, until));
      if (!is_late) TRY(keep_running(run, until, was_stopped));
      const int64_t wake_ms = is_late ? now_ms() + kGuardLookMs : std::min(until, now_ms() + kGuardStoppedMaxMs);
      waker_.set(wake_ms);
      if (!wait_once(std::min(wake_ms, now_ms() + kGuardStoppedMaxMs / 2), run.neighbours.get())) continue;
      run.is_displaced = now_ms() >= until_ms();
      if (!run.is_displaced) dismiss_neighbours(run.neighbours);
    }
  }

  Status keep_frozen(GuardedRun& run, int64_t until) {
    const auto kill_as = [](const char* why) { return Error(ErrorCode::kCancelled, why); };
    if (run.is_stopping) return kill_as("it did not end within its stop-timeout, or before the end of the lease");
    if (!run.backstop || must_stop()) return kill_as("its node is not known to be the primary any more");
    if (run.is_displaced) return kill_as("another node on this machine has become the primary");
    if (now_ms() - run.freeze_max_ms >= until) return kill_as("application.freeze-timeout has passed");
    const bool was_frozen = run.freezer.is_frozen();
    if (!run.freezer.freeze()) return kill_as("one of its processes cannot be frozen");
    node_->confirm_freeze();
    if (was_frozen) return {};
    // Otherwise the backstop would send SIGSTOP to processes that a cgroup has frozen without their noticing.
    if (!run.backstop->has_fired()) TRY(run.backstop->set_deadline(kNoDeadline));
    run.sent_ms = 0;
    log_.warning("the application is frozen, as its node's lease was not renewed in time");
    return {};
  }

  Status keep_running(GuardedRun& run, int64_t until, bool was_stopped) {
    if (std::exchange(run.sent_ms, until) != until || was_stopped) {
      if (write(run.to_watchdog.get(), &until, sizeof until) < 0) run.sent_ms = 0;
      if (run.backstop) TRY(run.backstop->set_deadline(until));
    }
    if (run.freezer.is_frozen()) {
      run.freezer.thaw(was_stopped);
      log_.info("the application goes on, as its node is still the primary");
    }
    if (must_stop() && !std::exchange(run.is_stopping, true)) supervisor_.signal(SIGTERM);
    return {};
  }

  // In the child of fork(). It keeps the node's socket and the lock open, so a guard that dies does not hang up before
  // its application has ended.
  [[noreturn]] void be_supervisor(pid_t guard, int deadlines, const GuardedRun& run) {
    unsetenv("NOTIFY_SOCKET");  // NOLINT(concurrency-mt-unsafe): one thread. The end of a run does not end the service
    Watchdog watchdog({.deadlines = deadlines,
                       .backstop = run.backstop ? run.backstop->pipe() : -1,
                       .freeze_max_ms = run.freeze_max_ms},
                      run.cgroup);
    Supervision supervision{.commands = settings_.commands, .candidate = true, .node_failed = nullptr};
    supervision.child.directory = directory_;
    supervision.child.is_guarded = true;
    supervision.is_server = settings_.is_server;
    supervision.child.cgroup = run.cgroup.entrance();
    supervision.child.output = output_.get();
    supervision.report = [this](const RunReport& report) { node_->report(report); };
    supervision.crash_loop = [this](std::chrono::milliseconds) { node_->say(kStandbyFailing); };
    supervision.before_start = [&](bool is_last) {
      if (is_last) remove_dead_socket(settings_.target);
      node_->say(is_last ? kStandbyStarting : kStandbyPreparing);
      return watchdog.wait_for_lease(*clock_);
    };
    const Result<int> code = [&]() -> Result<int> {
      // A node's own guard has inherited the variables.
      const PreloadNeed need = settings_.is_of_node ? PreloadNeed::kNone : preload_need(settings_.data_dir);
      supervision.child.variables = TRY(preload_variables_or_warn(settings_.data_dir, need, log_));
      supervision.child.variables.push_back(guard_variable(guard));
      supervision.child.descriptors = TRY(open_files_limit());
      // Under gVisor an inherited signalfd goes on with the parent's signals.
      const std::unique_ptr<Signals> signals = TRY(Signals::create());
      TRY(watchdog.start(until_ms()));
      return supervise(supervision, *signals, log_);
    }();
    if (!code.ok()) log_.error("the application cannot be started").error(code.error());
    prctl(PR_SET_CHILD_SUBREAPER, 1);  // supervise() has taken that back
    end_processes(run.cgroup, nullptr);
    _exit(code.ok() ? code.value() : 1);
  }

  // Returns only when none can run again: until then the node must not hand the lease on.
  void end_processes(const ApplicationCgroup& cgroup, const ChildFilter& accepts) {
    cgroup.kill();
    constexpr int64_t kStuckMinMs = 1000;  // a process that waits for a disk only briefly gives up its ports first
    const int64_t stuck_at_ms = now_ms() + kStuckMinMs;
    int64_t warn_at_ms = now_ms() + kOrphanedMaxMs;
    Backoff pauses(std::chrono::milliseconds(1), std::chrono::milliseconds{kGuardLookMs});
    while (kill_descendants(accepts)) {
      if (now_ms() >= stuck_at_ms && are_descendants_stuck(accepts)) {
        log_.warning("a process of the application hangs in the kernel; it is killed, and will not run again");
        return;  // a later run removes the cgroup
      }
      std::this_thread::sleep_for(pauses.next());
      ChildProcess::reap_all();
      if (now_ms() < warn_at_ms) continue;
      log_.warning("a process of the application outlives SIGKILL: it may be another user's");
      warn_at_ms = kNoDeadline;
    }
    cgroup.remove();
  }

  // True: a guard has connected to `neighbours`.
  bool wait_once(int64_t until, int neighbours = -1) {
    pollfd ready[] = {
        {signals_.descriptor(), POLLIN, 0}, {node_ ? node_->descriptor() : -1, POLLIN, 0}, {neighbours, POLLIN, 0}};
    poll(ready, std::size(ready), static_cast<int>(std::clamp<int64_t>(until - now_ms(), 0, INT32_MAX)));
    if (node_ && ready[1].revents != 0) node_->read();
    if (ready[0].revents != 0) take_signal(signals_.wait(std::chrono::steady_clock::now()));
    return ready[2].revents != 0;
  }

  void take_signal(const Signals::Event& event) {
    // A service manager may signal every process, and the node passes its own signal on.
    if (event.stops() && std::exchange(is_ending_, true) && !settings_.is_of_node) must_kill_ = true;
    if (event.signal == SIGUSR1 || event.signal == SIGUSR2) supervisor_.signal(event.signal);
  }

  const GuardSettings& settings_;
  Signals& signals_;
  const std::unique_ptr<Clock> clock_ = system_clock();
  const Log log_{terminal_log_sink(*clock_, without_waits(settings_.log))};
  const std::unique_ptr<OutputRelay> output_ = OutputRelay::start();
  const std::string directory_ = named_working_directory();
  SignalTimer waker_;
  std::optional<StandbyClient> node_;
  Descriptor lock_;
  int64_t refusals_ = 0;
  ChildProcess supervisor_;
  bool is_ending_ = false;  // the guard itself
  bool must_kill_ = false;  // a second signal to stop has come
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

// DATA TIMESTAMPS JSON IS_SERVER TARGET, and for each command: RESTART DELAY_MS TIMEOUT_MS COUNT WORD...
std::vector<ExecCommand> with_guard(const Options& options, bool is_candidate) {
  std::vector<ExecCommand> commands;
  ExecCommand guard{
      .argv = {"/proc/self/exe", kGuardWord, options.data_dir, options.log_timestamps ? "1" : "0",
               options.program.log_json ? "1" : "0", options.proxy.standby ? "1" : "0", options.proxy.target.text()},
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
  Error wrong(ErrorCode::kInvalid, std::string(kGuardWord) + " is for the node's own use; see 'litefs run -help'");
  constexpr size_t kFirstCommandAt = 5;
  if (words.size() <= kFirstCommandAt) return wrong;
  GuardSettings settings{.data_dir = words[0],
                         .commands = {},
                         .log = {.timestamps = words[1] == "1", .json = words[2] == "1"},
                         .is_server = words[3] == "1",
                         .is_of_node = true,
                         .target = words[4]};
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

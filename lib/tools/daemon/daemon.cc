#include "tools/daemon/daemon.h"

#include "db/files/companion_owners.h"
#include "env/beneath.h"
#include "env/process.h"
#include "node/cluster/start_checks.h"
#include "node/readiness.h"
#include "proxy/proxy.h"
#include "services/node_services.h"
#include "tools/client/node_client.h"
#include "tools/daemon/chosen_directory.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/guard.h"
#include "tools/daemon/hidden_secrets.h"
#include "tools/daemon/preload.h"
#include "tools/daemon/primary_service.h"
#include "tools/daemon/privileges.h"
#include "tools/daemon/trace_file.h"
#include "tools/daemon/witness_process.h"
#include "tools/transfer/import_process.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kFilesLookEvery{100};
constexpr std::chrono::milliseconds kPredecessorLookEvery{20};
// An application is started when its databases can be read, or after this long.
constexpr std::chrono::seconds kReadableMax{30};
// How often a stop asks the proxy whether its requests have ended.
constexpr std::chrono::milliseconds kProxyLookEvery{5};

// Waits until applications may begin, and runs `exec` until it ends, a signal asks to stop, or the front end fails.
// Answers the exit code.
Result<int> run_application(Node& node, RunningConfig& config, Signals& signals, Supervision supervision) {
  const Options& options = config.options();
  supervision.before_last = [&] {
    // A replica that starts from now on must find the databases that the migrations have made.
    if (FrontEnd* front_end = node.front_end(); front_end && options.exec.size() > 1 && node.is_primary())
      front_end->catch_up();
    node.requests().keep_lease(false);
  };
  // With lease.promote the commands are to run on the primary.
  const bool waits = !options.program.skip_sync || config.is_once() || (options.lease.promote && options.candidate);
  for (std::string told; waits;) {
    std::optional<std::chrono::steady_clock::time_point> next_look;
    if (node.is_ready()) {
      const Status safe = options.exec.empty() ? Status() : check_files_are_safe(node);
      if (safe.ok()) break;
      if (told != safe.error().message())
        config.log().warning("the application does not start yet").error(safe.error());
      told = safe.error().message();
      next_look = std::chrono::steady_clock::now() + kFilesLookEvery;
    }
    const Signals::Event event = signals.wait(next_look);
    if (supervision.node_failed()) return 1;
    if (event.stops()) return 0;
    if (event.reloads()) supervision.reload();
  }
  if (config.is_once()) return 0;
  if (waits && !options.exec.empty() && !node.catalog().wait_readable(kReadableMax)) {
    config.log().warning("starting the application before every database can be read");
  }
  if (FrontEnd* front_end = node.front_end()) front_end->before_exec();
  supervision.candidate = node.options().candidate || node.is_primary();
  return supervise(supervision, signals, config.log());
}

// Waits until the proxy, which has the limits of time, is ready for the next step of a stop, or a signal says not to.
void wait_for_proxy(const NodeServices& services, Signals& signals) {
  while (!services.is_drained() && !signals.wait(std::chrono::steady_clock::now() + kProxyLookEvery).stops()) {
  }
}

void stop_daemon(NodeServices& services, DaemonFrontEnd& front_end, const RunningConfig& config, Signals& signals) {
  if (const char* failure = front_end.failure()) config.log().error(failure);
  services.wind_down();
  if (config.options().exec.empty())
    wait_for_proxy(services, signals);  // requests under way still have their databases
  services.stop();
  services.node().set_front_end(nullptr);
  services.close_proxy();  // after the handoff, so that requests which have waited go to the next primary
  front_end.stop();
  wait_for_proxy(services, signals);
  services.end_proxy();
}

// One run. If serve.wait-for-predecessor lets the application begin beside another node, this one starts later.
class Daemon {
 public:
  struct Parts {
    RunningConfig& config;
    Signals& signals;
    const NodeEnvironment& env;
    const Privileges& privileges;
    rlimit descriptors;  // the application's limit of open files
    std::chrono::milliseconds predecessor_max;
  };
  Daemon(const Parts& parts, std::unique_ptr<DaemonFrontEnd> front_end)
      : parts_(parts), front_end_(std::move(front_end)) {}

  Result<int> run() {
    if (!wait_for_turn()) return 0;
    const bool is_beside = options_.program.serve.waits_for_predecessor && directory_.is_taken();
    const Status started = is_beside ? drop_privileges() : start_node();
    if (is_stopped_) return 0;
    TRY(started);
    Result<int> exit_code = is_beside ? run_beside_predecessor()
                                      : run_application(services_->node(), parts_.config, signals_, supervision());
    if (!is_serving_) return exit_code;
    stop_daemon(*services_, *front_end_, parts_.config, signals_);
    if (exit_code.ok() && !services_->backup_outcome().ok()) return 1;
    return exit_code;
  }

 private:
  // A predecessor that is still restoring has no databases for the application. False: a signal says to stop.
  bool wait_for_turn() {
    const auto serves = [this] {
      const Result<NodeClient::Report> report = NodeClient(options_.data_dir).status(NodeClient::no_databases());
      return report.ok() && !report.value().is_starting;
    };
    for (bool has_told = false; options_.program.serve.waits_for_predecessor && directory_.is_taken();) {
      if (!std::exchange(has_told, true)) log_.info("another node has these databases; this one waits until it ends");
      if (!options_.exec.empty() && serves()) break;
      if (signals_.wait(std::chrono::steady_clock::now() + kPredecessorLookEvery).stops()) return false;
    }
    return true;
  }

  Status drop_privileges() {
    if (std::exchange(has_dropped_privileges_, true)) return {};
    TRY(parts_.privileges.finish_start(log_));
    if (has_secrets(options_)) forbid_core_dumps();
    return {};
  }

  Status find_preload(const Options& options) {
    const bool is_needed = needs_preload(options), is_wanted = is_needed || options.lease.promotes_on_write;
    if (!(options.program.serve.is_on || options.replica_writes.forwards) ||
        !(is_wanted || wants_preload(options.data_dir)))
      return {};
    const Status installed = install_preload(options.data_dir);
    if (!installed.ok()) log_.warning("cannot write the preloaded library").error(installed.error());
    if (options.exec.empty() || !is_wanted) return {};
    const Result<std::vector<std::string>> variables = preload_variables(options.data_dir);
    if (variables.ok()) variables_ = variables.value();
    if (variables.ok() || is_needed) return variables.ok() ? Status() : variables.error();
    log_.warning("the application runs without the preloaded library").error(variables.error());
    return {};
  }

  Status start_node() {
    TRY(take_from_predecessor(parts_.env.runtime, parts_.predecessor_max, [this] { return directory_.take(); }));
    const NodeServices::Settings settings{
        .importer = std::bind_front(import_by_process, options_.data_dir),
        .runs_proxy = true,
        .predecessor_max = parts_.predecessor_max,
        .is_cancelled = [this] { return is_stopped_ = signals_.wait(std::chrono::steady_clock::now()).stops(); }};
    services_ = TRY(NodeServices::create(parts_.env, parts_.privileges.options(), settings));
    if (is_stopped_) return Error(ErrorCode::kCancelled, "the start is cancelled");
    Node& node = services_->node();
    primary_service_ = TRY(PrimaryService::start(node));
    if (parts_.config.has_trace()) trace_.emplace(node.watchers(), parts_.config.trace());
    TRY(find_preload(node.options()));
    TRY(front_end_->start(node, [this] { signals_.wake(); }));
    TRY(drop_privileges());
    node.set_ready_callback([&signals = signals_] { signals.wake(); });
    // The commands before the last are migrations, mostly.
    node.requests().keep_lease(options_.lease.promote && options_.exec.size() > 1 && !has_begun_);
    TRY(services_->serve());
    is_serving_ = true;
    return {};
  }

  Supervision supervision() {
    has_begun_ = true;
    Supervision supervision{.commands = commands_,
                            .node_failed = [this] { return is_serving_ && front_end_->failure() != nullptr; },
                            .child = {.descriptors = parts_.descriptors, .variables = variables_}};
    const std::string& chosen = options_.program.serve.dir;
    const std::string databases = !options_.fuse_dir.empty() ? options_.fuse_dir
                                  : chosen.empty()           ? options_.data_dir + "/db"
                                                             : chosen;
    supervision.child.variables.push_back("LITEFS_DB_DIR=" + databases);
    supervision.exit_on_error = options_.program.exit_on_error;
    supervision.reload = [this] {
      parts_.config.reload([this](const Options& now) -> Status {
        if (!is_serving_) return Error(ErrorCode::kBusy, "the node waits for its predecessor");
        TRY(services_->reload_security(now.security));
        services_->node().set_retention(now);
        return {};
      });
    };
    // No health check may pass without an application.
    supervision.gave_up = [this] { is_serving_ ? services_->end_proxy() : void(); };
    supervision.crash_loop = [this](std::chrono::milliseconds duration) {
      if (Proxy* proxy = is_serving_ ? services_->proxy() : nullptr) proxy->report_crash_loop(duration);
    };
    supervision.wind_down = [this] { is_serving_ ? services_->wind_down() : void(); };
    supervision.is_drained = [this] { return !is_serving_ || services_->is_drained(); };
    return supervision;
  }

  Result<int> run_beside_predecessor() {
    TRY(find_preload(options_));
    Status started;
    std::atomic<bool> waits{true};
    const auto start_if_free = [&] {
      if (!waits || directory_.is_taken()) return;
      started = start_node();
      // A third node was quicker.
      if (!started.ok() && started.error().code() == ErrorCode::kBusy && !services_ && directory_.is_taken()) {
        started = {};
      } else {
        waits = false;
      }
    };
    // Nothing tells when a lock is given up.
    std::unique_ptr<Thread> ticker = parts_.env.runtime.start_thread("predecessor", [&] {
      for (; waits; parts_.env.runtime.sleep_for(kPredecessorLookEvery)) signals_.wake();
    });
    Supervision beside = supervision();
    beside.candidate = options_.candidate;
    beside.node_failed = [&, has_failed = beside.node_failed] {
      start_if_free();
      return !started.ok() || has_failed();
    };
    Result<int> exit_code = supervise(beside, signals_, log_);
    start_if_free();
    waits = false;
    ticker.reset();
    TRY(started);
    // Only a node that has got going uploads what the application has written since the predecessor's end.
    const auto until = std::chrono::steady_clock::now() + std::chrono::milliseconds(options_.backup.stop_timeout_ms);
    while (is_serving_ && !services_->node().is_ready()) {
      if (signals_.wait(until).kind == Signals::Event::Kind::kTimedOut)
        return Error(ErrorCode::kTimedOut, "the application has ended, and the node is not ready to upload its writes");
    }
    return exit_code;
  }

  const Parts parts_;
  const Options& options_ = parts_.config.options();
  const Log& log_ = parts_.config.log();
  Signals& signals_ = parts_.signals;
  const std::vector<ExecCommand> commands_ = with_guard(options_, options_.candidate || may_be_primary(options_));
  std::vector<std::string> variables_;
  bool is_stopped_ = false;  // by a signal, during the start
  bool has_dropped_privileges_ = false;
  bool is_serving_ = false;
  bool has_begun_ = false;  // the application
  // Each uses those before it.
  ChosenDirectory directory_{parts_.env.files, options_};
  std::unique_ptr<NodeServices> services_;
  std::unique_ptr<PrimaryService> primary_service_;
  std::optional<TransactionTrace> trace_;
  std::unique_ptr<DaemonFrontEnd> front_end_;
};

}  // namespace

Result<int> run_daemon(RunningConfig& config, Signals& signals, std::unique_ptr<DaemonFrontEnd> front_end) {
  const Options& options = config.options();
  NodeMetrics metrics;
  SharedDirectory databases{options.data_dir + "/db"};
  if (front_end->shows_real_files()) databases.admit = admit_companion;
  const std::unique_ptr<FileSystem> files = posix_file_system(&metrics.fsync, databases);
  const std::unique_ptr<Clock> clock = system_clock();
  const std::unique_ptr<Random> random = system_random();
  NodeEnvironment environment{*files, *clock, *random, system_runtime(), config.log(), metrics};
  const rlimit descriptors = TRY(open_files_limit());
  const std::chrono::milliseconds predecessor_max = TRY(front_end->prepare(*files));
  // The usual 1,024 would do for some hundred databases.
  share_open_files(TRY(raise_open_files_max()));
  const Privileges privileges = TRY(Privileges::become_user(options, config.log()));
  if (has_secrets(options)) forbid_core_dumps();  // each change of the process's user resets that
  const std::unique_ptr<WitnessProcess> witness = WitnessProcess::start(options, config.log());
  environment.witness = witness.get();
  return Daemon({config, signals, environment, privileges, descriptors, predecessor_max}, std::move(front_end)).run();
}

}  // namespace litefs

#include "tools/daemon/daemon.h"

#include "db/files/companion_owners.h"
#include "env/beneath.h"
#include "env/process.h"
#include "node/readiness.h"
#include "proxy/proxy.h"
#include "services/node_services.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/guard.h"
#include "tools/daemon/hidden_secrets.h"
#include "tools/daemon/preload.h"
#include "tools/daemon/primary_service.h"
#include "tools/daemon/privileges.h"
#include "tools/daemon/trace_file.h"
#include "tools/transfer/import_process.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kFilesLookEvery{100};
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
  supervision.exit_on_error = options.program.exit_on_error;
  // With lease.promote the commands are to run on the primary.
  const bool waits = !options.program.skip_sync || (options.lease.promote && options.candidate);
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

// `descriptors`: the application's limit of open files.
Result<int> run_services(NodeServices& services, DaemonFrontEnd& front_end, RunningConfig& config, Signals& signals,
                         const rlimit& descriptors, const Privileges& privileges) {
  const Options& options = config.options();
  Node& node = services.node();
  std::string preload;
  if (options.program.serve.is_on && (needs_preload(options) || wants_preload(options.data_dir))) {
    Status installed = install_preload(options.data_dir);
    if (!installed.ok()) config.log().warning("cannot write the preloaded library").error(installed.error());
    if (!options.exec.empty() && needs_preload(options)) preload = TRY(preload_list(options.data_dir));
  }
  TRY(front_end.start(node, [&signals] { signals.wake(); }));
  TRY(privileges.finish_start(config.log()));
  if (has_secrets(options)) forbid_core_dumps();
  node.set_ready_callback([&signals] { signals.wake(); });
  // The commands before the last are migrations, mostly.
  node.requests().keep_lease(options.lease.promote && options.exec.size() > 1);
  TRY(services.serve());

  const std::vector<ExecCommand> commands = with_guard(options, options.candidate || may_be_primary(options));
  Supervision supervision{.commands = commands,
                          .node_failed = [&] { return front_end.failure() != nullptr; },
                          .child = {.descriptors = descriptors, .preload = preload}};
  supervision.reload = [&] {
    config.reload([&](const Options& now) -> Status {
      TRY(services.reload_security(now.security));
      node.set_retention(now);
      return {};
    });
  };
  supervision.gave_up = [&] { services.end_proxy(); };  // no health check may pass without an application
  supervision.crash_loop = [&](std::chrono::milliseconds duration) {
    if (Proxy* proxy = services.proxy()) proxy->report_crash_loop(duration);
  };
  supervision.wind_down = [&] { services.wind_down(); };
  supervision.is_drained = [&] { return services.is_drained(); };
  Result<int> exit_code = run_application(node, config, signals, supervision);
  stop_daemon(services, front_end, config, signals);
  if (exit_code.ok() && !services.backup_outcome().ok()) return 1;
  return exit_code;
}

}  // namespace

Result<int> run_daemon(RunningConfig& config, Signals& signals, std::unique_ptr<DaemonFrontEnd> front_end) {
  const Options& options = config.options();
  NodeMetrics metrics;
  SharedDirectory databases{options.data_dir + "/db"};
  if (front_end->shows_real_files()) databases.admit = admit_companion;
  const std::unique_ptr<FileSystem> files = posix_file_system(&metrics.fsync, databases);
  const std::unique_ptr<Clock> clock = system_clock();
  const std::unique_ptr<Random> random = system_random();
  const NodeEnvironment environment{*files, *clock, *random, system_runtime(), config.log(), metrics};
  const rlimit descriptors = TRY(open_files_limit());
  NodeServices::Settings settings{.importer = std::bind_front(import_by_process, options.data_dir), .runs_proxy = true};
  settings.predecessor_max = TRY(front_end->prepare(*files));
  // The usual 1,024 would do for some hundred databases.
  share_open_files(TRY(raise_open_files_max()));
  const Privileges privileges = TRY(Privileges::become_user(options, config.log()));
  if (has_secrets(options)) forbid_core_dumps();  // each change of the process's user resets that
  bool is_stopped = false;
  settings.is_cancelled = [&] { return is_stopped = signals.wait(std::chrono::steady_clock::now()).stops(); };
  Result<std::unique_ptr<NodeServices>> created = NodeServices::create(environment, privileges.options(), settings);
  if (is_stopped) return 0;
  const std::unique_ptr<NodeServices> services = TRY(std::move(created));
  const std::unique_ptr<PrimaryService> primary_service = TRY(PrimaryService::start(services->node()));
  std::optional<TransactionTrace> trace;
  if (config.has_trace()) trace.emplace(services->node().watchers(), config.trace());
  Result<int> exit_code = run_services(*services, *front_end, config, signals, descriptors, privileges);
  front_end.reset();  // it uses the node
  return exit_code;
}

}  // namespace litefs

// The program `litefs`.
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <iostream>

#include "env/process.h"
#include "fuse/databases/database_hooks.h"
#include "fuse/fs/mount.h"
#include "fuse/kernel/mount_point.h"
#include "node/node.h"
#include "proxy/proxy.h"
#include "tools/cli/cli.h"
#include "tools/client/terminal.h"
#include "tools/daemon/exec.h"
#include "tools/daemon/running_config.h"
#include "tools/daemon/trace_file.h"
#include "tools/transfer/import_process.h"
#include "web/web_service.h"

namespace litefs {
namespace {

// An application is started when its databases can be read, or after this long.
constexpr std::chrono::seconds kReadableMax{30};
// How often a stop asks the proxy whether its requests have ended.
constexpr std::chrono::milliseconds kProxyLookEvery{5};
// How long a predecessor that was killed may take to end.
constexpr std::chrono::seconds kPredecessorMax{5};

// The mount's owner is that of the directory which it shows, and databases from the primary get it.
Status take_owner(FileSystem& files, const Options& options) {
  if (!options.fuse_uid && !options.fuse_gid) return {};
  const std::string directory = options.data_dir + "/db";
  TRY(files.make_directories(directory));
  const FileInfo now = TRY(files.info(directory));
  return files.set_owner(directory, options.fuse_uid.value_or(now.uid), options.fuse_gid.value_or(now.gid), now.mode);
}

// Without a stat(): what is mounted there may not answer.
Status make_mount_point(FileSystem& files, const std::string& path) {
  TRY(files.make_directories(directory_of(path)));
  if (mkdir(path.c_str(), 0755) == 0 || errno == EEXIST) return {};
  return errno_error(errno, "make the mount point " + path);
}

// Waits until applications may begin, and runs `exec` until it ends, a signal asks to stop, or the mount has ended.
// Answers the exit code.
Result<int> run_application(Node& node, RunningConfig& config, Signals& signals, Supervision supervision) {
  const Options& options = config.options();
  supervision.before_last = [&] { node.requests().keep_lease(false); };
  supervision.reload = [&] { config.reload([&](const Options& now) { node.set_retention(now); }); };
  supervision.exit_on_error = options.program.exit_on_error;
  // With lease.promote the commands are to run on the primary.
  const bool waits = !options.program.skip_sync || (options.lease.promote && options.candidate);
  while (waits && !node.is_ready()) {
    const Signals::Event event = signals.wait(std::nullopt);
    if (supervision.node_failed()) return 1;
    if (event.stops()) return 0;
    if (event.reloads()) supervision.reload();
  }
  if (waits && !options.exec.empty() && !node.wait_readable(kReadableMax)) {
    config.log().warning("starting the application before every database can be read");
  }
  supervision.candidate = node.options().candidate || node.is_primary();
  return supervise(supervision, signals, config.log());
}

// Waits until the proxy, which has the limits of time, is ready for the next step of a stop, or a signal says not to.
void wait_for_proxy(const Proxy* proxy, Signals& signals) {
  while (proxy && !proxy->is_drained() && !signals.wait(std::chrono::steady_clock::now() + kProxyLookEvery).stops()) {
  }
}

// An option that has changed must not look like a loss.
void tell_of_hidden_files(FileSystem& files, const Options& options, const Log& log) {
  if (options.fuse_other_files == OtherFiles::kLocal) return;
  const std::string directory = options.data_dir + "/local";
  Result<std::vector<std::string>> kept = files.list(directory);
  if (!kept.ok() || kept.value().empty()) return;
  log.warning("files that are no databases are kept, but not shown, as fuse.other-files is 'refuse'")
      .kv("directory", directory);
}

MountOptions mount_options_of(const Options& options) {
  MountOptions mount;
  mount.mount_dir = options.fuse_dir;
  mount.backing_dir = options.data_dir + "/db";
  if (options.fuse_other_files == OtherFiles::kLocal) mount.local_dir = options.data_dir + "/local";
  mount.allow_other = options.fuse_allow_other;
  mount.mode = options.fuse_mode;
  mount.debug = options.program.fuse_debug;
  if (options.fuse_allow_other && !options.fuse_mode) mount.mode = 0777;
  return mount;
}

void unmount(Mount& mount, const Log& log) {
  const Status stopped = mount.stop();
  if (stopped.ok()) return;
  log.error("the mount did not end in order").error(stopped.error());
  std::fflush(nullptr);
  std::_Exit(1);  // a thread of it still runs
}

Result<int> run_node(RunningConfig& config, Signals& signals) {
  const Options& options = config.options();
  const Log& log = config.log();
  NodeMetrics metrics;
  std::unique_ptr<FileSystem> files = posix_file_system(&metrics.fsync);
  std::unique_ptr<Clock> clock = system_clock();
  std::unique_ptr<Random> random = system_random();
  const rlimit descriptors = TRY(open_files_limit());
  TRY(make_mount_point(*files, options.fuse_dir));
  MountPointState on_mount_point;
  {
    // Only looked at: a dead mount stays until the new one stands (mount_point.h says why).
    std::unique_ptr<MountClient> client = TRY(MountClient::start(options.fuse_dir));
    on_mount_point = TRY(check_mount_point(TRY(canonical_mount_point(options.fuse_dir)), *client, log));
  }
  // The usual 1,024 would do for some hundred databases.
  share_open_files(TRY(raise_open_files_max()));
  const std::chrono::milliseconds predecessor_max =
      on_mount_point == MountPointState::kDeadMount ? kPredecessorMax : std::chrono::milliseconds(0);
  std::unique_ptr<Node> node = TRY(
      Node::create(NodeEnvironment{*files, *clock, *random, system_runtime(), log, metrics}, options, predecessor_max));
  auto web = std::make_unique<WebService>(*node, std::bind_front(import_by_process, options.data_dir));
  std::optional<TransactionTrace> trace;
  if (config.has_trace()) trace.emplace(node->watchers(), config.trace());
  std::unique_ptr<Proxy> proxy = TRY(Proxy::create(*node));
  TRY(take_owner(*files, options));
  TRY(node->open_databases());
  tell_of_hidden_files(*files, options, log);
  auto hooks = std::make_shared<DatabaseHooks>(*node, log);
  std::atomic<bool> mount_ended{false};
  MountOptions mount_options = mount_options_of(options);
  mount_options.metrics = &metrics;
  mount_options.mounting = [&](uint64_t device) { return node->mounting(device); };
  mount_options.ended = [&] {
    mount_ended = true;
    signals.wake();
  };
  std::unique_ptr<Mount> mount = TRY(Mount::start(mount_options, hooks, log));
  hooks->set_mount(mount.get());
  node->set_front_end(hooks.get());
  node->start_released();
  hooks->take_opens();
  node->set_ready_callback([&] { signals.wake(); });
  // The commands before the last are migrations, mostly.
  node->requests().keep_lease(options.lease.promote && options.exec.size() > 1);
  if (proxy) proxy->serve();
  TRY(node->serve());

  Supervision supervision{
      .commands = options.exec, .node_failed = [&] { return mount_ended.load(); }, .descriptors = descriptors};
  supervision.gave_up = [&] { proxy.reset(); };  // no health check may pass without an application
  supervision.wind_down = [&] {
    web->wind_down();
    if (proxy) proxy->wind_down();
  };
  supervision.is_drained = [&] { return !proxy || proxy->is_drained(); };
  const Result<int> exit_code = run_application(*node, config, signals, supervision);

  if (mount_ended) log.error("the mount was taken away; stopping");
  supervision.wind_down();
  if (options.exec.empty()) wait_for_proxy(proxy.get(), signals);  // requests under way still have their databases
  web.reset();
  node->stop();
  node->set_front_end(nullptr);
  if (proxy) proxy->close();  // after the handoff, so that requests which have waited go to the next primary
  unmount(*mount, log);
  wait_for_proxy(proxy.get(), signals);
  proxy.reset();
  return exit_code;
}

}  // namespace
}  // namespace litefs

int main(int argc, char** argv) {
  return litefs::run_cli(argc, argv, litefs::CliStreams{std::cout, std::cerr, isatty(2) == 1, litefs::takes_colour(1)},
                         litefs::run_node);
}

// The program `litefs`.
#include <unistd.h>

#include <cstdio>
#include <iostream>

#include "env/process.h"
#include "fuse/cli.h"
#include "fuse/database_hooks.h"
#include "fuse/exec.h"
#include "fuse/import_process.h"
#include "fuse/mount.h"
#include "fuse/mount_point.h"
#include "node/node.h"
#include "web/web_service.h"

namespace litefs {
namespace {

// An application is started when its databases can be read, or after this long.
constexpr std::chrono::seconds kReadableMax{30};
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

// Until applications may begin. False: a signal asks to stop, or the mount has ended.
bool wait_until_ready(const Node& node, const std::atomic<bool>& mount_ended, Signals& signals) {
  while (!node.is_ready()) {
    const Signals::Event event = signals.wait(std::nullopt);
    const bool stops = event.signal == SIGTERM || event.signal == SIGINT || event.signal == SIGHUP;
    if (mount_ended || (event.kind == Signals::Event::Kind::kSignal && stops)) return false;
  }
  return true;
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
  if (options.fuse_allow_other && !options.fuse_mode) mount.mode = 0777;
  return mount;
}

Result<int> run_node(const Options& options, const Log& log, Signals& signals) {
  NodeMetrics metrics;
  std::unique_ptr<FileSystem> files = posix_file_system(&metrics.fsync);
  std::unique_ptr<Clock> clock = system_clock();
  std::unique_ptr<Random> random = system_random();
  const rlimit descriptors = TRY(open_files_limit());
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
  std::unique_ptr<Node> node =
      TRY(Node::create(NodeEnvironment{*files, *clock, *random, log, metrics}, options, predecessor_max));
  auto web = std::make_unique<WebService>(*node, std::bind_front(import_by_process, options.data_dir));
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
  if (on_mount_point == MountPointState::kDeadMount) node->start_released();
  hooks->take_opens();
  node->set_ready_callback([&] { signals.wake(); });
  // The commands before the last are migrations, mostly.
  node->requests().keep_lease(options.lease.promote && options.exec.size() > 1);
  TRY(node->serve());

  Result<int> exit_code = 0;
  if (options.exec.empty() || wait_until_ready(*node, mount_ended, signals)) {
    if (!options.exec.empty() && !node->wait_readable(kReadableMax)) {
      log.warning("starting the application before every database can be read");
    }
    Supervision supervision{options.exec, node->options().candidate || node->is_primary(),
                            [&] { return mount_ended.load(); }};
    supervision.descriptors = descriptors;
    supervision.before_last = [&] { node->requests().keep_lease(false); };
    exit_code = supervise(supervision, signals, log);
  } else if (mount_ended) {
    exit_code = 1;
  }

  if (mount_ended) log.error("the mount was taken away; stopping");
  web.reset();
  node->stop();
  node->set_front_end(nullptr);
  Status stopped = mount->stop();
  if (!stopped.ok()) {
    log.error("the mount did not end in order").error(stopped.error());
    std::fflush(nullptr);
    std::_Exit(1);  // a thread of it still runs
  }
  return exit_code;
}

}  // namespace
}  // namespace litefs

int main(int argc, char** argv) {
  return litefs::run_cli(argc, argv, litefs::CliStreams{std::cout, std::cerr, isatty(2) == 1}, litefs::run_node);
}

#include "fuse/mount_front_end.h"

#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>

#include "env/capabilities.h"
#include "fuse/databases/database_hooks.h"
#include "fuse/databases/mount_sharing.h"
#include "fuse/fs/mount.h"
#include "fuse/kernel/mount_point.h"
#include "fuse/mount_checks.h"
#include "node/core/backup_control.h"
#include "preload/protocol.h"
#include "serve/commit_server.h"
#include "services/past_states.h"

namespace litefs {
namespace {

// How long a predecessor that was killed may take to end.
constexpr std::chrono::milliseconds kPredecessorMax{5'000};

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
  const Error error = errno_error(errno, "make the mount point " + path);
  return Error(error.code(), error.message() + "; choose another fuse.dir. " + kServeAdvice);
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

// Whether the node has become its user, and may mount only during its start (tools/daemon/privileges.h).
bool gives_up_mounting(const Options& options) {
  return !options.program.user.name.empty() && (thread_capabilities().effective & capability_bit(CAP_SYS_ADMIN)) != 0;
}

MountOptions mount_options_of(const Options& options) {
  MountOptions mount;
  mount.mount_dir = options.fuse_dir;
  mount.backing_dir = options.data_dir + "/db";
  if (options.fuse_other_files == OtherFiles::kLocal) mount.local_dir = options.data_dir + "/local";
  mount.allow_other = options.fuse_allow_other;
  mount.mode = options.fuse_mode;
  mount.passthrough = options.program.fuse_passthrough;
  mount.marker = [path = options.data_dir + "/mounts"](uint64_t device) {
    return DeadMounts::marker_path(path, device);
  };
  mount.debug = options.program.fuse_debug;
  if (options.fuse_allow_other && !options.fuse_mode) mount.mode = 0777;
  if (!options.fuse_allow_other && gives_up_mounting(options)) {
    // Root keeps its access. The kernel has no option for that, so the mode keeps the other users out.
    mount.allow_other = true;
    mount.mode_max = S_IRWXU;
    mount.mode = options.fuse_mode.value_or(S_IRWXU) & S_IRWXU;
  }
  return mount;
}

// Null: the node has no backup.
std::unique_ptr<PastStates> past_of(const NodeEnvironment& env, const Options& options) {
  if (!env.backup) return nullptr;
  const auto upload = [backup = env.backup](const std::string& name, std::chrono::milliseconds timeout,
                                            const std::function<bool()>& is_cancelled) {
    return backup->sync({.name = name, .timeout_ms = timeout.count(), .is_cancelled = is_cancelled});
  };
  return past_states({env.files, env.clock, env.random, env.runtime, env.log, options.data_dir}, options.backup,
                     upload);
}

class MountFrontEnd final : public DaemonFrontEnd {
 public:
  MountFrontEnd(const Options& options, Log log) : options_(options), log_(std::move(log)) {}
  ~MountFrontEnd() override;

  Sharing sharing(const Options& options, FileSystem& /*files*/, ApplicationTracer& /*tracer*/) const override {
    return mount_sharing(options.fuse_uid, options.fuse_gid);
  }
  Result<std::chrono::milliseconds> prepare(FileSystem& files) override;
  Status start(Node& node, const std::function<void()>& failed) override;
  const char* failure() const override { return failure_; }
  void stop() override;

 private:
  const Options& options_;
  const Log log_;
  std::atomic<const char*> failure_{nullptr};
  dev_t found_dead_ = 0;
  Node* node_ = nullptr;  // set while the hooks are its front end
  std::shared_ptr<DatabaseHooks> hooks_;
  std::unique_ptr<Mount> mount_;
  std::unique_ptr<CommitServer> commits_;  // for the preloaded library, if writes are forwarded
};

// After a start that failed the node has not stopped yet, and must not call hooks that are gone.
MountFrontEnd::~MountFrontEnd() {
  if (node_) node_->set_front_end(nullptr);
}

Result<std::chrono::milliseconds> MountFrontEnd::prepare(FileSystem& files) {
  TRY(make_mount_point(files, options_.fuse_dir));
  // Only looked at: a dead mount stays until the new one stands (mount_point.h says why).
  const std::unique_ptr<MountClient> client = TRY(MountClient::start(options_.fuse_dir));
  const std::string path = TRY(canonical_mount_point(options_.fuse_dir));
  if (TRY(check_mount_point(path, *client, log_)) != MountPointState::kDeadMount) return std::chrono::milliseconds(0);
  if (!options_.program.user.name.empty()) found_dead_ = TRY(mounted_on(path)).value_or(MountedHere()).device;
  return kPredecessorMax;
}

Status MountFrontEnd::start(Node& node, const std::function<void()>& failed) {
  FileSystem& files = node.environment().files;
  TRY(take_owner(files, options_));
  TRY(node.open_databases());
  tell_of_hidden_files(files, options_, log_);
  hooks_ = std::make_shared<DatabaseHooks>(node, log_);
  MountOptions mount_options = mount_options_of(options_);
  mount_options.metrics = &node.environment().metrics;
  mount_options.past = past_of(node.environment(), options_);
  mount_options.mounting = [&node](uint64_t device) { return node.mounting(device); };
  mount_options.ended = [this, failed] {
    failure_ = "the mount was taken away; stopping";
    failed();
  };
  if (gives_up_mounting(options_)) {
    mount_options.found_dead = found_dead_;
    mount_options.helper_lost = [this, failed] {
      failure_ = "the process litefs-helper was killed; stopping";
      failed();
    };
  }
  node_ = &node;
  Result<std::unique_ptr<Mount>> mounted = Mount::start(mount_options, hooks_, log_);
  if (!mounted.ok() && mounted.error().code() == ErrorCode::kUnavailable) {
    return Error(ErrorCode::kUnavailable, mounted.error().message() + "; " + kServeAdvice);
  }
  mount_ = TRY(std::move(mounted));
  if (!mount_->passthrough().ok() && is_shared_beyond_pid_namespace(mount_->path())) {
    log_.warning(kOldRowsRisk).kv("advice", kOldRowsAdvice);
  }
  hooks_->set_mount(mount_.get());
  node.set_front_end(hooks_.get());
  node.start_released();
  if (options_.replica_writes.forwards) {
    const std::string link = options_.data_dir + "/" + kMountLinkName;
    if (symlink(mount_->path().c_str(), link.c_str()) != 0) return errno_error(errno, "make the link " + link);
    commits_ = std::make_unique<CommitServer>(node, *hooks_);
    TRY(commits_->start());
  } else {
    TRY(files.remove_if_there(options_.data_dir + "/" + kCommitSocketName));
  }
  hooks_->take_opens();
  return {};
}

void MountFrontEnd::stop() {
  node_ = nullptr;
  commits_.reset();
  const Status stopped = mount_->stop();
  if (stopped.ok()) return;
  log_.error("the mount did not end in order").error(stopped.error());
  std::fflush(nullptr);
  std::_Exit(1);  // a thread of it still runs
}

}  // namespace

std::unique_ptr<DaemonFrontEnd> mount_front_end(const Options& options, const Log& log) {
  return std::make_unique<MountFrontEnd>(options, log);
}

}  // namespace litefs

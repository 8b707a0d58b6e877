#include "fuse/fs/mount.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include "env/beneath.h"
#include "fuse/fs/operations.h"
#include "fuse/helper/mount_helper.h"
#include "fuse/kernel/file_locks.h"
#include "fuse/kernel/fusermount.h"
#include "fuse/kernel/mount_point.h"
#include "fuse/kernel/serving.h"

namespace litefs {

namespace {

constexpr std::chrono::milliseconds kHandshakeMax{10'000};

// Asks before anybody relies on it: the privilege, and the file system under the data directory.
Status check_passthrough(Device& device, int directory, const std::string& backing_dir) {
  TRY(device.offers_passthrough());
  Descriptor file(openat(directory, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  int id = device.register_backing(file.valid() ? file.get() : directory);
  if (id > 0) {
    device.unregister_backing(id);
    return {};
  }
  if (id == -EPERM) {
    return Error(ErrorCode::kUnavailable, "no permission for FUSE passthrough: CAP_SYS_ADMIN of the machine is needed");
  }
  // A file system without nameless files may still do; the first open will tell.
  if (!file.valid()) return {};
  Error error = errno_error(-id, "the file system of " + backing_dir + " cannot be passed through");
  return Error(ErrorCode::kUnavailable, error.message());
}

// Answers the kernel's INIT. `passthrough` gets an error that says why the mount has none.
Status negotiate(Device& device, int directory, const MountOptions& options, Status* passthrough) {
  const bool is_off = options.passthrough == Passthrough::kOff;
  TRY(device.handshake(deadline_in(kHandshakeMax),
                       {.passthrough = !is_off, .keeps_set_id = is_roots_alone(options.allow_other)}));
  *passthrough = is_off ? Status(Error(ErrorCode::kUnavailable, "fuse.passthrough is off"))
                        : check_passthrough(device, directory, options.backing_dir);
  if (passthrough->ok() || options.passthrough != Passthrough::kOn) return {};
  return passthrough->error().with_context("fuse.passthrough is on");
}

Status try_as_user(Device& device, int directory, const MountOptions& options, Status* passthrough) {
  std::string path = std::filesystem::temp_directory_path() / "litefs-trial-XXXXXX";
  if (!mkdtemp(path.data())) return errno_error(errno, "making " + path);
  const Result<Descriptor> mounted = mount_as_user({-1, options.fs_name, options.allow_other}, path);
  Status tried = mounted.ok() ? device.replace(mounted.value()) : mounted.error();
  if (tried.ok()) tried = negotiate(device, directory, options, passthrough);
  if (mounted.ok()) static_cast<void>(fuserunmount(path, true).ok());
  rmdir(path.c_str());
  return tried;
}

Result<std::unique_ptr<LocalFiles>> open_local_files(int databases, const std::string& path) {
  // Nobody else's business: an application's set-user-id programs may be in it.
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return errno_error(errno, "making " + path);
  const Beneath place(AT_FDCWD, path + "/.", geteuid() == 0 ? path.rfind('/') + 1 : path.size() + 1);
  Descriptor files(place.ok() ? openat(place.directory(), place.name(), O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1);
  struct stat here, there;
  if (!files.valid() || fstat(files.get(), &here) != 0 || fstat(databases, &there) != 0) {
    return errno_error(errno, "opening " + path);
  }
  if (here.st_dev != there.st_dev) {
    return Error(ErrorCode::kInvalid, path + " is not on the file system of the databases beside it");
  }
  return std::make_unique<LocalFiles>(databases, std::move(files));
}

}  // namespace

// Members are in the order of who uses whom: the device goes last but for what it knows nothing of.
struct Mount::Core {
  Core(const MountOptions& mount_options, std::shared_ptr<MountHooks> mount_hooks, const Log& l)
      : options(mount_options), hooks(std::move(mount_hooks)), log(l) {}

  Status start();
  Status prepare();
  Status announce();
  Status mount_with_privilege(MountPointState on_it);
  Status mount_through_fusermount(MountPointState on_it);
  Status note_mounted();
  Status probe();
  void unmount();
  bool end();

  MountOptions options;
  std::shared_ptr<MountHooks> hooks;
  Log log;
  std::string path;
  Descriptor directory;
  std::unique_ptr<LocalFiles> local;
  Descriptor detached;  // our mount, until it is on its path
  std::unique_ptr<MountHelper> helper;  // null: this process does all by itself
  std::unique_ptr<Device> device;
  NodeTable nodes;
  std::unique_ptr<MountClient> client;
  std::shared_ptr<DatabaseJobs> jobs;
  std::shared_ptr<PendingOpens> pending;
  std::unique_ptr<Notifier> notifier;
  std::unique_ptr<IoModePolicy> io_modes;
  Status passthrough;
  std::shared_ptr<PageCache> cache;  // null with passthrough
  std::unique_ptr<Placeholders> placeholders;  // null: the mount was made with privilege
  bool covers_dead_mount = false;
  std::atomic<dev_t> mounted_as{0};  // known before the mount is on its path
  std::unique_ptr<Operations> operations;
  std::unique_ptr<ServingThreads> serving;
  std::atomic<dev_t> mounted_device{0};  // 0: not mounted
};

Status Mount::Core::start() {
  path = TRY(canonical_mount_point(options.mount_dir));
  // Before any descriptor of ours is open, so that the client's table holds none of them.
  client = TRY(MountClient::start(path, options.client_call_max));
  MountPointState on_it = TRY(check_mount_point(path, *client, log, options.found_dead));
  directory = Descriptor(open(options.backing_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory.valid()) {
    return errno_error(errno, "opening the data directory " + options.backing_dir);
  }

  if (!options.local_dir.empty()) local = TRY(open_local_files(directory.get(), options.local_dir));

  jobs = std::make_shared<DatabaseJobs>(log);
  pending = PendingOpens::create({
      .finish = [this](const OpenRequest& open, const Status& admitted) { operations->finish_open(open, admitted); },
      .not_opened =
          [told = std::weak_ptr<MountHooks>(hooks)](const OpenRequest& open) {
            if (std::shared_ptr<MountHooks> to = told.lock()) to->not_opened(opening_of(open));
          },
      .jobs = jobs,
      .time_max = options.open_max,
      .log = log,
  });
  device = TRY(Device::open(Operations::table(), options.debug));
  notifier = std::make_unique<Notifier>(*device, nodes, log);
  serving = std::make_unique<ServingThreads>(*device, log, options.ended, options.metrics);

  TRY(needs_fusermount() ? mount_through_fusermount(on_it) : mount_with_privilege(on_it));
  return probe();
}

// All but the serving threads.
Status Mount::Core::prepare() {
  TRY(negotiate(*device, directory.get(), options, &passthrough));
  io_modes = passthrough.ok() ? passthrough_policy() : cached_policy();
  if (!passthrough.ok()) {
    cache = std::make_shared<PageCache>(path, nodes, options.client_call_max);
    TRY(cache->start());
    hooks->serves_from(cache);
  }
  MountParts parts{.directory = directory.get(),
                   .local = local.get(),
                   .device = *device,
                   .notifier = *notifier,
                   .nodes = nodes,
                   .pending = *pending,
                   .jobs = *jobs,
                   .hooks = *hooks,
                   .io_modes = *io_modes,
                   .cache = cache.get(),
                   .placeholders = placeholders.get(),
                   .mounted_as = mounted_as,
                   .own_client = client->thread_id(),
                   .log = log,
                   .root_mode_max = options.mode_max};
  operations = std::make_unique<Operations>(std::move(parts), options.mode, options.past.get());
  device->set_user(operations.get());
  TRY(jobs->start());
  TRY(pending->start());
  return notifier->start();
}

// It is attached only when everything works, as a dead mount that is there protects the directory until then. Up to
// attach_mount nothing of ours may look the path up: it is the dead mount's.
Status Mount::Core::mount_with_privilege(MountPointState on_it) {
  detached = TRY(make_mount({device->fd(), options.fs_name, options.allow_other}));
  TRY(prepare());
  TRY(serving->start());
  struct statx info;
  if (statx(detached.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &info) != 0) {
    return errno_error(errno, "asking for the device of the mount for " + path);
  }
  mounted_as = makedev(info.stx_dev_major, info.stx_dev_minor);
  TRY(announce());
  const dev_t before = TRY(mounted_on(path)).value_or(MountedHere()).device;
  covers_dead_mount = TRY(attach_mount(detached, path, on_it, log));
  detached.reset();  // else it would keep the mount busy
  TRY(note_mounted());
  if (!options.helper_lost) return {};
  helper = TRY(MountHelper::start(path, {mounted_as, covers_dead_mount ? before : 0}, options.helper_lost));
  device->use_helper(helper.get());
  log.info("the process litefs-helper keeps CAP_SYS_ADMIN")
      .kv("reason", passthrough.ok() ? "to pass files through, and to unmount" : "to unmount");
  return {};
}

// Applications can find this one at once, and wait until it is served.
Status Mount::Core::mount_through_fusermount(MountPointState on_it) {
  if (on_it == MountPointState::kDeadMount) TRY(remove_dead_mount(path, log));
  placeholders = TRY(Placeholders::open(path));
  const Descriptor mounted = TRY(mount_as_user({-1, options.fs_name, options.allow_other}, path));
  TRY(note_mounted());
  if (on_it == MountPointState::kDeadMount) placeholders->report_others(log);
  TRY(device->replace(mounted));
  mounted_as = mounted_device.load();
  TRY(prepare());
  TRY(announce());
  return serving->start();
}

// Before any application is served.
Status Mount::Core::announce() {
  if (options.mounting) TRY(options.mounting(mounted_as));
  if (!options.marker) return {};
  // An earlier mount may have had this device.
  const std::string marker = options.marker(mounted_as);
  if (unlink(marker.c_str()) != 0 && errno != ENOENT) return errno_error(errno, "removing " + marker);
  if (!cache) return {};
  cache->watchdog().set_marker(marker);
  const Descriptor made(open(marker.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644));
  return made.valid() ? Status() : errno_error(errno, "making " + marker);
}

Status Mount::Core::note_mounted() {
  std::optional<MountedHere> mounted = TRY(mounted_on(path));
  if (!mounted) return Error(ErrorCode::kIo, "the mount on " + path + " has vanished");
  mounted_device = mounted->device;
  return {};
}

Status Mount::Core::probe() {
  MountClient::Answer answer = TRY(client->probe(path, options.client_call_max));
  if (answer.error != 0) return errno_error(answer.error, "asking the new mount on " + path);
  if (answer.device != mounted_device) {
    return Error(ErrorCode::kExists, "somebody else has mounted on " + path + " at the same time");
  }
  return {};
}

void Mount::Core::unmount() {
  if (mounted_device == 0) return;
  if (placeholders) placeholders->remove_all();
  const Result<std::optional<MountedHere>> top = mounted_on(path);
  const bool is_on_top = top.ok() && top.value() && top.value()->device == mounted_device;
  Status unmounted = end_mount(path, mounted_device, log, helper.get());
  if (unmounted && covers_dead_mount && is_on_top) unmounted = remove_dead_mount(path, log, helper.get());
  if (!unmounted) log.error("unmounting failed").error(unmounted.error());
  mounted_device = 0;
}

// Idempotent up to where start() came. False: some thread is still running, and refers to this.
bool Mount::Core::end() {
  Deadline deadline = deadline_in(options.stop_max);
  bool ended = true;
  // Our own files first: they would keep the mount busy.
  bool client_ended = !client || client->stop(deadline);
  if (operations) ended = operations->stop_past(deadline);
  if (pending) ended = pending->stop(deadline) && ended;
  if (jobs) ended = jobs->stop(deadline) && ended;
  if (cache) {
    cache->settle();
    // While the requests that it may wait for are served: this connection may end only with the device.
    ended = notifier->stop(deadline) && ended;
  }
  if (serving && mounted_device != 0 && !serving->drain(deadline)) {
    log.error("requests are still running at the end of the mount").kv("path", path);
  }
  if (device) device->expect_end();
  detached.reset();  // ends a connection that was never attached
  unmount();
  // A helper that is gone has not unmounted, and then only this ends the connection.
  if (cache || helper) {
    serving->interrupt(deadline_in(options.stop_max));
    device->hang_up();
  }
  // The connection has ended: nobody can be waiting for the kernel any more, only in a hook.
  deadline = deadline_in(options.stop_max);
  if (serving) ended = serving->join_until(deadline) && ended;
  if (notifier) ended = notifier->stop(deadline) && ended;
  if (cache) ended = cache->stop(deadline) && ended;
  if (!client_ended) ended = client->stop(deadline) && ended;
  return ended;
}

Mount::Mount(std::unique_ptr<Core> core) : core_(std::move(core)) {}

Result<std::unique_ptr<Mount>> Mount::start(const MountOptions& options, std::shared_ptr<MountHooks> hooks,
                                            const Log& log) {
  std::unique_ptr<Mount> mount(new Mount(std::make_unique<Core>(options, std::move(hooks), log)));
  // An error runs the destructor, which undoes what has been done.
  TRY(mount->core_->start());
  const Status& passthrough = mount->passthrough();
  log.info("mounted")
      .kv("path", mount->path())
      .kv("data", options.backing_dir)
      .kv("passthrough", passthrough.ok() ? "on" : "off");
  if (!passthrough.ok()) log.info("without passthrough, writes are slower").kv("reason", passthrough.error().message());
  return mount;
}

Mount::~Mount() {
  (void)stop();
  // The thread that is stuck in a hook will come back to it.
  if (abandoned_) (void)core_.release();
}

Status Mount::stop() {
  if (!core_ || abandoned_) return {};
  const bool was_mounted = core_->mounted_device != 0;
  if (!core_->end()) {
    abandoned_ = true;
    return Error(ErrorCode::kTimedOut, "a request on " + core_->path + " has not ended in time");
  }
  if (was_mounted) core_->log.info("unmounted").kv("path", core_->path);
  core_.reset();
  return {};
}

const std::string& Mount::path() const { return core_->path; }
const Status& Mount::passthrough() const { return core_->passthrough; }
MountClient& Mount::client() { return *core_->client; }
Notifier& Mount::notifier() { return *core_->notifier; }
bool Mount::is_file(const std::string& name, uint64_t device, uint64_t inode) {
  return device == core_->mounted_device && inode == core_->nodes.id_of(name);
}

void Mount::note_asked(const std::string& wal_name, const WithheldHeader& header) {
  core_->nodes.name(wal_name)->commit_frames.note_asked(header);
}

pid_t Mount::writer_of(const std::string& name, pid_t likely) {
  return litefs::writer_of(core_->mounted_device, core_->nodes.id_of(name), likely);
}
bool Mount::is_written(const std::string& name) {
  return is_open_write_only(core_->mounted_device, core_->nodes.id_of(name));
}
bool Mount::make_ordinary(const std::string& name) {
  return core_->local && core_->local->take_from_databases(name, name) == 0;
}
Result<std::unique_ptr<MountClient::KeptOut>> Mount::keep_out(const std::string& name) {
  return core_->client->keep_out(name, core_->nodes.id_of(name));
}
size_t Mount::serving_threads() { return core_->serving->threads(); }
size_t Mount::known_nodes() { return core_->nodes.size(); }

Result<std::string> try_mounting(const MountOptions& options) {
  const Descriptor directory(open(options.backing_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  Descriptor detached;  // ends after the device, so that the kernel waits for no answer
  const std::unique_ptr<Device> device = TRY(Device::open(fuse_lowlevel_ops{}));
  Status passthrough;
  if (needs_fusermount()) {
    TRY(try_as_user(*device, directory.get(), options, &passthrough));
  } else {
    detached = TRY(make_mount({device->fd(), options.fs_name, options.allow_other}));
    TRY(negotiate(*device, directory.get(), options, &passthrough));
  }
  return passthrough.ok() ? std::string() : passthrough.error().message();
}

}  // namespace litefs

// What `litefs doctor` (doctor.h) finds out about this machine. Where it can, it tries what a node would do.
#include <fcntl.h>
#include <linux/magic.h>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/statfs.h>
#include <sys/timex.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "base/unit_text.h"
#include "env/child_process.h"
#include "env/data_layout.h"
#include "env/descriptor.h"
#include "env/disk_probe.h"
#include "env/lock_kinds.h"
#include "env/process.h"
#include "env/write_watch.h"
#include "node/status/status.h"
#include "tools/cli/commands/doctor.h"
#include "tools/daemon/installation_watch.h"

namespace litefs {
namespace {

// docs/reference/limits.md, "Databases and open files".
constexpr uint64_t kFilesOfDatabase = 10;
constexpr uint64_t kOpenFilesAdvised = 8192;
constexpr uint64_t kFreeBytesAdvised = uint64_t{1} << 30;
constexpr uint64_t kFreeBytesNeeded = uint64_t{16} << 20;
constexpr std::chrono::seconds kDoctorProbeMax{10};

struct FileSystemKind {
  uint32_t magic;
  const char* name;
  const char* flaw;  // or null
};
constexpr const char* kSharedFlaw = "where locks, mappings and syncs may not hold";
constexpr FileSystemKind kFileSystemKinds[] = {
    {EXT4_SUPER_MAGIC, "ext4", nullptr},
    {XFS_SUPER_MAGIC, "XFS", nullptr},
    {BTRFS_SUPER_MAGIC, "btrfs", nullptr},
    {TMPFS_MAGIC, "tmpfs", "which is lost when the machine stops"},
    {OVERLAYFS_SUPER_MAGIC, "overlayfs", "which is lost with its container"},
    {NFS_SUPER_MAGIC, "NFS", kSharedFlaw},
    {SMB2_SUPER_MAGIC, "SMB", kSharedFlaw},
    {V9FS_MAGIC, "9p", kSharedFlaw},
    {FUSE_SUPER_MAGIC, "FUSE", kSharedFlaw},
};

// The limits of this command say nothing of a node that systemd or a container has started.
Result<uint64_t> open_files_max_of(NodeClient& node) {
  const std::string metrics = TRY(node.fetch("GET", "/metrics?match=", {.silence_max = kDoctorProbeMax}));
  const std::string name = "\nprocess_max_fds ";
  const size_t at = metrics.find(name);
  if (at == std::string::npos) return Error(ErrorCode::kUnsupported, "its metrics do not have them");
  return uint64_t{std::strtoull(metrics.c_str() + at + name.size(), nullptr, 10)};
}

// A start raises the soft limit to this.
Result<uint64_t> own_open_files_max() { return uint64_t{TRY(open_files_limit()).rlim_max}; }

void examine_file_system(Examination& exam) {
  const std::string directory = nearest_existing(exam.data_dir);
  struct statfs info {};
  if (access((directory + "/.").c_str(), W_OK) != 0 || statfs(directory.c_str(), &info) != 0) {
    const std::string why = errno_text(errno);
    return exam.problem("file system", directory + " cannot be written: " + why,
                        "name a directory in data.dir that the node's user may write");
  }
  FileSystemKind kind{0, "a file system that can be written", nullptr};
  for (const FileSystemKind& known : kFileSystemKinds) {
    if (known.magic == static_cast<uint32_t>(info.f_type)) kind = known;
  }
  const std::string where = exam.data_dir + " is on " + kind.name;
  if (kind.flaw) {
    exam.warning("file system", where + ", " + kind.flaw, "put data.dir on a local disk or a volume");
  } else {
    exam.ok("file system", where);
  }
  const uint64_t free_bytes = info.f_bavail * static_cast<uint64_t>(info.f_frsize);
  const std::string room = size_text(free_bytes) + " are free";
  const char* advice = "make room, or lower data.retention-size: a full disk refuses commits";
  if (info.f_files != 0 && info.f_ffree == 0) return exam.problem("space", "no inode is free", "delete files there");
  if (free_bytes < kFreeBytesNeeded) return exam.problem("space", "only " + room, advice);
  if (free_bytes < kFreeBytesAdvised) return exam.warning("space", "only " + room, advice);
  exam.ok("space", room);
}

// By another process: a thread that is stuck in the kernel would keep this one from ending.
bool does_disk_answer(const std::string& data_dir) {
  constexpr std::chrono::seconds kAnswerMax{8};
  const Result<ChildProcess> child = ChildProcess::fork("probe the disk", [&] {
    for (const int standard : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) close(standard);
    for (const std::string& directory : {data_dir, databases_dir(data_dir)})
      static_cast<void>(DiskProbe(directory).touch().ok());
  });
  return !child.ok() || child.value().wait(kAnswerMax).has_value();
}

void examine_locks(Examination& exam) {
  const std::string directory = databases_dir(exam.data_dir);
  const Result<LockSupport> found = probe_locks(directory);
  if (!found.ok()) {
    return exam.problem("locks", found.error().message(), "put data.dir on a local disk, or use a later kernel");
  }
  if (found.value() == LockSupport::kFull) exam.ok("locks", "they work in " + directory);
  if (found.value() == LockSupport::kWithTwins) {
    exam.ok("locks", "they work in " + directory + ", but as under gVisor: keep node and application in one container");
  }
}

void examine_clock(Examination& exam) {
  timex state{};
  const int answer = adjtimex(&state);
  if (answer >= 0 && answer != TIME_ERROR) return exam.ok("clock", "it is synchronized");
  exam.warning("clock", "the kernel knows of nothing that keeps it right",
               "run chrony or systemd-timesyncd: data.retention and the times of transactions go by it");
}

Status try_binding(const HostPort& address) {
  addrinfo hints{}, *found = nullptr;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  const char* host = address.host.empty() ? nullptr : address.host.c_str();
  const int unresolved = getaddrinfo(host, std::to_string(address.port).c_str(), &hints, &found);
  if (unresolved != 0) return Error(ErrorCode::kInvalid, address.text() + ": " + gai_strerror(unresolved));
  const Descriptor trial(socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  // So a node that starts just now can bind it too.
  const int on = 1;
  setsockopt(trial.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  const int error = bind(trial.get(), found->ai_addr, found->ai_addrlen) == 0 ? 0 : errno;
  freeaddrinfo(found);
  return error == 0 ? Status() : errno_error(error, address.text());
}

void examine_port(Examination& exam, const std::string& key, const HostPort& address) {
  if (address.port == 0) return;
  const Status tried = exam.status ? BlockingHttp().connect(reachable_here(address)) : try_binding(address);
  if (tried.ok())
    return exam.ok("ports", key + " " + address.text() + (exam.status ? " takes connections" : " is free"));
  exam.problem("ports", key + ": " + tried.error().message(),
               exam.status ? "restart the node if " + key + " was changed since its start"
                           : "change " + key + ", or end what listens there ('ss -ltnp' names it)");
}

void examine_ports(Examination& exam) {
  examine_port(exam, "http.addr", exam.options->listen);
  const ProxyOptions& proxy = exam.options->proxy;
  if (!proxy.is_wanted()) return;
  examine_port(exam, "proxy.addr", proxy.listen);
  if (!exam.status) return;
  if (proxy.standby && (*exam.status)["role"].text() != "primary")
    return exam.ok("ports", "proxy.target is not tried, as the application runs only on the primary");
  const Status reached = try_connecting(proxy.target);
  if (reached.ok()) return exam.ok("ports", "proxy.target " + proxy.target.text() + " takes connections");
  exam.problem("ports", "proxy.target: " + reached.error().message(), "start the application, or change proxy.target");
}

// A node that runs needs no mount of this program.
void tell_of_no_mount(Examination& exam) {
  if (exam.status) return exam.ok("fuse", kNoMount);
  exam.warning("fuse", kNoMount,
               "use 'litefs serve', run the node inside the application, or build with -Dfuse=enabled");
}

}  // namespace

std::string nearest_existing(std::string path) {
  while (path.size() > 1 && access(path.c_str(), F_OK) != 0 && errno == ENOENT) path = directory_of(path);
  return path;
}

void examine_limits(Examination& exam, NodeClient* node) {
  const Result<uint64_t> limit = node ? open_files_max_of(*node) : own_open_files_max();
  if (!limit.ok()) {
    return exam.warning("limits", "those of the node are not known: " + limit.error().message(),
                        "run this where the node's http.addr can be reached");
  }
  const uint64_t files = limit.value();
  const std::string what = std::to_string(files) + " open files for " + (node ? "the node" : "this process") +
                           ": some " + std::to_string(files / kFilesOfDatabase) + " databases in use at a time";
  if (files >= kOpenFilesAdvised) {
    exam.ok("limits", what);
  } else {
    exam.warning("limits", "only " + what,
                 "raise 'ulimit -Hn', systemd's LimitNOFILE or a container's --ulimit nofile");
  }
  if (node) return;  // it has its instance of inotify
  if (const auto watch = WriteWatch::create(); !watch.ok()) {
    exam.problem("limits", watch.error().message(), "raise fs.inotify.max_user_instances with sysctl");
  }
}

void examine_disk(Examination& exam) {
  const char* advice = "repair or replace the disk, then run 'litefs doctor' again";
  const std::string state = exam.status ? (*exam.status)["disk"].text() : "";
  const bool is_known = !state.empty() && state != kDiskOk;
  if (is_known) exam.problem("disk", (*exam.status)["detail"].text(), state == "full" ? "make room there" : advice);
  if (state != "hung" && (exam.data_dir.empty() || does_disk_answer(exam.data_dir))) return;
  if (!is_known) exam.problem("disk", "a write in " + exam.data_dir + " does not end", advice);
  exam.data_dir.clear();
}

void examine_machine(Examination& exam, const MountSupport& mount) {
  if (exam.serves) {
    exam.ok("fuse", "'litefs serve' needs no mount");
  } else if (!mount.exists()) {
    tell_of_no_mount(exam);
  } else if (mount.examine_machine) {
    const size_t before = exam.findings.size();
    mount.examine_machine(exam);
    for (size_t i = before; i < exam.findings.size() && !exam.status; ++i) {
      if (exam.findings[i].level == "problem")
        exam.findings[i].advice += "; or use 'litefs serve', and check with -serve";
    }
  }
  if (!exam.data_dir.empty()) examine_file_system(exam);
  if (!exam.data_dir.empty()) examine_locks(exam);
  examine_clock(exam);
  if (exam.options) examine_ports(exam);
}

}  // namespace litefs

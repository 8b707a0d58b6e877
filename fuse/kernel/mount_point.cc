#include "fuse/kernel/mount_point.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>
#include <utility>
#include <vector>

#include "env/file.h"
#include "env/pid_namespace.h"
#include "env/process.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/fusermount.h"

namespace litefs {

namespace {

constexpr std::chrono::milliseconds kProbeMax{2000};
constexpr int kDeadMountsMax = 16;  // stacked on one directory
constexpr int kLinksMax = 16;
constexpr size_t kNamesShownMax = 3;
constexpr unsigned kMoveMountBeneath = 0x200;  // Linux 6.5; glibc's header has no name for it

// mountinfo writes blanks and backslashes of a path as three octal digits.
std::string unescape(const std::string& text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\\' && i + 3 < text.size()) {
      out.push_back(static_cast<char>(std::stoi(text.substr(i + 1, 3), nullptr, 8)));
      i += 3;
    } else {
      out.push_back(text[i]);
    }
  }
  return out;
}

Result<std::string> real_path(const std::string& path) {
  std::unique_ptr<char, decltype(&free)> resolved(realpath(path.c_str(), nullptr), &free);
  if (!resolved) return errno_error(errno, "resolving " + path);
  return std::string(resolved.get());
}

std::string some_of(std::vector<std::string> names) {
  std::sort(names.begin(), names.end());
  std::string some;
  for (size_t i = 0; i < names.size() && i < kNamesShownMax; ++i) some += (i == 0 ? "" : ", ") + names[i];
  return names.size() > kNamesShownMax ? some + ", ..." : some;
}

bool is_open(int fd, const std::string& path) {
  if (fcntl(fd, F_SETLEASE, F_RDLCK) == 0) return false;  // closing it ends the lease
  return errno == EAGAIN || errno == EBUSY || !processes_with_open({path}).empty();
}

// Whoever has such a file open would go on with it once it is hidden, and find its journal and WAL on the mount.
bool is_empty_and_closed(int directory_fd, const std::string& path, const char* name) {
  struct stat info;
  if (fstatat(directory_fd, name, &info, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(info.st_mode)) return false;
  const Descriptor file(openat(directory_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file.valid() || fstat(file.get(), &info) != 0 || !S_ISREG(info.st_mode) || info.st_size != 0) return false;
  return !is_open(file.get(), path + "/" + name);
}

bool is_empty_directory(const std::string& path) {
  std::error_code error;
  return std::filesystem::is_directory(path, error) && std::filesystem::is_empty(path, error);
}

// Files without content may be hidden: SQLite makes one where it is only asked to read a database.
Status check_empty_directory(const std::string& path, const Log& log) {
  struct stat info;
  if (stat(path.c_str(), &info) != 0) {
    if (errno == ENOENT) {
      return Error(ErrorCode::kNotFound, "the mount point " + path + " does not exist");
    }
    return errno_error(errno, "looking at the mount point " + path);
  }
  if (!S_ISDIR(info.st_mode)) {
    return Error(ErrorCode::kInvalid, "the mount point " + path + " is not a directory");
  }
  std::unique_ptr<DIR, int (*)(DIR*)> directory(opendir(path.c_str()), &closedir);
  if (!directory) return errno_error(errno, "reading the mount point " + path);
  std::vector<std::string> names, empty;
  while (const dirent* entry = readdir(directory.get())) {
    const std::string name = entry->d_name;
    if (name == "." || name == ".." || Placeholders::is_one(dirfd(directory.get()), name)) continue;
    // mkfs makes it on a new volume.
    if (name == "lost+found" && is_empty_directory(path + "/" + name)) continue;
    (is_empty_and_closed(dirfd(directory.get()), path, entry->d_name) ? empty : names).push_back(name);
  }
  if (names.empty()) {
    if (!empty.empty()) {
      log.warning("empty files in the mount point are hidden by the mount: made while no node ran?")
          .kv("path", path)
          .kv("files", some_of(empty));
    }
    return {};
  }
  return Error(ErrorCode::kInvalid, "the mount point " + path +
                                        " is not empty, and what it holds would be hidden: " + some_of(names) +
                                        " (made while no node ran? end whoever has it open, move it away, then start "
                                        "again)");
}

// One line of mountinfo, as far as it matters here.
struct MountLine {
  uint64_t id = 0;
  uint64_t parent = 0;
  MountedHere mounted;
};

// All that is mounted on `path`, from the lowest to the topmost: each is its successor's parent.
// (The order of the lines is that of the ids, and a mount may have been put beneath an older one.)
Result<std::vector<MountLine>> mounts_on(const std::string& path) {
  std::ifstream mountinfo("/proc/self/mountinfo");
  if (!mountinfo) return errno_error(errno, "reading /proc/self/mountinfo");
  std::vector<MountLine> found;
  std::string line;
  while (std::getline(mountinfo, line)) {
    // id parent major:minor root mount-point options… - type source options
    std::istringstream fields(line);
    MountLine mount;
    std::string device, root, at, word;
    fields >> mount.id >> mount.parent >> device >> root >> at;
    if (unescape(at) != path) continue;
    while (fields >> word && word != "-") {
    }
    fields >> mount.mounted.type;
    unsigned major = 0, minor = 0;
    char colon;
    std::istringstream(device) >> major >> colon >> minor;
    mount.mounted.device = makedev(major, minor);
    found.push_back(mount);
  }
  auto is_upper = [&](const MountLine& mount) {
    return std::any_of(found.begin(), found.end(), [&](const MountLine& other) { return other.id == mount.parent; });
  };
  // Where a directory above was mounted over, there are several lowest: the last one is reached.
  auto lowest = std::find_if_not(found.rbegin(), found.rend(), is_upper);
  std::vector<MountLine> stack;
  if (lowest == found.rend()) return stack;
  stack.push_back(*lowest);
  for (;;) {
    auto next = std::find_if(found.begin(), found.end(),
                             [&](const MountLine& mount) { return mount.parent == stack.back().id; });
    if (next == found.end() || stack.size() >= found.size()) return stack;
    stack.push_back(*next);
  }
}

// Of the topmost mount, which is one of FUSE.
bool is_dead(const std::string& path, MountClient& client) {
  Result<MountClient::Answer> answer = client.probe(path, kProbeMax);
  return answer && (answer.value().error == ENOTCONN || answer.value().error == ECONNABORTED);
}

// With what privilege there is. MNT_FORCE ends the connection, in every mount namespace that has a copy of the mount,
// busy or not; root in a user namespace may not use it. kBusy: files are open there.
Status unmount(const std::string& path, bool detaches, PrivilegedCalls* helper) {
  if (helper) {
    const int result = helper->unmount(detaches);
    return result == 0 ? Status() : errno_error(-result, "unmounting " + path + " through the helper process");
  }
  const int flags = UMOUNT_NOFOLLOW | (detaches ? MNT_DETACH : 0);
  if (umount2(path.c_str(), flags | MNT_FORCE) == 0 || (errno == EPERM && umount2(path.c_str(), flags) == 0)) return {};
  if (errno != EPERM || geteuid() == 0) return errno_error(errno, "unmounting " + path);
  Status unmounted = fuserunmount(path, detaches);
  if (unmounted.ok() || detaches) return unmounted;
  return Error(ErrorCode::kBusy, unmounted.error().message());
}

Error mount_error(int error) {
  switch (error) {
    case EPERM:
    case EACCES: return Error(ErrorCode::kUnavailable, "no permission to mount: CAP_SYS_ADMIN is needed");
    case ENODEV: return Error(ErrorCode::kUnavailable, "this kernel has no FUSE file system");
    default: return errno_error(error, "making a FUSE mount");
  }
}

}  // namespace

Status remove_dead_mount(const std::string& path, const Log& log, PrivilegedCalls* helper) {
  if (const Status removed = unmount(path, true, helper); !removed.ok()) {
    return removed.error().with_context("the dead mount on " + path + " cannot be removed");
  }
  log.warning("dead mount removed").kv("path", path);
  return {};
}

Result<std::optional<MountedHere>> mounted_on(const std::string& path) {
  std::vector<MountLine> stack = TRY(mounts_on(path));
  return stack.empty() ? std::optional<MountedHere>() : std::move(stack.back().mounted);
}

namespace {

bool is_in_inner_pid_namespace(const std::string& proc) {
  if (const std::optional<bool> is_first = is_in_first_pid_namespace(proc)) return !*is_first;
  // The kernel hides that link of a process that cannot be dumped, as a node with a secret. It still lists the
  // process's number in each namespace from ours inwards.
  std::ifstream status(proc + "/status");
  for (std::string line; std::getline(status, line);) {
    if (!line.starts_with("NSpid:")) continue;
    return line.find('\t') != line.rfind('\t') || is_in_first_pid_namespace("/proc/self") == false;
  }
  return false;
}

}  // namespace

bool is_shared_beyond_pid_namespace(const std::string& path, pid_t process) {
  const std::string proc = process == 0 ? "/proc/self" : "/proc/" + std::to_string(process);
  if (!is_in_inner_pid_namespace(proc)) return false;
  // The innermost mount that has the path decides: a mount on a shared one is shared.
  std::ifstream mountinfo(proc + "/mountinfo");
  size_t longest = 0;
  bool is_shared = false;
  for (std::string line; std::getline(mountinfo, line);) {
    std::istringstream fields(line);
    std::string word, at;
    fields >> word >> word >> word >> word >> at;
    at = unescape(at);
    if (at.size() < longest || (at != "/" && !(path + "/").starts_with(at + "/"))) continue;
    longest = at.size();
    is_shared = false;
    while (fields >> word && word != "-") is_shared = is_shared || word.starts_with("shared:");
  }
  return is_shared;
}

Result<std::string> canonical_mount_point(const std::string& path) {
  std::string left = path;
  for (int links = 0; links < kLinksMax; ++links) {
    while (left.size() > 1 && left.back() == '/') left.pop_back();
    std::string parent = directory_of(left);
    std::string last = left.substr(left.rfind('/') + 1);
    if (last.empty() || last == "." || last == "..") return real_path(left);
    Result<std::string> above = real_path(parent);
    if (!above) {
      if (above.error().code() != ErrorCode::kNotFound) return above.error();
      return Error(ErrorCode::kNotFound, "the mount point " + path + " does not exist");
    }
    std::string whole = above.value() == "/" ? "/" + last : above.value() + "/" + last;
    // Not realpath for the last step: readlink puts no request to what is mounted there.
    char target[PATH_MAX];
    ssize_t n = readlink(whole.c_str(), target, sizeof target);
    if (n < 0) return whole;
    std::string link(target, static_cast<size_t>(n));
    left = link.starts_with("/") ? link : above.value() + "/" + link;
  }
  return Error(ErrorCode::kInvalid, "the mount point " + path + " is a loop of symbolic links");
}

Result<MountPointState> inspect_mount_point(const std::string& path, MountClient& client, const Log& log) {
  const std::optional<MountedHere> top = TRY(mounted_on(path));
  if (!top || !top->is_fuse()) {
    TRY(check_empty_directory(path, log));
    return MountPointState::kEmpty;
  }
  if (is_dead(path, client)) return MountPointState::kDeadMount;
  return Error(ErrorCode::kExists, top->type + " is mounted on " + path +
                                       " already: another litefs, or a FUSE file system of another program");
}

Result<MountPointState> check_mount_point(const std::string& path, MountClient& client, const Log& log,
                                          dev_t found_dead) {
  if (found_dead != 0 && TRY(mounted_on(path)).value_or(MountedHere()).device == found_dead) {
    return MountPointState::kDeadMount;
  }
  for (int i = 0; i < kDeadMountsMax; ++i) {
    const MountPointState state = TRY(inspect_mount_point(path, client, log));
    const std::vector<MountLine> stack = TRY(mounts_on(path));
    // A FUSE mount beneath a dead one can be asked only when it is on top.
    const bool covers_fuse = stack.size() > 1 && stack[stack.size() - 2].mounted.is_fuse();
    if (state != MountPointState::kDeadMount || !covers_fuse) return state;
    TRY(remove_dead_mount(path, log));
  }
  return Error(ErrorCode::kExists, "too many dead mounts are stacked on " + path + ": unmount them");
}

Result<Descriptor> make_mount(const MountRequest& request) {
  Descriptor context(fsopen("fuse", FSOPEN_CLOEXEC));
  if (!context.valid()) return mount_error(errno);
  const std::pair<const char*, std::string> settings[] = {
      {"source", request.fs_name}, {"subtype", request.fs_name},           {"fd", std::to_string(request.device_fd)},
      {"rootmode", "40000"},       {"user_id", std::to_string(geteuid())}, {"group_id", std::to_string(getegid())},
  };
  for (const auto& [key, value] : settings) {
    if (fsconfig(context.get(), FSCONFIG_SET_STRING, key, value.c_str(), 0) != 0) {
      return mount_error(errno);
    }
  }
  // To check permissions the kernel asks for a directory's attributes at the next use of a name after each file that is
  // made or removed there: four times for each connection that comes and goes.
  std::vector<const char*> flags;
  if (!is_roots_alone(request.allow_other)) flags.push_back("default_permissions");
  if (request.allow_other) flags.push_back("allow_other");
  for (const char* flag : flags) {
    if (fsconfig(context.get(), FSCONFIG_SET_FLAG, flag, nullptr, 0) != 0) {
      return mount_error(errno);
    }
  }
  if (fsconfig(context.get(), FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) != 0) {
    return mount_error(errno);
  }
  Descriptor mount(fsmount(context.get(), FSMOUNT_CLOEXEC, MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOATIME));
  if (!mount.valid()) return mount_error(errno);
  return mount;
}

Result<bool> attach_mount(const Descriptor& mount, const std::string& path, MountPointState on_it, const Log& log) {
  const bool has_dead_mount = on_it == MountPointState::kDeadMount;
  const auto move = [&](unsigned flags) {
    return move_mount(mount.get(), "", AT_FDCWD, path.c_str(), MOVE_MOUNT_F_EMPTY_PATH | flags) == 0;
  };
  if (has_dead_mount && move(kMoveMountBeneath)) {
    TRY(remove_dead_mount(path, log));
    return false;
  }
  if (has_dead_mount && errno != EINVAL) return errno_error(errno, "mounting beneath the dead mount on " + path);
  if (!move(0)) return errno_error(errno, "mounting on " + path);
  if (has_dead_mount) log.warning("dead mount covered; it is removed when this node stops").kv("path", path);
  return has_dead_mount;
}

bool needs_fusermount() {
  return geteuid() != 0 && !Descriptor(fsopen("fuse", FSOPEN_CLOEXEC)).valid() && errno != ENODEV;
}

Result<Descriptor> mount_as_user(const MountRequest& request, const std::string& path) {
  const std::string options = "fsname=" + request.fs_name + ",subtype=" + request.fs_name +
                              ",nosuid,nodev,noatime,default_permissions" + (request.allow_other ? ",allow_other" : "");
  Result<Descriptor> device = fusermount(path, options);
  if (device.ok()) return device;
  return device.error().with_context("mounting without CAP_SYS_ADMIN");
}

Status end_mount(const std::string& path, dev_t device, const Log& log, PrivilegedCalls* helper) {
  std::optional<MountedHere> mounted = TRY(mounted_on(path));
  if (!mounted || mounted->device != device) {
    log.warning("the mount has been unmounted by somebody else").kv("path", path);
    return {};
  }
  Status unmounted = unmount(path, false, helper);
  if (unmounted.ok() || unmounted.error().code() != ErrorCode::kBusy) return unmounted;
  TRY(unmount(path, true, helper));
  log.warning("the mount was busy: detached; applications with open files get errors").kv("path", path);
  return {};
}

}  // namespace litefs

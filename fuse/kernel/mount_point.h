// The directory that is mounted on: what is there, mounting, unmounting.
//
// What is mounted where is read from /proc/self/mountinfo, as any question put to a mount itself
// may wait for its daemon. Thread rule: any thread.
#pragma once

#include <sys/types.h>
#include <unistd.h>

#include <optional>
#include <string>

#include "base/log.h"
#include "base/result.h"
#include "env/descriptor.h"
#include "fuse/kernel/mount_client.h"

namespace litefs {

class PrivilegedCalls;

struct MountedHere {
  dev_t device = 0;
  std::string type;  // "fuse.litefs"

  bool is_fuse() const { return type.starts_with("fuse"); }
};

// What is mounted on `path`, topmost (not always the newest: attach_mount); `path` as canonical_mount_point gives it.
Result<std::optional<MountedHere>> mounted_on(const std::string& path);

// Whether `process` (0: this one) is in a PID namespace other than the machine's, and its mounts on `path` propagate:
// then processes that outlive the namespace may use them. False also where /proc does not tell.
bool is_shared_beyond_pid_namespace(const std::string& path, pid_t process = 0);

// The path with symbolic links resolved, without a request to whatever is mounted there.
Result<std::string> canonical_mount_point(const std::string& path);

// What is at `path` before we mount there. Nothing is changed, but that several dead mounts on top
// of one another are reduced to the lowest.
//
// A dead mount stays until ours stands: an application that opens a file there gets an error. In the
// bare directory it would make a file that no node knows, and that would keep the next start from
// mounting. It does no harm either: a mount whose probe answers ENOTCONN has no connection any more,
// so nobody, a dying predecessor included, can be waiting in it.
enum class MountPointState {
  kEmpty,      // an empty directory, which may be the top of a volume
  kDeadMount,  // a FUSE mount whose daemon has died
};
// kNotFound, kInvalid (not a directory, not empty), or kExists (a live FUSE mount is there).
// `found_dead`: the device of a mount that root has found dead, as the kernel does not let another user ask root's.
Result<MountPointState> check_mount_point(const std::string& path, MountClient& client, const Log& log,
                                          dev_t found_dead = 0);
// Makes those checks for the topmost mount alone, and changes nothing.
Result<MountPointState> inspect_mount_point(const std::string& path, MountClient& client, const Log& log);

// Whether nobody but root can use the mount: then there are no permissions to check.
inline bool is_roots_alone(bool allow_other) { return !allow_other && geteuid() == 0; }

struct MountRequest {
  int device_fd;
  std::string fs_name;
  bool allow_other = false;
};
// A mount that is nowhere yet: it ends when the descriptor is closed. The kernel's INIT waits at the
// device when this returns. kUnavailable without the privilege or the file system.
Result<Descriptor> make_mount(const MountRequest& request);

// Puts the mount on `path`, where it must be served already. A dead mount there is removed, without
// a moment in which the directory beneath can be seen: ours is put below it first. Before Linux 6.5 ours covers it,
// and the result is true: remove_dead_mount() is due after end_mount().
Result<bool> attach_mount(const Descriptor& mount, const std::string& path, MountPointState on_it, const Log& log);
// The topmost mount, which is known to be dead. Here and below, `helper` unmounts if it is given.
Status remove_dead_mount(const std::string& path, const Log& log, PrivilegedCalls* helper = nullptr);

// Whether this process is a user's who cannot make a mount, so that mount_as_user() is the way.
bool needs_fusermount();
// Mounts on `path` through fusermount3, and answers the device; `request.device_fd` is not used. Requests wait until
// the device is served. `path` must have no dead mount (fusermount.h).
Result<Descriptor> mount_as_user(const MountRequest& request, const std::string& path);

// Unmounts `path` when it is `device` that is mounted there. A busy one is detached, and the log says so: applications
// keep their open files, which only give errors. With CAP_SYS_ADMIN of the machine this ends the connection, so that no
// request waits any more; otherwise the device must be closed for that.
Status end_mount(const std::string& path, dev_t device, const Log& log, PrivilegedCalls* helper = nullptr);

}  // namespace litefs

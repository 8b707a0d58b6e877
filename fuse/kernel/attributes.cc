#include "fuse/kernel/attributes.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <string>

namespace litefs {

namespace {

// Linux 6.6; glibc has no function for it.
#ifdef SYS_fchmodat2
constexpr long kFchmodat2 = SYS_fchmodat2;
#else
constexpr long kFchmodat2 = 452;
#endif

// False: errno says why not. Older kernels, and filters that do not know the call, leave the way through /proc.
bool change_mode(int file, mode_t mode) {
  if (syscall(kFchmodat2, file, "", mode, AT_EMPTY_PATH) == 0) return true;
  struct stat info;
  if ((errno != ENOSYS && errno != EPERM) || fstat(file, &info) != 0) return false;
  errno = EOPNOTSUPP;
  return !S_ISLNK(info.st_mode) && chmod(("/proc/self/fd/" + std::to_string(file)).c_str(), mode) == 0;
}

}  // namespace

mode_t database_file_mode(mode_t wanted) { return geteuid() == 0 ? wanted : wanted | S_IRUSR | S_IWUSR; }

int set_attributes(int file, const struct stat& wanted, int which) {
  if (which & (FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) {
    uid_t uid = which & FUSE_SET_ATTR_UID ? wanted.st_uid : static_cast<uid_t>(-1);
    gid_t gid = which & FUSE_SET_ATTR_GID ? wanted.st_gid : static_cast<gid_t>(-1);
    if (fchownat(file, "", uid, gid, AT_EMPTY_PATH) != 0) return errno;
  }
  // After the owner, as changing that clears the set-id bits.
  if ((which & FUSE_SET_ATTR_MODE) && !change_mode(file, wanted.st_mode & 07777)) return errno;
  if (which & (FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME)) {
    timespec times[2] = {wanted.st_atim, wanted.st_mtim};
    if (!(which & FUSE_SET_ATTR_ATIME)) times[0].tv_nsec = UTIME_OMIT;
    if (!(which & FUSE_SET_ATTR_MTIME)) times[1].tv_nsec = UTIME_OMIT;
    if (which & FUSE_SET_ATTR_ATIME_NOW) times[0].tv_nsec = UTIME_NOW;
    if (which & FUSE_SET_ATTR_MTIME_NOW) times[1].tv_nsec = UTIME_NOW;
    if (utimensat(file, "", times, AT_EMPTY_PATH) != 0) return errno;
  }
  return 0;
}

}  // namespace litefs

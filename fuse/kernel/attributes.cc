#include "fuse/kernel/attributes.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

namespace litefs {

namespace {

// Linux 6.6; glibc has no function for it.
#ifdef SYS_fchmodat2
constexpr long kFchmodat2 = SYS_fchmodat2;
#else
constexpr long kFchmodat2 = 452;
#endif

}  // namespace

int set_attributes(int file, const struct stat& wanted, int which) {
  if (which & (FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) {
    uid_t uid = which & FUSE_SET_ATTR_UID ? wanted.st_uid : static_cast<uid_t>(-1);
    gid_t gid = which & FUSE_SET_ATTR_GID ? wanted.st_gid : static_cast<gid_t>(-1);
    if (fchownat(file, "", uid, gid, AT_EMPTY_PATH) != 0) return errno;
  }
  // After the owner, as changing that clears the set-id bits.
  if ((which & FUSE_SET_ATTR_MODE) && syscall(kFchmodat2, file, "", wanted.st_mode & 07777, AT_EMPTY_PATH) != 0) {
    return errno;
  }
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

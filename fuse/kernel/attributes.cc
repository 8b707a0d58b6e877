#include "fuse/kernel/attributes.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <linux/capability.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <iterator>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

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

struct CallerRights {
  std::vector<gid_t> groups;
  bool overrides_modes = false;
};

std::string user_map_of(const std::string& process) {
  std::ifstream file(process + "/uid_map");
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

std::optional<CallerRights> rights_of(pid_t thread) {
  const std::string process = "/proc/" + std::to_string(thread);
  std::ifstream status(process + "/status");
  if (!status) return std::nullopt;
  CallerRights rights;
  for (std::string line, key; std::getline(status, line);) {
    std::istringstream words(line);
    words >> key;
    if (key == "Groups:") rights.groups.assign(std::istream_iterator<gid_t>(words), {});
    uint64_t capabilities = 0;
    if (key != "CapEff:" || !(words >> std::hex >> capabilities) || !(capabilities >> CAP_DAC_OVERRIDE & 1)) continue;
    // Any user has all capabilities in a user namespace of their own.
    rights.overrides_modes = user_map_of(process) == user_map_of("/proc/self");
  }
  return rights;
}

}  // namespace

bool owns_or_may_write(const fuse_ctx& caller, const struct stat& file) {
  if (caller.uid == file.st_uid) return true;
  const bool by_group = file.st_mode & S_IWGRP;
  const bool by_others = file.st_mode & S_IWOTH;
  if (by_group && (by_others || caller.gid == file.st_gid)) return true;
  const std::optional<CallerRights> rights = rights_of(caller.pid);
  if (!rights) return by_group || (by_others && caller.gid != file.st_gid);
  const bool is_member =
      caller.gid == file.st_gid || std::count(rights->groups.begin(), rights->groups.end(), file.st_gid) != 0;
  return rights->overrides_modes || (is_member ? by_group : by_others);
}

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

#include "env/birth_time.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>

namespace litefs {

int64_t birth_time_ns(int descriptor) {
  struct statx found = {};
  if (statx(descriptor, "", AT_EMPTY_PATH, STATX_BTIME, &found) != 0 || (found.stx_mask & STATX_BTIME) == 0) return 0;
  return found.stx_btime.tv_sec * 1'000'000'000 + found.stx_btime.tv_nsec;
}

int64_t file_time_error_ns(int64_t time_ns) {
  constexpr int64_t kSecondNs = 1'000'000'000, kTickMaxNs = 12'000'000;
  return time_ns % kSecondNs == 0 ? 2 * kSecondNs : kTickMaxNs;  // some file systems keep only even seconds
}

bool is_on_overlay(const File& file) {
  struct statfs system = {};
  return fstatfs(file.fd(), &system) == 0 && system.f_type == OVERLAYFS_SUPER_MAGIC;
}

int64_t local_age_ms(const std::string& path) {
  constexpr uint32_t kZfsMagic = 0x2fc12fc1;
  constexpr uint32_t kLocalSystems[] = {EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC,    F2FS_SUPER_MAGIC,
                                        kZfsMagic,        TMPFS_MAGIC,     OVERLAYFS_SUPER_MAGIC};
  timespec now = {};
  struct stat file = {};
  struct statfs system = {};
  // The kernel's own clock, as a preloaded library can shift the process's.
  if (syscall(SYS_clock_gettime, CLOCK_REALTIME, &now) != 0 || stat(path.c_str(), &file) != 0 ||
      statfs(path.c_str(), &system) != 0 ||
      std::ranges::count(kLocalSystems, static_cast<uint32_t>(system.f_type)) == 0)
    return 0;
  const int64_t changed_ns = file.st_ctim.tv_sec * 1'000'000'000 + file.st_ctim.tv_nsec;
  const int64_t age_ns = now.tv_sec * 1'000'000'000 + now.tv_nsec - changed_ns - file_time_error_ns(changed_ns);
  return std::max<int64_t>(0, age_ns / 1'000'000);
}

Status touch_directory(FileSystem& files, const std::string& path) {
  const std::unique_ptr<File> directory = TRY(files.open(path + "/.", OpenMode::kReadOnly));
  if (futimens(directory->fd(), nullptr) != 0) return errno_error(errno, "setting the time of " + path);
  return {};
}

Status set_modification_time(File& file, int64_t time_ns) {
  const timespec times[] = {{.tv_sec = 0, .tv_nsec = UTIME_OMIT},
                            {.tv_sec = time_ns / 1'000'000'000, .tv_nsec = time_ns % 1'000'000'000}};
  return futimens(file.fd(), times) == 0 ? Status() : errno_error(errno, "setting the time of " + file.path());
}

}  // namespace litefs

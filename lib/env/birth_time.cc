#include "env/birth_time.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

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

#include "env/held_blocks.h"

#include <fcntl.h>
#include <sys/statvfs.h>

namespace litefs {

OwnedDescriptor hold_blocks(int directory, const std::string& path) {
  constexpr uint64_t kFreeBytesMin = 256u << 20;
  OwnedDescriptor file =
      OwnedDescriptor::from([&] { return openat(directory, path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC); });
  struct statvfs system;
  if (fstatvfs(file.get(), &system) != 0 || uint64_t{system.f_bavail} * system.f_frsize < kFreeBytesMin) return {};
  return file;
}

OwnedDescriptor hold_blocks(const std::string& path) { return hold_blocks(AT_FDCWD, path); }

}  // namespace litefs

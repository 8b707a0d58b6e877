#include "vfs/guest_hooks.h"

#include <atomic>
#include <cstdlib>
#include <utility>

#include "preload/hooks.h"
#include "preload/system.h"

namespace litefs {
namespace {

constinit std::atomic<HookedFile*> guest_files{nullptr};

}  // namespace

HookedFile* hooked_files() { return guest_files; }

// Past the C library, so that a preloaded library does not hold the same commit again.
long next_write(int fd, const void* data, size_t size) { return syscall(SYS_write, fd, data, size); }
long next_pwrite(int fd, const void* data, size_t size, off_t offset) {
  return syscall(SYS_pwrite64, fd, data, size, offset);
}
long next_fcntl(int fd, int command, void* argument) { return syscall(SYS_fcntl, fd, command, argument); }
long next_close(int fd) { return syscall(SYS_close, fd); }

bool install_hooks(sqlite3_vfs& unix_vfs) {
  if (guest_files) return true;
  guest_files = static_cast<HookedFile*>(std::calloc(kHookedFilesMax, sizeof(HookedFile)));
  if (!guest_files) return false;
  const auto call = [](auto* function) { return reinterpret_cast<sqlite3_syscall_ptr>(function); };
  for (const auto& [name, hook] : {std::pair("close", call(hooked_close)), std::pair("fcntl", call(hooked_fcntl)),
                                   std::pair("write", call(hooked_write)), std::pair("pwrite", call(hooked_pwrite)),
                                   std::pair("pwrite64", call(hooked_pwrite))}) {
    if (unix_vfs.xGetSystemCall(&unix_vfs, name)) unix_vfs.xSetSystemCall(&unix_vfs, name, hook);
  }
  return true;
}

}  // namespace litefs

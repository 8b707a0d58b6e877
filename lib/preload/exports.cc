// The preloaded library: gives the hooks the names of the C library's functions. Thread rule: any thread.
#include <dlfcn.h>

#include <atomic>
#include <cerrno>
#include <cstdarg>

#include "preload/hooks.h"
#include "preload/node_link.h"
#include "preload/system.h"

// Before glibc 2.34 a program has it only if it links libdl.
#pragma weak dlsym

namespace litefs {
namespace {

HookedFile files[kHookedFilesMax];

// The C library's function, or that of the next preloaded library. It is looked up at its first use.
template <class Function>
class Next {
 public:
  constexpr Next(const char* name, long number) : name_(name), number_(number) {}

  template <class... Arguments>
  long operator()(Arguments... arguments) {
    Function* function = function_.load(std::memory_order_relaxed);
    if (!function && &dlsym != nullptr) {
      function = reinterpret_cast<Function*>(dlsym(RTLD_NEXT, name_));
      function_.store(function, std::memory_order_relaxed);
    }
    return function ? function(arguments...) : syscall(number_, arguments...);
  }

 private:
  const char* const name_;
  const long number_;
  std::atomic<Function*> function_{nullptr};
};

constinit Next<ssize_t(int, const void*, size_t)> real_write("write", SYS_write);
constinit Next<ssize_t(int, const void*, size_t, off_t)> real_pwrite("pwrite", SYS_pwrite64);
constinit Next<int(int, int, ...)> real_fcntl("fcntl", SYS_fcntl);
constinit Next<int(int)> real_close("close", SYS_close);

// dlsym() must not be called in a signal handler or after fork(), where these are.
__attribute__((constructor)) void find_next_functions() {
  const int before = errno;
  real_write(-1, "", 0);
  real_pwrite(-1, "", 0, 0);
  real_fcntl(-1, F_GETFD);
  real_close(-1);
  note_data_dir();
  errno = before;
}

}  // namespace

HookedFile* hooked_files() { return files; }
long next_write(int fd, const void* data, size_t size) { return real_write(fd, data, size); }
long next_pwrite(int fd, const void* data, size_t size, off_t offset) { return real_pwrite(fd, data, size, offset); }
long next_fcntl(int fd, int command, void* argument) { return real_fcntl(fd, command, argument); }
long next_close(int fd) { return real_close(fd); }

}  // namespace litefs

// The headers declare these under other names, so the assembler names them.
#pragma GCC visibility push(default)
extern "C" {
ssize_t litefs_write(int fd, const void* data, size_t size) __asm__("write");
ssize_t litefs_pwrite(int fd, const void* data, size_t size, off_t offset) __asm__("pwrite");
ssize_t litefs_pwrite64(int fd, const void* data, size_t size, off_t offset) __asm__("pwrite64")
    __attribute__((alias("pwrite")));
int litefs_fcntl(int fd, int command, ...) __asm__("fcntl");
int litefs_fcntl64(int fd, int command, ...) __asm__("fcntl64") __attribute__((alias("fcntl")));
int litefs_close(int fd) __asm__("close");
}
#pragma GCC visibility pop

ssize_t litefs_write(int fd, const void* data, size_t size) { return litefs::hooked_write(fd, data, size); }

ssize_t litefs_pwrite(int fd, const void* data, size_t size, off_t offset) {
  return litefs::hooked_pwrite(fd, data, size, offset);
}

int litefs_fcntl(int fd, int command, ...) {  // NOLINT(cert-dcl50-cpp): the C library's signature
  va_list arguments;
  va_start(arguments, command);
  void* const argument = va_arg(arguments, void*);  // or a number, or nothing
  va_end(arguments);
  return litefs::hooked_fcntl(fd, command, argument);
}

int litefs_close(int fd) { return litefs::hooked_close(fd); }

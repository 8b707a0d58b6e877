// Tells whether a thread has more seccomp filters than another one. Thread rule: any thread, also after fork().
#pragma once

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstring>

namespace litefs {

// One character: the last digit of the number of this thread's filters, or of its mode before Linux 5.9. '?': unknown.
__attribute__((noinline)) inline char seccomp_depth() {
  char text[2048];
  const long fd = syscall(SYS_openat, AT_FDCWD, "/proc/thread-self/status", O_RDONLY | O_CLOEXEC);
  if (fd < 0) return '?';
  const long size = syscall(SYS_read, fd, text, sizeof text - 1);
  syscall(SYS_close, fd);
  text[size < 0 ? 0 : size] = '\0';
  const char* line = strstr(text, "\nSeccomp_filters:");
  if (line == nullptr) line = strstr(text, "\nSeccomp:");
  const char* const end = line != nullptr ? strchr(line + 1, '\n') : nullptr;
  return end != nullptr ? end[-1] : '?';
}

}  // namespace litefs

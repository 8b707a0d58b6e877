#include "tools/daemon/lifeline.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "env/file.h"

namespace litefs {

Result<Lifeline> Lifeline::create(int signal) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return errno_error(errno, "exec: make a pipe");
  Lifeline lifeline;
  lifeline.ends_[0] = Descriptor(ends[0]);
  lifeline.ends_[1] = Descriptor(ends[1]);
  lifeline.signal_ = signal;
  // The smallest buffer, as the application's pipes count against the same limit of the user.
  fcntl(ends[0], F_SETPIPE_SZ, 1);
  return lifeline;
}

// An open file has one owner, so each lifeline opens the pipe anew.
Result<Lifeline> Lifeline::create_on(int pipe, int signal) {
  const std::string path = "/proc/self/fd/" + std::to_string(pipe);
  Lifeline lifeline;
  lifeline.ends_[0] = Descriptor(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (!lifeline.ends_[0].valid()) return errno_error(errno, "exec: open a pipe again");
  lifeline.signal_ = signal;
  return lifeline;
}

int Lifeline::attach(pid_t group) const {
  // Both ends, as the order in which a dying process's files close is the kernel's.
  for (const Descriptor& end : ends_) {
    if (!end.valid()) continue;
    // The owner last: at O_ASYNC gVisor signals at once that the pipe can be written.
    if (fcntl(end.get(), F_SETSIG, signal_) != 0 || fcntl(end.get(), F_SETFL, O_ASYNC) != 0 ||
        fcntl(end.get(), F_SETOWN, -group) != 0) {
      return errno;
    }
  }
  return 0;
}

void Lifeline::keep_until_exit() {
  for (Descriptor& end : ends_) end.release();
}

}  // namespace litefs

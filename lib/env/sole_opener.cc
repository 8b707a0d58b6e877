#include "env/sole_opener.h"

#include <fcntl.h>

#include <cerrno>
#include <csignal>

namespace litefs {

// The kernel grants a write lease only to a file's sole description.
std::optional<bool> is_open_elsewhere(File& file) {
  // An open during the lease raises a signal, and the default of SIGIO would end the process.
  if (fcntl(file.fd(), F_SETSIG, SIGURG) != 0) return std::nullopt;
  if (fcntl(file.fd(), F_SETLEASE, F_WRLCK) != 0) return errno == EAGAIN ? std::optional(true) : std::nullopt;
  fcntl(file.fd(), F_SETLEASE, F_UNLCK);
  return false;
}

}  // namespace litefs

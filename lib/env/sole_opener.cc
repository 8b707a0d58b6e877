#include "env/sole_opener.h"

#include <fcntl.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>

#include <cerrno>
#include <csignal>

#include "env/process.h"

namespace litefs {
namespace {

// The kernel grants a write lease only to a file's sole description. Answers errno, or 0.
int try_lease(int descriptor) {
  // An open during the lease raises a signal, and the default of SIGIO would end the process.
  if (fcntl(descriptor, F_SETSIG, SIGURG) != 0 || fcntl(descriptor, F_SETLEASE, F_WRLCK) != 0) return errno;
  fcntl(descriptor, F_SETLEASE, F_UNLCK);
  return 0;
}

// Root in a container lacks CAP_LEASE by default, but one of its threads may act as the file's owner.
int try_lease_as(uid_t owner, int descriptor) {
  const bool was_dumpable = prctl(PR_GET_DUMPABLE) == 1;  // a change of user ends that
  const int before = setfsuid(owner);
  const int error = try_lease(descriptor);
  setfsuid(static_cast<uid_t>(before));
  if (was_dumpable) prctl(PR_SET_DUMPABLE, 1);
  return error;
}

}  // namespace

std::optional<bool> is_open_elsewhere(File& file) {
  const Result<FileInfo> info = file.info();
  if (!info.ok()) return std::nullopt;
  int error = try_lease(file.fd());
  if (error == EACCES && runs_as_root()) error = try_lease_as(info.value().uid, file.fd());
  if (error == 0 || error == EAGAIN) return error == EAGAIN;
  const Result<bool> is_locked = file.is_locked(0, 0);
  if (info.value().links == 0 || !is_locked.ok()) return std::nullopt;
  return is_locked.value() || !processes_with_open({path_of_descriptor(file.fd())}).empty();
}

}  // namespace litefs

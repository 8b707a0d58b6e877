#include "env/sole_opener.h"

#include <fcntl.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>

#include <cerrno>
#include <csignal>

#include "env/process.h"

namespace litefs {
namespace {

// The kernel grants a write lease only to a file's sole description. `kind`: F_WRLCK or F_UNLCK. Answers errno, or 0.
int try_lease(int descriptor, int kind) {
  // An open during the lease raises a signal, and the default of SIGIO would end the process.
  return fcntl(descriptor, F_SETSIG, SIGURG) == 0 && fcntl(descriptor, F_SETLEASE, kind) == 0 ? 0 : errno;
}

// Root in a container lacks CAP_LEASE by default, but one of its threads may act as the file's owner.
int set_lease(File& file, int kind) {
  const int own_error = try_lease(file.fd(), kind);
  if (own_error != EACCES || !runs_as_root()) return own_error;
  const Result<FileInfo> info = file.info();
  if (!info.ok()) return own_error;
  const bool was_dumpable = prctl(PR_GET_DUMPABLE) == 1;  // a change of user ends that
  const int before = setfsuid(info.value().uid);
  const int error = try_lease(file.fd(), kind);
  setfsuid(static_cast<uid_t>(before));
  if (was_dumpable) prctl(PR_SET_DUMPABLE, 1);
  return error;
}

}  // namespace

bool block_opens(File& file) { return set_lease(file, F_WRLCK) == 0; }

void unblock_opens(File& file) { set_lease(file, F_UNLCK); }

std::optional<bool> is_open_elsewhere(File& file) {
  const Result<FileInfo> info = file.info();
  if (!info.ok()) return std::nullopt;
  const int error = set_lease(file, F_WRLCK);
  if (error == 0) unblock_opens(file);
  if (error == 0 || error == EAGAIN) return error == EAGAIN;
  const Result<bool> is_locked = file.is_locked(0, 0);
  if (info.value().links == 0 || !is_locked.ok()) return std::nullopt;
  return is_locked.value() || !processes_with_open({path_of_descriptor(file.fd())}).empty();
}

}  // namespace litefs

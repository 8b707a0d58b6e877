#include "tools/daemon/process_user.h"

#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "env/capabilities.h"

namespace litefs {
namespace {

// Each change of a thread's user sets the whole process's flag to fs.suid_dumpable. The first call notes it.
void keep_dumpable() {
  static const int kDumpable = prctl(PR_GET_DUMPABLE);
  prctl(PR_SET_DUMPABLE, kDumpable);
}

}  // namespace

// The C library's functions would change all threads. The effective user stays, and with it the way back.
AsUserOf::AsUserOf(pid_t process, For purpose) : user_(getuid()), group_(getgid()) {
  struct stat owner {};
  if (geteuid() != 0 || stat(("/proc/" + std::to_string(process)).c_str(), &owner) != 0) return;
  is_changed_ = (owner.st_uid != user_ || owner.st_gid != group_) &&
                (thread_capabilities().effective & capability_bit(CAP_SYS_PTRACE)) == 0;
  if (!is_changed_) return;
  keep_dumpable();
  if (purpose == For::kTracing) {
    syscall(SYS_setresgid, owner.st_gid, -1, -1);
    syscall(SYS_setresuid, owner.st_uid, -1, -1);
  } else {
    syscall(SYS_setfsgid, owner.st_gid);
    syscall(SYS_setfsuid, owner.st_uid);
  }
  keep_dumpable();
}

AsUserOf::~AsUserOf() {
  if (!is_changed_) return;
  const int error = errno;
  syscall(SYS_setfsuid, geteuid());
  syscall(SYS_setfsgid, getegid());
  syscall(SYS_setresuid, user_, -1, -1);
  syscall(SYS_setresgid, group_, -1, -1);
  keep_dumpable();
  errno = error;
}

}  // namespace litefs

// Lets a thread of root act as the user of another process. Root needs that to trace the process, or to follow its
// links under /proc, unless it has CAP_SYS_PTRACE, as containers do not. With that it does nothing.
//
// Thread rule: made and destroyed by one thread, which it alone changes. The process's own user must be settled.
#pragma once

#include <sys/types.h>

namespace litefs {

class AsUserOf {
 public:
  // Tracing goes by the real user, who may signal this thread meanwhile.
  enum class For { kFiles, kTracing };
  explicit AsUserOf(pid_t process, For purpose = For::kFiles);
  ~AsUserOf();
  AsUserOf(const AsUserOf&) = delete;
  AsUserOf& operator=(const AsUserOf&) = delete;

 private:
  const uid_t user_;
  const gid_t group_;
  bool is_changed_ = false;
};

}  // namespace litefs

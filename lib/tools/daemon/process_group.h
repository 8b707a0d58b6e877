// The processes of one command of `exec`: the command, and all that it starts.
//
// Without a controlling terminal the command leads a process group of its own. With one it stays in litefs's group, so
// that reading, Ctrl-C and job control work as for any job of a shell; its processes are then found under /proc, as
// those descendants of litefs in that group that were not there before it. A process that leaves the group, as a
// daemon does, is no member.
//
// litefs must be a subreaper (PR_SET_CHILD_SUBREAPER), and reap its children. Thread rule: the main thread.
#pragma once

#include <sys/types.h>

#include <memory>
#include <vector>

#include "base/result.h"
#include "tools/daemon/lifeline.h"
#include "tools/daemon/process_tree.h"

namespace litefs {

class ProcessGroup {
 public:
  // Before the command's fork(). `is_guarded`: the group is never shared, and gets SIGKILL when litefs dies.
  static Result<std::unique_ptr<ProcessGroup>> create(bool is_guarded);
  // Members that are left go on until litefs ends.
  ~ProcessGroup();
  ProcessGroup(const ProcessGroup&) = delete;
  ProcessGroup& operator=(const ProcessGroup&) = delete;

  // Makes the calling process the first member, and has the kernel send SIGTERM when litefs dies: to the whole group,
  // or with a terminal to that process. For the child of fork(); async-signal-safe. Answers an errno, or 0.
  int enter() const;
  // For litefs, after that fork().
  void set_leader(pid_t leader) { leader_ = leader; }

  bool is_empty() const;
  void signal(int signal) const;

 private:
  ProcessGroup() = default;
  std::vector<ListedProcess> members_in_shared_group() const;

  pid_t parent_ = 0;
  pid_t leader_ = 0;
  bool is_shared_ = false;
  ChildFilter is_new_;  // where it is shared
  Lifeline lifeline_;   // where it is not
};

}  // namespace litefs

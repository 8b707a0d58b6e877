// Freezes and thaws all processes of one run of a guarded application.
//
// Those in the application's cgroup are frozen by the kernel, and notice nothing. All others get SIGSTOP, and later
// SIGCONT. Any process may continue those, so a freeze has to be repeated for as long as it lasts.
//
// Thread rule: one thread.
#pragma once

#include <sys/types.h>

#include <map>
#include <utility>

#include "tools/daemon/application_cgroup.h"
#include "tools/daemon/process_tree.h"

namespace litefs {

class Freezer {
 public:
  // `is_of_run`: which children of this process belong to the application.
  Freezer(const ApplicationCgroup& cgroup, ChildFilter is_of_run) : cgroup_(cgroup), is_of_run_(std::move(is_of_run)) {}

  // False: a process cannot be stopped, or does not stay so. The application then has to be killed.
  bool freeze();
  // `continues_all`: processes in the cgroup may have got SIGSTOP too.
  void thaw(bool continues_all);
  bool is_frozen() const { return is_frozen_; }

 private:
  const ApplicationCgroup& cgroup_;
  const ChildFilter is_of_run_;
  std::map<pid_t, bool> signalled_;  // true: the process was stopped at the last look
  int escapes_ = 0;
  bool is_frozen_ = false;
  bool is_cgroup_frozen_ = false;
};

}  // namespace litefs

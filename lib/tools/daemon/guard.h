// The guard: a process that runs an application while the node of a data directory is the primary, and no longer
// (node/core/standby_protocol.h). The node starts one for `exec.if-primary`, and `litefs run -if-primary` is one.
//
// For each run the guard forks a supervisor (exec.h), the application's parent. At the node's deadline it freezes all
// that the run has started, in whatever process group or session (freezer.h). A later deadline thaws them. At the end
// of the run it kills them. If the guard cannot do that, others do:
//
//   the guard is stopped or late   a timer continues it. The kernel stops the application (backstop.h), and kills it
//                                  when the time for a freeze is over (watchdog.h)
//   the guard dies                 the supervisor kills its descendants
//   the supervisor dies            the kernel kills the process groups that the watchdog has seen, the guard the rest
//   both die                       the kernel does the same. The node kills the rest (left_by_guard()), and so does
//                                  the next guard if the application has a cgroup (application_cgroup.h)
//
// A PID namespace would need no survivor, but the pids that the application writes to files would be wrong outside it.
//
// Thread rule: a process with one thread.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "base/result.h"
#include "config/options.h"
#include "tools/daemon/cli_log.h"
#include "tools/daemon/process_tree.h"

namespace litefs {

struct GuardSettings {
  std::string data_dir;
  std::vector<ExecCommand> commands;
  LogSettings log{};
  bool is_server = false;   // as Supervision has it
  bool is_of_node = false;  // which kills the guard itself if a stop is urgent
  std::string target{};     // proxy.target, if it is known
};

// Ends at a signal to stop, or when the application has ended for good. Answers the application's exit code.
Result<int> run_guard(const GuardSettings& settings);

// For a node that has inherited the processes of a dead guard. It knows them by a variable in their environment, as it
// also has helpers and the daemons of earlier commands.
ChildFilter left_by_guard(pid_t guard);

// The commands of `exec`, with one that starts a guard in place of those that have if-primary.
std::vector<ExecCommand> with_guard(const Options& options, bool is_candidate);
// The first argument of such a guard, which is no command for users. read_guard_words() reads the rest.
inline constexpr const char* kGuardWord = "--guard";
Result<GuardSettings> read_guard_words(const std::vector<std::string>& words);

}  // namespace litefs

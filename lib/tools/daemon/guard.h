// The guard: a process that runs an application while the node of a data directory is the primary, and no longer
// (node/core/standby_protocol.h). The node starts one for `exec.if-primary`, and `litefs run -if-primary` is one.
//
// For each run the guard forks a supervisor (exec.h). At the end of a run it kills all its descendants, also those that
// have left their process group. If the guard itself is frozen or late, a timer of the kernel kills it at the deadline,
// and with it the application's process group.
//
// Thread rule: a process with one thread.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "config/options.h"
#include "tools/daemon/cli_log.h"

namespace litefs {

struct GuardSettings {
  std::string data_dir;
  std::vector<ExecCommand> commands;
  LogSettings log{};
};

// Ends at a signal to stop, or when the application has ended for good. Answers the application's exit code.
Result<int> run_guard(const GuardSettings& settings);

// The commands of `exec`, with one that starts a guard in place of those that have if-primary.
std::vector<ExecCommand> with_guard(const Options& options, bool is_candidate);
// The first argument of such a guard, which is no command for users. read_guard_words() reads the rest.
inline constexpr const char* kGuardWord = "--guard";
Result<GuardSettings> read_guard_words(const std::vector<std::string>& words);

}  // namespace litefs

// The command line of the program `litefs`. Its commands and flags are in cli_table.cc.
//
// Exit codes are 0 for success and those below; `mount` and `run` end with their application's. Thread rule: the main
// thread.
#pragma once

#include <functional>
#include <ostream>

#include "base/log.h"
#include "base/result.h"
#include "config/options.h"
#include "tools/client/signals.h"

namespace litefs {

inline constexpr int kExitFailure = 1;   // it could not be done; a line "litefs: …" says why
inline constexpr int kExitUsage = 2;     // the command line is wrong; that line is followed by the usage
inline constexpr int kExitStarting = 3;  // `litefs status` found a node whose mount does not serve yet

class RunningConfig;

// Starts the node, mounts, runs `exec`, stops again. The value is the exit code; an error is shown as
// "litefs: cannot start: …". Signals are blocked already.
using MountFunction = std::function<Result<int>(RunningConfig& config, Signals& signals)>;

struct CliStreams {
  std::ostream& out;
  std::ostream& err;
  bool err_is_terminal = false;  // then progress is a bar
  bool out_takes_colour = false;
  // Where databases come from and go to that are named "-".
  int in_fd = 0;
  int out_fd = 1;
};

// What main() calls and whose value it returns.
int run_cli(int argc, const char* const* argv, const CliStreams& streams, const MountFunction& mount);

}  // namespace litefs

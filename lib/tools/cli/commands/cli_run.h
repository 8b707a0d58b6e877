// `litefs run`: does what the flags ask for, then this process becomes the command. So signals and the exit code need
// no passing on. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> run_command(CliCall& call);

}  // namespace litefs

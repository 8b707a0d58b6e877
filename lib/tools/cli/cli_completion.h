// `litefs completion`: scripts for bash, zsh and fish, made from the table of commands. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> completion_command(CliCall& call);

}  // namespace litefs

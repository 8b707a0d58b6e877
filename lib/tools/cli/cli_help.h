// `litefs help`, the man pages and `litefs version`, made from the table of commands. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

// Lists the commands.
std::string overview_help();
std::string command_help(const CliCommand& command);

Result<int> help_command(CliCall& call);
Result<int> version_command(CliCall& call);

}  // namespace litefs

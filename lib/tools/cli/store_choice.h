// Tells which nodes a command is for, if its configuration has a node for each store (tools/daemon/store_nodes.h).
//
// Thread rule: the main thread.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/cli_call.h"

namespace litefs {

// The data directory of each node for which the command is to run. Empty: there is nothing to choose.
Result<std::vector<std::string>> stores_of_call(CliCall& call, const std::string& command);

}  // namespace litefs

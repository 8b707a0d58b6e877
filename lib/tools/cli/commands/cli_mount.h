// `litefs mount` and `litefs serve`: they read the configuration, and run a node with their front end.
// Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> mount_command(CliCall& call);
Result<int> serve_command(CliCall& call);
Result<int> replicate_command(CliCall& call);

}  // namespace litefs

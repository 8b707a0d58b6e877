// `litefs init`: writes a configuration and a new secret, for one node or for a cluster. It replaces no file, and after
// an error leaves none of its own. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> init_command(CliCall& call);

}  // namespace litefs

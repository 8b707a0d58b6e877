// `litefs resolve`: leaves the owner's choice for a start that has found a conflict. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> resolve_command(CliCall& call);

}  // namespace litefs

// `litefs lost`: the states that a node kept before they were overwritten (db/kept/lost_state.h).
// `litefs deleted`: those of databases that were deleted (db/kept/deleted_states.h).
// Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> lost_command(CliCall& call);
Result<int> deleted_command(CliCall& call);

}  // namespace litefs

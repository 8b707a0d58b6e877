// `litefs kept`: lists, exports, restores and removes a node's kept copies (operations/kept/kept_copy.h).
// Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> kept_command(CliCall& call);

}  // namespace litefs

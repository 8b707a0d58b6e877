// `litefs status`. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> status_command(CliCall& call);

}  // namespace litefs

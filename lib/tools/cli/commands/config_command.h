// `litefs config check` and `litefs config convert`. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> config_command(CliCall& call);

}  // namespace litefs

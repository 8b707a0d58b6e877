// `litefs list`, `position` and `wait`: where databases stand. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> list_command(CliCall& call);
Result<int> position_command(CliCall& call);
Result<int> wait_command(CliCall& call);

}  // namespace litefs

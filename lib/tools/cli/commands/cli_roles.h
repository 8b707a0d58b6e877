// `litefs promote`, `handoff` and `cluster`: who is the primary, and who votes. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> promote_command(CliCall& call);
Result<int> handoff_command(CliCall& call);
Result<int> app_command(CliCall& call);
Result<int> cluster_command(CliCall& call);

}  // namespace litefs

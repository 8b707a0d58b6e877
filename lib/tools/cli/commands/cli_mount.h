// `litefs mount`: reads the configuration, and hands over to MountSupport::run. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> mount_command(CliCall& call);

}  // namespace litefs

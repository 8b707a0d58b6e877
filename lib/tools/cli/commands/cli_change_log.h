// `litefs log`: the records of a change log, read from its files (changelog/log_inspection.h). Thread rule: the main
// thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> log_command(CliCall& call);

}  // namespace litefs

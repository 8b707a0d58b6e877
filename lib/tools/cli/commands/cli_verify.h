// `litefs verify`: has the running node check its pages (node/verify_work.h), and shows what it finds. Thread rule: the
// main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> verify_command(CliCall& call);

}  // namespace litefs

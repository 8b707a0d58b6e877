// `litefs restore` and `litefs backup`: their flags, and which store and node they mean. lib/operations does the
// work. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> restore_command(CliCall& call);
Result<int> backup_command(CliCall& call);
// `litefs backup sync`. `name` may be empty.
Result<int> sync_the_backup(CliCall& call, const std::string& name);
Result<int> snapshots_command(CliCall& call);
Result<int> databases_command(CliCall& call);

}  // namespace litefs

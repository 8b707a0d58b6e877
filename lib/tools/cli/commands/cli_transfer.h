// The words and flags of the commands that bring whole databases in, out or away. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> import_command(CliCall& call);
Result<int> export_command(CliCall& call);
Result<int> delete_command(CliCall& call);
Result<int> undelete_command(CliCall& call);
Result<int> erase_command(CliCall& call);
Result<int> migrate_command(CliCall& call);

}  // namespace litefs

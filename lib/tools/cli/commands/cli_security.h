// `litefs secret` and `litefs token`. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> secret_command(CliCall& call);
Result<int> token_command(CliCall& call);

// Writes a file that only this user can read. kExists: something is there.
Status write_secret_file(const std::string& path, const std::string& secret);

}  // namespace litefs

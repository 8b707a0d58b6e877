// `litefs events`: follows the /events of a node over any number of connections.
//
// It keeps the last position that it has shown of each database, and each new connection goes on behind these. Where
// transactions are left out all the same, it says so. Thread rule: the main thread.
#pragma once

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> events_command(CliCall& call);

}  // namespace litefs

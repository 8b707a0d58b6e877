// `litefs sync` and `litefs run -sync`: confirming a job's commits (web/sync_api.h). Thread rule: the main thread.
#pragma once

#include <optional>

#include "tools/cli/cli_call.h"

namespace litefs {

Result<int> sync_command(CliCall& call);

// Forks. The child gets nothing, and is to become the job. The parent passes signals on to it, and gets its exit code.
Result<std::optional<int>> fork_and_wait();
// The same, and the parent confirms the job's commits if it has succeeded. With -hold-output it also does so before it
// passes on each piece of the job's output.
Result<std::optional<int>> fork_synced_job(CliCall& call);

}  // namespace litefs

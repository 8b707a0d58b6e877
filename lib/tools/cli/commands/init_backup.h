// The backup's part of `litefs init`: its URL, its credentials and its key. Thread rule: the main thread.
#pragma once

#include <string>

#include "tools/cli/cli_call.h"
#include "tools/cli/commands/init_plan.h"

namespace litefs {

Status plan_backup(CliCall& call, InitPlan& plan);
// What the user has to do about the backup.
std::string backup_steps(const InitPlan& plan);

}  // namespace litefs

// The configuration that `litefs init` writes for one node. Thread rule: a pure function.
#pragma once

#include <string>

#include "tools/cli/commands/init_plan.h"

namespace litefs {

std::string init_config_text(const InitPlan& plan, const InitNode& node);

}  // namespace litefs

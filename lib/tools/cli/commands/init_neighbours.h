// The other applications that `litefs init` has moved to this machine, as their configurations in /etc tell.
//
// Thread rule: the main thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tools/cli/cli_call.h"
#include "tools/cli/commands/init_plan.h"
#include "tools/daemon/cli_config.h"

namespace litefs {

struct Neighbours {
  std::vector<LoadedConfig> configs{};
  uint16_t node_port = kInitPort;  // the first that none of them has

  // Fails if the plan has a port, a directory or a backup of theirs.
  Status check(CliCall& call, const InitPlan& plan) const;
};

// Takes -name, and gives the proxy a free port. An application without a name has no neighbours.
Result<Neighbours> plan_name(CliCall& call, InitPlan& plan);
// A warning if the plan's files would replace those of a running application. Else empty.
std::string neighbours_text(const InitPlan& plan);

}  // namespace litefs

// In which role a node starts, where the lease is static.
//
// The configuration names the primary. `litefs promote` makes another node the primary while nodes run; DATA/node keeps
// that (node_file.h). A node that would start as the primary asks the replicas that it had before what they know, and
// goes by the decision (node/authority/decide.h). A replica that does not answer delays one start by some seconds.
//
// Thread rule: any thread, before the node's own loop runs.
#pragma once

#include <string>

#include "config/options.h"
#include "node/authority/disk.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"

namespace litefs {

// The options with `candidate` and `primary` as they hold now. Settles the node's id first (identity.h), and stores
// the next epoch of a static primary.
Result<Options> with_start_role(const NodeEnvironment& environment, const Options& options, NodeFile& node);

}  // namespace litefs

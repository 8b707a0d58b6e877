// Finds out, for a node of an elected lease that is not running yet, which other nodes have data. It asks raft's peers,
// or the nodes that etcd or Consul name. It takes no part in the lease, and asks for no promise.
//
// Thread rule: any thread that may block: it runs loops of its own.
#pragma once

#include <atomic>

#include "node/authority/evidence.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"

namespace litefs {

// Fills in the lease and the peers. kCancelled.
Status search_peers(const NodeEnvironment& environment, NodeFile& node, const std::atomic<bool>& is_cancelled,
                    Evidence& evidence);
// Whether the lease names a holder, which may have died since. Not for raft. kUnavailable, kCancelled.
Result<bool> has_lease_holder(const NodeEnvironment& environment, const Options& options,
                              const std::atomic<bool>& is_cancelled);

}  // namespace litefs

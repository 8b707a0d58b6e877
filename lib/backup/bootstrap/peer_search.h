// Finds out, for a node of an elected lease that is not running yet, which other nodes have data. It asks raft's peers,
// or the nodes that etcd or Consul name. It takes no part in the lease, and asks for no promise.
//
// Thread rule: any thread that may block: it runs loops of its own.
#pragma once

#include <atomic>
#include <string>
#include <vector>

#include "config/options.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"

namespace litefs {

struct PeerSearch {
  // A node that has databases.
  struct Holder {
    std::string url;
    uint64_t cluster = 0;
    bool has_been_live = false;  // it is the primary, or has had all of one. The search ends at such a node
  };
  std::vector<Holder> holders;
  uint64_t empty_cluster = 0;  // of a node that answers, and has no database
  std::string silent_primary;  // the URL of a node that holds the coordinator's lease, and does not answer

  // These two are from the coordinator's note, and 0 without one.
  uint64_t lease_cluster = 0;
  // The node in whose place a candidate with restored data counts (node/cluster/identity.h).
  NodeId replaced;
};

// A node that does not answer has nothing. kUnavailable: the coordinator does not answer, or a node runs and does not
// tell what it has. kCancelled.
Result<PeerSearch> search_peers(const NodeEnvironment& environment, const Options& options, NodeFile& node,
                                const std::atomic<bool>& is_cancelled);

}  // namespace litefs

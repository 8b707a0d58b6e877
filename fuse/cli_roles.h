// `litefs promote`, `handoff` and `cluster`: who is the primary, and who votes. Thread rule: the main thread.
#pragma once

#include <string>
#include <vector>

#include "fuse/command.h"

namespace litefs {

inline constexpr const char* kPromoteHelp =
    R"(Usage: litefs promote [-config FILE | -data DIR] [--force]

Makes the replica of this machine the primary, while applications go on using its
databases. It asks the primary for a handoff, so that nothing is lost.

Where the primary has died, or cannot be reached, --force goes on from what this node
and those that answer have. When the former primary comes back it follows this node.
What it alone has is kept there ('litefs lost').

With the static lease the nodes remember this until lease.candidate or
lease.advertise-url is changed.

  --force        also where another node may have committed more than this one has
  -config FILE   the node's configuration (searched for as in 'litefs mount')
  -data DIR      the node's data directory, in place of a configuration
)";

inline constexpr const char* kHandoffHelp =
    R"(Usage: litefs handoff [-config FILE | -data DIR] [NODE]

Makes another node the primary in place of this machine's. Writes pause until it has
everything; connections stay open. Where a transaction does not end within 5 seconds,
this node stays the primary.

  NODE           its host name, URL or id; without it any candidate that has caught up
  -config FILE   the node's configuration (searched for as in 'litefs mount')
  -data DIR      the node's data directory, in place of a configuration
)";

inline constexpr const char* kClusterHelp =
    R"(Usage: litefs cluster [-config FILE | -data DIR] COMMAND

Shows and changes the nodes that elect the primary. The node of this machine must run.

  list [--json]                       the members, and the cluster's id
  init                                begin a cluster with this node as its only voter
  join URL CLUSTER-ID [--non-voter]   join the cluster of the node at URL
  add URL [--non-voter]               take in the node that runs at URL, or change its vote
  remove NODE                         by host name, URL or id; it may be dead
  recover --force                     where a majority is lost for good: make this node the
                                      only voter. What the others alone had may be lost

Nodes that have lease.raft.peers need neither init nor join. With etcd and Consul there
are list and remove alone.

  -config FILE   the node's configuration (searched for as in 'litefs mount')
  -data DIR      the node's data directory, in place of a configuration
)";

struct ClusterFlags {
  bool json = false;
  bool non_voter = false;
  bool force = false;
};
// The line for the node. kInvalid says what is wrong with the words.
Result<std::string> cluster_request_of(const std::vector<std::string>& words, const ClusterFlags& flags);

// Sends a request that may take a while. Answers what the node says it has done.
Result<std::string> ask_and_wait(const std::string& request, CommandContext& context);

}  // namespace litefs

// What a candidate makes of the positions that other nodes have told it: whether it has heard of enough of them, and
// what it has to fetch before it writes (docs/internals/architecture.md section 10).
//
// Each database is taken from the node that has come furthest with it. Positions are ordered by epoch, then TXID. Where
// commits wait for a quorum, a node that was SYNCED with a later primary comes before that: this primary has shown what
// it began with, also where it wrote nothing on top (figure 8 of the Raft paper; Zab's currentEpoch). A database
// with stray writes has the rank of its last real position. With any durability, a state from before a restore
// of the cluster comes last: the leap of the epochs shows the restore.
//
// Thread rule: plain values.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "node/cluster/roster.h"
#include "repl/wire.h"

namespace litefs {

using Positions = std::map<std::string, Position>;

// Of a database that a node has had, and of which it knows nothing now. Epoch 0 is of no primary.
inline constexpr Position kUnknownPosition{Epoch{0}, TxId{1}, Checksum{0}};

struct SurveyAnswer {
  NodeId node{};
  std::string url{};
  Epoch synced{};
  std::vector<wire::DatabaseHeld> databases{};  // id zero: it cannot be read there now
};

// The roster of a node that has followed `last_primary` under the static lease, and has seen no elected primary yet.
// The first one must hear of that node, which alone may have the last commits. It has epoch 0, and is in no lease's
// note.
Roster roster_after_static_lease(NodeId last_primary);

class Survey {
 public:
  // `answers`: this node's own one first.
  Survey(const Roster& roster, const std::vector<SurveyAnswer>& answers);

  // kUnavailable says who is missing. `needs_majority`: also where no commit has waited for one.
  Status check_enough(bool needs_majority) const;
  // By the URL of the node that has them.
  const std::map<std::string, Positions>& to_fetch() const { return to_fetch_; }

 private:
  const Roster roster_;
  std::map<std::string, Positions> to_fetch_;
  std::vector<NodeId> heard_;  // nodes that will have nothing beyond this one, when it has fetched
};

}  // namespace litefs

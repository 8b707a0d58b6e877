// Whose data wins: orders the copies that nodes have of each database.
//
// The highest generation wins (lineage.h), then the latest synced epoch, then the position: by epoch, then TXID. The
// synced epoch counts where commits wait for a quorum. A primary that was SYNCED later has shown what it began with,
// also where it wrote nothing on top (figure 8 of the Raft paper; Zab's currentEpoch). A database with stray writes has
// the rank of its last real position.
//
// Thread rule: plain values.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "node/authority/evidence.h"

namespace litefs {

using Positions = std::map<std::string, Position>;

struct Ranking {
  // What this node has to fetch, by the URL of the node that has it.
  std::map<std::string, Positions> fetches{};
  // The URL and the database of each other node's copy whose stray writes are given up.
  std::multimap<std::string, std::string> given_up{};
  // The nodes that will have nothing beyond this one when it has fetched, and that can vouch for what they have
  // acknowledged. One that cannot vouch counts where no other voter is left to ask.
  std::set<NodeId> counted{};
  // The winning copies.
  std::vector<wire::DatabaseHeld> winners{};
  // Files of one name that differ, and that no primary has had, for people. Empty: there are none.
  std::string rival_files{};
};

// All `witnesses` have answered, and the first is this node. Of rival files, those of `chosen` win; it may be null.
Ranking rank_copies(const Roster& roster, const std::vector<const Witness*>& witnesses, const Witness* chosen);

}  // namespace litefs

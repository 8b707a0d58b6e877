// Which node a data directory is. A copy of a data directory is never taken for the node that it was copied from.
//
// A start cannot tell a copy from a move: the original may be silent and still run. So it does not try. DATA/node
// notes where it was written (node_file.h), and the node keeps its id only while it is sure to be in that place:
//
//   the file is another one, as after cp, rsync or a restore of files        a new id
//   DATA/meta is gone                                                        a new id
//   the node's URL is another one, and so is the boot or the device          a new id
//   a running node answers at the noted URL with this id                     a new id
//   the URL is another one, but the same kernel has the same file locked     the same id
//
// A new id is stored before the node says anything. The databases stay, as a head start. Safety follows from the id
// alone: acknowledgements, promises and a coordinator's lock all name it, and raft's file counts only for the node that
// it names (lease/raft/raft_claims.h). The new id comes to count as any newcomer's does (roster_keeper.h).
//
// The new id is derived from the former one (node/authority/lineage.h). By that a primary puts the new node in place of
// a voter that is away, and a candidate lets it stand in where nothing else is left to ask.
//
// Not seen: a block device that is put back to a snapshot under the same URL, and a machine that is cloned with its
// memory. With the static lease only the first two rules hold.
//
// Thread rule: any thread but the loop's for settle_identity(); the rest are plain functions.
#pragma once

#include <string>

#include "config/options.h"
#include "node/authority/roster.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"

namespace litefs {

// The last roster that the node has seen, for a coordinator that comes back empty.
std::string roster_path(const Options& options);
// Empty where it cannot be read. The start reports that.
Roster stored_roster(FileSystem& files, const Options& options);

// At which other nodes reach this one. Empty: the lease is static, or the node takes no peers.
std::string advertised_url(const Options& options);

// Gives the node a new id where the rules above say so, and notes its place. Called before the node listens.
Status settle_identity(const NodeEnvironment& environment, const Options& options, NodeFile& node);

}  // namespace litefs

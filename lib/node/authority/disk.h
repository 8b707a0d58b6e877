// Rule 1 of decide.h: whether a data directory may have forgotten its promises.
//
// A start cannot tell a copy from a move: the original may be silent and still run. So it does not try. DATA/node
// notes where it was written (node/core/node_file.h), and the node keeps its id only while it is sure to be there:
//
//   the file is another one, as after cp, rsync or a restore of files        a new id
//   DATA/meta is gone                                                        a new id
//   the node's URL is another one, and so is the boot or the device          a new id
//   a running node answers at the noted URL with this id                     a new id
//   the URL is another one, but the same kernel has the same file locked     the same id
//
// The databases stay, as a head start. Safety follows from the id alone: acknowledgements, promises and a coordinator's
// lock all name it, and raft's file counts only for the node that it names (lease/raft/raft_claims.h). The new id is
// derived from the former one (lineage.h), and comes to count as any newcomer's does (node/failover/roster_keeper.h).
//
// With the static lease only the first two rows hold. A machine that is cloned with its memory is not seen.
//
// A block device that is put back to a snapshot keeps its id, and only other nodes can tell. So if voters confirm
// commits, DATA/node has a *stamp*. It rises whenever the node catches up with a primary, and every few minutes while
// it follows or leads. The roster has each voter's last stamp, and a voter with a lower one has no vote (ranking.h).
//
// Thread rule: plain functions.
#pragma once

#include <string>

#include "node/authority/decide.h"

namespace litefs {

// What the configuration says of the static primary, in one word: a promotion holds as long as that is the same.
std::string configured_role(const Options& options);
// The URL at which the configuration names the static primary; empty: this node is it.
std::string configured_primary(const Options& options);

// The part of decide() for Occasion::kDisk.
Decision decide_about_disk(const Evidence& evidence);

}  // namespace litefs

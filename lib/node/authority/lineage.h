// Where a disk and an epoch come from. Stored formats hold both inside other numbers, and only this module decodes
// them.
//
// A disk that may have forgotten its promises gets a new node id (disk.h), whose upper half is a hash
// of the former id. A *generation* is a run of epochs in which each primary has had all confirmed writes of the one
// before. A primary that cannot be sure of that begins a new generation, by an epoch that leaps.
//
// Thread rule: plain functions.
#pragma once

#include <optional>
#include <vector>

#include "env/clock.h"
#include "node/authority/roster.h"
#include "repl/wire.h"

namespace litefs {

inline bool is_later_generation(Epoch there, Epoch here) { return wire::was_promoted_since(there, here); }
// Of two generations that know nothing of each other the later one is to win. So the epoch is far above `known`, and
// not less than the time in microseconds since 1970.
Epoch first_epoch_of_generation(Epoch known, Clock& clock, Random& random);

// The id of a cluster that begins. Each beginning gets its own, so that a second one never overwrites the first one's
// data. It has the upper half of `configured` (cluster.id), unless that is 0.
uint64_t new_cluster_id(uint64_t configured, Random& random);
inline bool is_named_by(uint64_t cluster, uint64_t configured) { return (cluster ^ configured) >> 32 == 0; }

// A new id for a node that has `original`'s data.
NodeId derived_node_id(NodeId original, Random& random);
// Whether `node` has got its id on a data directory that was `original`'s.
bool is_derived_from(NodeId node, NodeId original);
// Whether the two are the same node, or one is a copy of the other, or both are copies of a third.
bool share_a_disk(NodeId one, NodeId other);
// The voter that `node` is, or is derived from; else `node`.
NodeId voter_behind(NodeId node, const Roster& roster);

// Whether a primary is to make `peer` a voter in place of `listed`: it has its address, as after a lost disk, or it is
// a newcomer with its data directory.
bool takes_place_of(const LeasePeer& peer, const LeasePeer& listed, const Roster& roster);

// Answers `roster` with each node that has not answered a survey replaced by one that has, and is derived from it.
// Nothing: there is none, or commits have waited for a quorum and a voter is still missing. A stand-in may lack what
// its original has acknowledged, so it makes no majority while another voter may have that.
std::optional<Roster> with_stand_ins(const Roster& roster, const std::vector<NodeId>& answering);

}  // namespace litefs

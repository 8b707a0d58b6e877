// backup.seed-from: gives an empty node, whose own backup is empty too, the newest states of another backup.
//
// The node gets plain files, and begins a cluster of its own with them as with any others. The other backup is only
// read. DATA/seeding is there while the files are moved to their places, so a start that was cut off is completed.
//
// The other backup may grow while the nodes of a cluster start, and different files would keep that cluster from
// beginning. So the first node stores the object `seed` in its own backup, and all fetch the states that it names. It
// has the id and the TXID of each database, as little-endian u64.
//
// Thread rule: the process has the data directory's lock, and no node runs.
#pragma once

#include <functional>

#include "config/options.h"
#include "node/core/node_environment.h"

namespace litefs {

// For a candidate that has no history of any database. Does nothing without the key, or if the node or its backup has a
// database. Waits while a store cannot be reached. After an error the node must not start.
Status seed_empty_node(const NodeEnvironment& environment, const Options& options,
                       const std::function<bool()>& is_cancelled);

}  // namespace litefs

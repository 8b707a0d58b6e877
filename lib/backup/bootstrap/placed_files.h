// Applies the rule of node/authority/found_file.h to the databases of which this node has a history.
//
// A file that is a write gets a note (db/lifecycle/accepted_file.h), by which the database's start records it as one
// transaction. The change log stays, so the backup and the replicas still get the state that the file replaces. Any
// other file is left to that start, which gives it the later commits or puts it aside.
//
// Thread rule: the process has the data directory's lock, and no node runs.
#pragma once

#include <functional>

#include "config/options.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"

namespace litefs {

// At a start, after settle_identity(). Only a node without peers asks the store, and only if a file has changed.
// kInvalid: a conflict. After any error the node must not start, as the file would give way.
Status take_placed_files(const NodeEnvironment& environment, const Options& options, NodeFile& node,
                         const std::function<bool()>& is_cancelled);

}  // namespace litefs

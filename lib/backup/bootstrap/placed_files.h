// Makes a file that was put in a database's place, while the node was stopped, the database's next transaction.
//
// The rule is that of file_match.h: the file must have been put there after the database's last commit. If there is a
// backup, it must have all that the node has committed, so what the file replaces stays restorable. Any other file is
// left to the database's start, which takes it for an ordinary write, gives it the later commits, or puts it aside.
//
// Thread rule: the process has the data directory's lock, and no node runs.
#pragma once

#include <functional>

#include "config/options.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"

namespace litefs {

// At a start, after settle_identity(). Asks the store only if it finds such a file, and then waits while the store
// cannot be reached. After an error the node must not start, as the file would give way.
Status take_placed_files(const NodeEnvironment& environment, const Options& options, NodeFile& node,
                         const std::function<bool()>& is_cancelled);

}  // namespace litefs

// A new node refuses files that differ from its backup. If the application is known to have chosen them, as when it has
// replaced its whole directory under a primary, they get the note of a restore (restore_note.h).
//
// Thread rule: no node runs on the data directory.
#pragma once

#include <functional>

#include "config/options.h"
#include "node/core/node_environment.h"

namespace litefs {

// Makes each file the transaction after its database's newest state, unless another node has uploaded in an epoch after
// `own`. Waits while the store cannot be reached.
Status note_files_as_placed(const NodeEnvironment& environment, const Options& options, Epoch own,
                            const std::function<bool()>& is_cancelled);

}  // namespace litefs

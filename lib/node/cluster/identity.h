// Which node a data directory is: gathers the evidence for node/authority/disk.h, and stores what follows from it.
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
// Whether DATA/meta has the state of any database.
Result<bool> has_known_databases(FileSystem& files, const Options& options);

// At which other nodes reach this one. Empty: the lease is static, or the node takes no peers.
std::string advertised_url(const Options& options);

// Gives the node a new id if it needs one, forgets a promotion that no longer holds, and notes the node's place.
// Called before the node listens.
Status settle_identity(const NodeEnvironment& environment, const Options& options, NodeFile& node);

}  // namespace litefs

// Puts back, from the backup, the file of a database that the node has a history of. Only a state from which the node
// gets to its own position is put back: an earlier one would become a transaction, and reach the replicas.
//
// Thread rule: the process has the data directory's lock, and no node runs.
#pragma once

#include <string>
#include <vector>

#include "backup/bootstrap/staging.h"
#include "backup/bootstrap/store_access.h"

namespace litefs {

// The databases that were not deleted, and whose file is gone or empty.
Result<std::vector<std::string>> find_missing_files(FileSystem& files, const std::string& data_dir);

// A work of `store`, after its summary(). `staging` has begun.
Status restore_missing_file(const NodeEnvironment& environment, StoreAccess& store, Staging& staging,
                            const DatabasePaths& paths);

}  // namespace litefs

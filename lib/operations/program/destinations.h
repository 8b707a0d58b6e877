// The ways by which a command writes a database as an application does: through the node's mount, as a plain file, or
// through the VFS as a client of a node that runs inside an application. Thread rule: the main thread.
#pragma once

#include <memory>
#include <string>

#include "import/database_import.h"
#include "operations/client/node_client.h"

namespace litefs {

// `access` is the node's answer to op::CheckImport. Only one destination may exist at a time.
Result<std::unique_ptr<ImportDestination>> command_destination(FileSystem& files, NodeClient& node,
                                                               const std::string& name,
                                                               const op::DatabaseAccess& access);

}  // namespace litefs

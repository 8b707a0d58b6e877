// The import of a database that the node has had before. An import by itself makes no folders, and knows nothing of the
// permissions that the database had. Thread rule: one thread.
#pragma once

#include <optional>
#include <string>

#include "env/beneath.h"
#include "operations/transfer/import.h"

namespace litefs {

// Of a new database whose permissions are not known.
inline constexpr uint32_t kImportedMode = 0644;

// Where the applications of a local node open its databases. The path is empty if that cannot be seen from here.
Result<SharedDirectory> find_databases_directory(FileSystem& files, NodeClient& node);

// Answers a warning if the database lacks its permissions afterwards, and else an empty string.
Result<std::string> reimport_database(FileSystem& files, const ImportRequest& request, const SharedDirectory& directory,
                                      const std::optional<Permissions>& permissions, OperationContext& context);

}  // namespace litefs

// Import and export with a node that is known by its URL: POST /import and GET /export. Thread rule: the main thread.
#pragma once

#include "tools/transfer/import.h"

namespace litefs {

// Sends the file's committed state, with what its -wal or -journal says; the node checks it. Answers as
// import_database().
Result<std::string> upload_database(FileSystem& files, const ImportRequest& request, CommandContext& context);

// Writes the database `name` to `file` and syncs that. Answers its position, which the checksum of all pages has
// proven.
Result<std::string> download_database(const std::string& name, File& file, CommandContext& context);

}  // namespace litefs

// Import and export with a node that is known by its URL: POST /import and GET /export. Thread rule: one thread.
#pragma once

#include "operations/transfer/import.h"

namespace litefs {

// Sends a whole database on a connected call, and tells `progress` how many bytes have gone. The caller reads the
// answer. False: the node has not waited for all of it. Any thread may call this.
Result<bool> send_import(File& file, uint64_t size_bytes, const ImportRequest& request, BlockingHttp& call,
                         const std::function<void(uint64_t)>& progress);

// Sends the file's committed state, with what its -wal or -journal says; the node checks it. Answers as
// import_database().
Result<std::string> upload_database(FileSystem& files, const ImportRequest& request, OperationContext& context);
// The same to another node than the context's.
Result<std::string> upload_database(FileSystem& files, const ImportRequest& request, NodeClient& node,
                                    OperationContext& context);

// Writes the database `name` to `file` and syncs that. Answers its position, which the checksum of all pages has
// proven.
Result<std::string> download_database(const std::string& name, File& file, OperationContext& context);

// Writes the answer to GET `target` to `file`, and syncs that. `name` is for the progress bar.
Status download_file(const std::string& target, const std::string& name, File& file, OperationContext& context);

// Has the node run a command (web/kept_api.h), and returns the line that says what has been done.
Result<std::string> post_command(const std::string& target, OperationContext& context);

}  // namespace litefs

// `litefs import`: a SQLite file becomes the content of a database of the running primary, as one
// transaction.
//
// The file is checked first (import_source.h). Then this process writes it as an application does
// (import/database_import.h): through the node's mount, or through the VFS as a client of a node that runs inside an
// application.
// Thread rule: one thread.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "env/file.h"
#include "import/database_import.h"
#include "operations/context.h"

namespace litefs {

// In place of a position: the database does not exist.
inline constexpr const char* kNoDatabase = "none";

struct ImportRequest {
  std::string file;  // "-": standard input
  std::string name;
  std::chrono::milliseconds wait = kImportWaitDefault;
  std::optional<ReplacedState::Stay> stay = ReplacedState::Stay::kForADay;  // as in ImportOptions
  // Of the node's own state that the file is to be. If the file has it, its pages are copied without SQLite's check.
  std::optional<Checksum> checksum{};
  // TXID/CHECKSUM or kNoDatabase: the import fails with kDiverged unless the database is at that position. Empty: any.
  std::string after{};
  // A process that cannot limit_new_files() gives them to the database before it writes the content.
  std::optional<Permissions> permissions{};
};

// For `-keep`, and what stands for it in the other interfaces.
inline ReplacedState::Stay stay_of_replaced(bool is_for_good) {
  return is_for_good ? ReplacedState::Stay::kUntilRemoved : ReplacedState::Stay::kForADay;
}

// The line that says what has been done.
Result<std::string> import_database(FileSystem& files, const ImportRequest& request, OperationContext& context);

// Lets `write` reach a database of the running primary in the same way, as the node's user.
Status write_as_application(FileSystem& files, const std::string& name, OperationContext& context,
                            const std::function<Status(ImportDestination&)>& write);

}  // namespace litefs

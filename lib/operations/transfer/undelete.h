// `litefs undelete`: imports the last state that the primary has kept of a database (db/kept/deleted_states.h).
// Thread rule: one thread.
#pragma once

#include <chrono>
#include <string>

#include "operations/transfer/import.h"

namespace litefs {

struct UndeleteRequest {
  std::string name;    // empty: every database that has a state, and does not exist
  std::string id;      // empty: the newest state
  bool force = false;  // a database that has the name is deleted first
  std::chrono::milliseconds wait = kImportWaitDefault;
};

// The line that says what has been done. One database that fails keeps no other from coming back.
Result<std::string> undelete_databases(FileSystem& files, const UndeleteRequest& request, OperationContext& context);

}  // namespace litefs

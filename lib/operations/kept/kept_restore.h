// `litefs kept restore`: makes a kept copy the present state of the cluster. The copy stays.
//
// A database is imported as one transaction, and the primary keeps the state that it replaces
// (db/kept/replaced_state.h). A lost state usually lies on a replica, which sends it to the primary's port.
// Thread rule: one thread.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "operations/kept/kept_copy.h"
#include "operations/transfer/import.h"

namespace litefs {

struct KeptRestore {
  std::string name;                  // of the database that is made or replaced; empty: the copy's
  std::vector<std::string> bases{};  // as in LostExportOptions
  std::chrono::milliseconds wait = kImportWaitDefault;
  LoginSources login{};  // for the primary's port
};

// Returns the text that says what has been done, and how to undo it.
Result<std::string> restore_kept_copy(FileSystem& files, const KeptCopy& copy, const KeptRestore& request,
                                      OperationContext& context);

}  // namespace litefs

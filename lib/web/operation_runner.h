// How the HTTP API has an operation (lib/operations) run for a client. An operation uses SQLite and the front end as an
// application does. So a daemon runs it in a child process, and a node inside an application runs it through the VFS.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/result.h"

namespace litefs {

// Any text but `file` may be a client's.
struct OperationJob {
  enum class Kind { kImport, kDelete, kUndelete, kExportKept, kRestoreKept, kRemoveKept };

  Kind kind = Kind::kImport;
  std::string name{};              // of a database. Empty: all that are deleted, or a kept copy's own
  std::vector<std::string> ids{};  // of kept copies. Only a removal has several
  std::string file{};              // that is imported, or exported to
  bool force = false;
  bool keeps_present = false;  // these two as in ImportRequest
  std::string after{};
  std::function<bool()> is_cancelled{};
};

// Returns what the command of that name prints with -json. Thread rule: any thread that may wait.
using OperationRunner = std::function<Result<std::string>(const OperationJob&)>;

}  // namespace litefs

// `litefs kept export`: writes a kept copy to a new file or directory, and leaves the copy as it is.
// Thread rule: one thread.
#pragma once

#include <string>

#include "db/apply/lost_pages.h"
#include "operations/context.h"
#include "operations/kept/kept_copy.h"

namespace litefs {

struct KeptExport {
  std::string target;  // absolute. It must not exist, and appears when it is complete
  LostExportOptions lost{};
  bool needs_one_file = false;
};

// A database becomes one SQLite file that only this user can read, with the commits of its WAL. If SQLite cannot read
// it, its files are written as they are. Returns the number of a lost state's pages that are written as zeros.
Result<Pgno> export_kept_copy(FileSystem& files, const KeptCopy& copy, const KeptExport& request,
                              OperationContext& context);

// The line that says what an export has written.
std::string exported_copy_text(const std::string& name, const std::string& target, Pgno missing_pages);

}  // namespace litefs

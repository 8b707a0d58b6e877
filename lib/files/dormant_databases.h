// Databases at a moment at which they were still *dormant*: SQLite files that nothing had opened, so that the archive
// had them as it has any file (docs/internals/files.md).
//
// Thread rule: one thread at a time, which may block. A state that is answered is for any thread.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "operations/context.h"

namespace litefs {

// As OperationContext::open_dormant(). `databases_path` is the archive's path of the databases' directory, which the
// archive itself tells only if that is a top directory or above one. Empty: it lies below no top directory.
// Nothing: that is not known, so a file that may be the database is an error.
Result<OperationContext::OpenDormant> open_dormant_databases(const std::shared_ptr<PastDatabase>& archive,
                                                             const std::optional<std::string>& databases_path,
                                                             const std::string& scratch_dir);

}  // namespace litefs

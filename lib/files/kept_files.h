// Copies the files of a kept directory: to a new directory, or back among the application's files.
//
// An application has chosen their names, so no link is followed on either side (files/place.h).
// Thread rule: the main thread.
#pragma once

#include <string>
#include <vector>

#include "operations/context.h"

namespace litefs {

// `target` does not exist. It appears when it is complete.
Status export_kept_files(const std::string& directory, const std::string& target, OperationContext& context);

// Puts the files of a directory of DATA/lost-files back into `roots`, which are the node's files.dir. Each file that is
// in the way moves to DATA/lost-files first. Nothing is changed if a directory or a database is in the way.
Status restore_kept_files(const std::string& directory, const std::vector<std::string>& roots,
                          OperationContext& context);

}  // namespace litefs

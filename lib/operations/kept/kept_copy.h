// How a command reaches a node's kept copies (db/kept/kept_copies.h). Thread rule: one thread.
#pragma once

#include <string>
#include <vector>

#include "db/kept/kept_copies.h"
#include "operations/context.h"

namespace litefs {

// Also of a node that is known by its URL. Copies of such a node have no `parts`.
Result<std::vector<KeptCopy>> list_kept_copies(FileSystem& files, NodeClient& node);

// As remove_kept_copies() on the node's machine, and answers the line that says what has been done.
Result<std::string> remove_as_node_user(FileSystem& files, const std::vector<std::string>& ids,
                                        OperationContext& context);

}  // namespace litefs

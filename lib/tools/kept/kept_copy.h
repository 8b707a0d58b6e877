// How a command reaches a node's kept copies (db/kept/kept_copies.h). Thread rule: the main thread.
#pragma once

#include <string>
#include <vector>

#include "db/kept/kept_copies.h"
#include "tools/client/node_client.h"

namespace litefs {

// Also of a node that is known by its URL. Copies of such a node have no `parts`.
Result<std::vector<KeptCopy>> list_kept_copies(FileSystem& files, NodeClient& node);

// As remove_kept_copies(). If the node is another user's, root acts as that user.
Result<std::vector<KeptCopy>> remove_as_node_user(FileSystem& files, const std::string& data_dir,
                                                  const std::vector<std::string>& ids);

}  // namespace litefs

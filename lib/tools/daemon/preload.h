// Gives applications the preloaded library (docs/operate/durability.md), whose bytes are a part of this program.
// Thread rule: the main thread.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "config/options.h"

namespace litefs {

// Writes the library into the data directory, unless it is there already. Processes keep a file that is replaced.
Status install_preload(const std::string& data_dir);
// Whether the node of this data directory has said that its applications need the library.
bool wants_preload(const std::string& data_dir);
// "NAME=VALUE" for each variable that they need for it. LD_PRELOAD keeps what this process has. An error says why
// programs could not load the library.
Result<std::vector<std::string>> preload_variables(const std::string& data_dir);
// One more of them, for a node for each store.
std::string data_dirs_variable(const std::vector<Options>& nodes);

}  // namespace litefs

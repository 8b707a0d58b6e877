// Gives applications the preloaded library (docs/operate/durability.md), whose bytes are a part of this program.
// Thread rule: the main thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/result.h"
#include "config/options.h"

namespace litefs {

enum class PreloadNeed : uint8_t {
  kNone,
  kOptional,  // a command that cannot get the library runs without it
  kRequired,
};

// Writes the library into the directory, unless it is there already. Processes keep a file that is replaced.
Status install_preload(const std::string& directory);
// What the sockets of this data directory's node say.
PreloadNeed preload_need(const std::string& data_dir);
// "NAME=VALUE" for each variable that applications need for the library. LD_PRELOAD keeps what this process has. If
// the library in the data directory will not do, this writes a copy into the user's cache. An error says why programs
// could load neither.
Result<std::vector<std::string>> preload_variables(const std::string& data_dir, PreloadNeed need);
// The same, but the failure of an optional library is logged, and gives no variables.
Result<std::vector<std::string>> preload_variables_or_warn(const std::string& data_dir, PreloadNeed need,
                                                           const Log& log);
// One more of them, for a node for each store.
std::string data_dirs_variable(const std::vector<Options>& nodes);
// That variable's value.
std::string list_of_data_dirs(const std::vector<Options>& nodes);

}  // namespace litefs

// Lets a node begin anew in a data directory whose state is out of date, such as one that an application has unpacked
// from its own archive. No kept copy is lost by that.
//
//   1. Lost states get the pages that they share with the databases, as no node will save those any more.
//   2. DATA/meta moves to DATA/former/NUMBER, with its lost states. After a crash the node is one that has lost `meta`.
//   3. All other entries follow, but for kept copies (env/data_entries.h).
//   4. Earlier former directories lose the node's state. Kept copies, users' files and all that is unknown stay.
//
// Release 0.4.0 moved the whole data directory to DATA/replaced, so that may be a former directory too.
// Thread rule: any thread that may do disk I/O.
#pragma once

#include <string>
#include <vector>

#include "base/log.h"
#include "env/file.h"

namespace litefs {

Result<std::vector<std::string>> former_directories(FileSystem& files, const std::string& data_dir);

// No node may run there. Does nothing if there is no such directory.
Status put_node_state_aside(FileSystem& files, const Log& log, const std::string& data_dir);

}  // namespace litefs

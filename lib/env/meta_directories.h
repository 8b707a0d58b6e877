// Finds the folders in which a node keeps each database's state and change log.
//
// They lie in DATA/meta. Only if DATA/archive is a text that names another directory, the archive's folder lies in that
// directory's `meta`, beside the archive itself (tools/daemon/archive_place.h).
//
// Thread rule: any thread. Each call reads the real file system.
#pragma once

#include <string>
#include <vector>

#include "env/file.h"

namespace litefs {

// The directory that has this database's folder.
std::string meta_directory(const std::string& data_dir, const std::string& name);
// The paths of all databases' folders.
Result<std::vector<std::string>> meta_folders(FileSystem& files, const std::string& data_dir);
// The last names of those paths.
Result<std::vector<std::string>> meta_entries(FileSystem& files, const std::string& data_dir);

}  // namespace litefs

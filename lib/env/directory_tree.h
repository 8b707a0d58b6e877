// Lists and removes a directory with all that is in it. A symbolic link in it is an entry, and is not followed.
//
// What is not there is empty, as others may remove entries meanwhile. Any other failure is an error.
// Thread rule: any thread that may do disk I/O.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "env/file.h"

namespace litefs {

// For a caller that cannot pass an error on: a path that cannot be examined may be there.
bool is_known_absent(FileSystem& files, const std::string& path);

// The paths of a directory's entries, sorted.
Result<std::vector<std::string>> paths_in(FileSystem& files, const std::string& directory);

struct FileBelow {
  std::string name;  // relative to the directory
  uint64_t size_bytes = 0;
};
// All that is no directory, at any depth.
Result<std::vector<FileBelow>> list_tree(FileSystem& files, const std::string& directory);

// `path` may be a file, too.
Status remove_tree(FileSystem& files, const std::string& path);

}  // namespace litefs

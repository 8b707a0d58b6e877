// Gives a path a new inode with the same content, so that descriptors of the old inode reach the file no more.
// Thread rule: any thread that may do disk I/O.
#pragma once

#include <string>

#include "env/file.h"

namespace litefs {

// Copies the file to `beside`, which is on the same file system, and renames the copy into place. Shares the blocks if
// the file system can. Owner, mode and time of modification carry over. Durable when it returns; a crash leaves the old
// inode or the new one under the path, and perhaps `beside`. That there is no such file is success.
Status move_to_new_inode(FileSystem& files, const std::string& path, const std::string& beside);

}  // namespace litefs

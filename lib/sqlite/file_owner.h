// A node without privilege cannot give a file away, nor change one that an application of another user has made. It
// must go on all the same, as SQLite does. Thread rule: any thread that may do disk I/O.
#pragma once

#include <string>

#include "env/file.h"

namespace litefs {

// Gives the file as much of `wanted` as this process may: all, or the group and the mode, or the mode. Another user's
// file stays as it is, and is an error only if its mode lets more users write than `wanted` does.
Status give_permissions(FileSystem& files, const std::string& path, const Permissions& wanted);

}  // namespace litefs

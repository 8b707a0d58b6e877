// Gives a process that has joined `litefs serve` what the preloaded library gives others (preload/hooks.h).
#pragma once

#include <string>

#include "sql/sqlite_api.h"

namespace litefs {

// Replaces some system calls of SQLite's VFS "unix", for all its files, and for good.
// Thread rule: one thread at a time.
void install_hooks(sqlite3_vfs& unix_vfs, const std::string& data_dir);

}  // namespace litefs

// Where the VFS is SQLite's default it is asked for every file of the process, also for databases that libraries in it
// keep for themselves. What does not lie in the node's DATA/db is SQLite's own VFS's; in a forked process, which has no
// node, too. Thread rule: any thread.
#pragma once

#include <string>

namespace litefs {

// From here on DATA/db, without symbolic links, is this.
void set_databases_root(const std::string& root);

// Whether a name as an application gives it leads out of DATA/db. False while no node has been there.
bool leads_elsewhere(const char* name);
// Whether an absolute path without symbolic links lies outside of DATA/db. Does not look at the disk.
bool lies_elsewhere(const char* path);

// True once in a process, for who logs it.
bool is_first_elsewhere();

}  // namespace litefs

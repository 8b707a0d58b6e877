// The directories between DATA/db and a database's file.
//
// On a primary applications make and remove them; on a replica they come with the first database in them and go with
// the last. A directory without a database is not replicated. Several databases may come and go in one directory at the
// same time. Thread rule: any thread.
#pragma once

#include <functional>
#include <string>

#include "env/file.h"

namespace litefs {

struct DatabaseDirectories {
  FileSystem& files;
  std::string root;                                      // DATA/db
  std::function<void(const std::string& name)> changed;  // one has been made or removed; relative to the root
  bool are_kept = false;                                 // they are the application's, also when they are empty
};

// Those of the database `name` that are missing, with the group and mode of the one above. `uid` is the database's
// owner, for whom SQLite makes files there. kBusy: a file is in the way, as another database has the name until it is
// removed.
Status make_parents(const DatabaseDirectories& directories, const std::string& name, uint32_t uid);
// Those of `name` that are empty, from below.
Status remove_empty_parents(const DatabaseDirectories& directories, const std::string& name);

// A name for a copy that is to replace `path`. It is always the same, so the next attempt removes what a crash leaves.
std::string scratch_beside(const std::string& path);
// Renames a file into or out of DATA/db, which may be a mount of its own. Between mounts a synced copy gets the name,
// and then `from` is removed: a crash may leave both. `prepare` is called with each file that is about to get the name.
Status move_file(FileSystem& files, const std::string& from, const std::string& to,
                 const std::function<Status(const std::string& path)>& prepare = nullptr);

// Makes DATA/meta. The change logs have the content of all databases, whatever their modes. A umask that lets others
// write is meant for users who share the node.
Status make_private_directory(FileSystem& files, const std::string& path);

}  // namespace litefs

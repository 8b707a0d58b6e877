// LiteFS's data directory, which names a database's files otherwise than SQLite does, so that SQLite finds no WAL:
//
//   DIR/dbs/NAME/database   and beside it `wal`, `journal`, `shm`
//   DIR/dbs/NAME/ltx/       its last transactions; the newest says what the database's content is
//
// Read in LiteFS's source (store.go, db.go). Thread rule: any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "env/file.h"

namespace litefs {

// The files of one database.
struct LitefsFiles {
  std::string directory;
  std::string database() const { return directory + "/database"; }
  std::string wal() const { return directory + "/wal"; }
  std::string journal() const { return directory + "/journal"; }
  std::string ltx() const { return directory + "/ltx"; }
};

// Whether any of LiteFS's databases is there.
bool is_litefs_data_dir(FileSystem& files, const std::string& directory);
// Names, sorted; those that were deleted, too.
Result<std::vector<std::string>> litefs_database_names(FileSystem& files, const std::string& directory);
LitefsFiles litefs_files(const std::string& data_dir, const std::string& name);
// Of a path that leads into such a directory: to NAME, or to its `database`.
std::optional<LitefsFiles> litefs_files_at(FileSystem& files, const std::string& path);

}  // namespace litefs

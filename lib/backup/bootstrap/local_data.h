// Finds out what a data directory holds, before a node is made on it. It changes no database.
//
// Thread rule: any thread of the process that has the data directory's lock.
#pragma once

#include <string>
#include <vector>

#include "config/options.h"
#include "db/state/paths.h"
#include "env/file.h"
#include "sqlite/tree_check.h"
#include "sqlite/wal.h"

namespace litefs {

// Empty where there is no such directory.
Result<std::vector<std::string>> entries_of(FileSystem& files, const std::string& directory);

// False for a database that was only opened, or whose first copy was cut off.
Result<bool> has_history(FileSystem& files, const DatabasePaths& paths);
// Whether a node has had a database here, even one that is deleted by now.
Result<bool> has_any_history(FileSystem& files, const std::string& data_dir);
// The names of the SQLite files below DATA/db that the options choose.
Result<std::vector<std::string>> find_sqlite_files(FileSystem& files, const Options& options);
// Whether `path` is a SQLite file that the node could take as the database `name`.
bool can_be_database(FileSystem& files, const FileChoice& choice, const std::string& path, const std::string& name);
// A guessed database (FileChoice::found) may be an upload, which a switch to WAL mode would alter, or a seed for a file
// that the archive has. So this leaves none once the node has an archive. Before that it leaves those in WAL mode, and
// the only one of a node that may bring the first data, but never a copy such as VACUUM INTO makes. The others become
// databases when SQLite writes them.
Options without_doubtful_guesses(FileSystem& files, Options options);
// After the WAL's last commit. All zero: there is no WAL.
Result<WalAnchor> find_wal_end(FileSystem& files, const DatabasePaths& paths);
// Whether the WAL has the frames up to the anchor. What follows them are commits that nothing else has.
Result<bool> wal_reaches(FileSystem& files, const DatabasePaths& paths, const WalAnchor& anchor);

// What SQLite would read from a file and its WAL.
struct FileContent {
  Checksum checksum;  // as a position's
  uint32_t change_counter = 0;
  uint64_t size_bytes = 0;
  bool is_wal = false;
};
// Both read every page. kInvalid, kCorrupt: the file is not whole, or is in the middle of a transaction.
Result<FileContent> read_file_content(FileSystem& files, const std::string& path, bool with_wal = true);
Result<TreeState> check_file_trees(FileSystem& files, const std::string& path, bool with_wal = true);
// False: the file has no header of SQLite's, or ends before its last page while no WAL can have the rest.
// kInvalid: it has a hot journal.
Result<bool> is_whole_database(FileSystem& files, const std::string& path, bool with_wal);

}  // namespace litefs

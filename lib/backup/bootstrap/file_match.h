// Compares the SQLite files that a new node finds in DATA/db with the states that a backup has.
//
// A file that was provably put there after the database's last commit is the next transaction. Any other file gives way
// to the backup's newest state, or is refused. The log has the command that brings back the state that has lost.
//
// A file is recognized as the newest state, as the first or last of a span, or as any state that `litefs restore` has
// written: that leaves the TXID in the change counter. With a restore's note (restore_note.h) it may have any content.
//
// Thread rule: a work of StoreAccess.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "backup/bootstrap/store_access.h"
#include "backup/format/timeline.h"

namespace litefs {

struct FileMatch {
  Position position;
  DatabaseId id;
  uint32_t page_size = 0;
  Pgno size_pages = 0;
  Position newest;          // of the backup, when they were compared
  bool stays = false;       // the database goes on from this file. Otherwise the newest state replaces it
  bool is_changed = false;  // the file is a commit on top of `position`
};
using FileMatches = std::map<std::string, FileMatch>;

// Null: the backup has no database of this name.
const BackedUpDatabase* find_database(const BackupSummary& summary, const std::string& name);
// Makes a file of any content the transaction after the newest state. `timeline` is the database's last.
FileMatch write_on_top_of(const BackedUpDatabase& database, const Timeline& timeline);
// Warns that a file takes the place of the database's newest state.
void tell_replaced(const Log& log, const Options& options, const BackedUpDatabase& database);

// kDiverged names a file from which the backup cannot go on.
Result<FileMatches> match_files(const NodeEnvironment& environment, const Options& options, StoreAccess& store,
                                const BackupSummary& summary, const std::vector<std::string>& names);

}  // namespace litefs

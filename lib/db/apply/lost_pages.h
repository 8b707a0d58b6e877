// Reads the pages of a lost state: from its image, or from its own files and the live database, with which it shares
// the rest (db/state/shared_pages.h).
//
// Thread rule: pure functions. The node may run meanwhile.
#pragma once

#include <string>
#include <vector>

#include "db/kept/lost_state.h"

namespace litefs {

// Where a state's pages are. The lock page counts nowhere.
struct LostPages {
  Pgno kept = 0;    // in the state's own files, or in others that the node has put aside
  Pgno shared = 0;  // in the live database only
  Pgno missing = 0;
};

// Goes by the live database's page sums, and does not read that database. So it does not know of writes that the node
// has not seen yet.
Result<LostPages> count_lost_pages(FileSystem& files, const std::string& data_dir, const LostState& state);

// For a state that shares pages.
struct LostExportOptions {
  std::vector<std::string> bases{};  // further databases in which to look for its pages
  bool allows_missing = false;       // pages that are nowhere become zeros
};
// Writes the state `id` of a database to a new file, a SQLite database in rollback format, after checking that it has
// exactly the pages of its position. Answers the number of missing pages. kNotFound: there is no such state; kExists:
// the file exists; kCorrupt: what is kept is not that state any more. After an error there is no new file.
Result<Pgno> export_lost_state(FileSystem& files, const std::string& data_dir, const std::string& database,
                               const std::string& id, const std::string& to, const LostExportOptions& options = {});

}  // namespace litefs

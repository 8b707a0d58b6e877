// Puts a lost state together that shares pages with the live database (db/state/shared_pages.h).
//
// Thread rule: pure functions. The node may run meanwhile.
#pragma once

#include <string>
#include <vector>

#include "db/apply/lost_state.h"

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

// Writes the state to `to`, which is empty, as a SQLite database in rollback format. `bases` are further databases in
// which to look for pages. Answers the number of pages that are nowhere; they are zeros.
Result<Pgno> assemble_lost_state(FileSystem& files, const std::string& data_dir, const LostState& state,
                                 const std::vector<std::string>& bases, File& to);

}  // namespace litefs

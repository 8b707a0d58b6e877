// Compares the rows in the pages that only one of two states of a table has (page_map.h).
//
// Cells with the same bytes cancel, so rows that only moved to another page are not even parsed. Both sides are merged
// by rowid, a page at a time. Rows of a WITHOUT ROWID table are paired by their key's value, which needs no collation.
//
// Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "rows/page_map.h"
#include "rows/row_pairs.h"
#include "rows/table_layout.h"

namespace litefs::rows {

// An insertion has no `before`, and a deletion no `after`. It is valid during the call that gets it.
struct RowChange {
  const TableLayout& table;
  int64_t rowid = 0;  // 0 in a WITHOUT ROWID table
  const Row* before = nullptr;
  const Row* after = nullptr;
};

using TakeRow = std::function<Status(const RowChange&)>;

struct TreeComparison {
  const PageMap& map;
  const TableLayout& table;
  const WalkedPages& before;
  const WalkedPages& after;
  bool needs_values;                 // else inserted and deleted rows may be given empty
  bool keeps_keys;                   // as in ChangeSink
  std::optional<RowPairs>& scratch;  // made when it is first needed
  uint64_t value_bytes_max;          // as in ChangeSink
};

// Gives the deletions first.
Status compare_trees(const TreeComparison& trees, const TakeRow& take);

}  // namespace litefs::rows

// Ties the keys of a table between which a mistake may have moved rows. A changed primary key looks like a deletion
// and an insertion, and undoing only one of the two would lose the row or double it.
//
// Pages do not say which versions belong together. So the old version under one key is tied to the new one under
// another:
//   1. if they have the same hidden rowid, which an UPDATE keeps;
//   2. in other tables, if keys were both deleted and inserted, and only these two have those values beside the key;
//   3. if as many keys were deleted as inserted, and 1 and 2 do not explain that: then all other versions are tied.
//
// Its memory grows with the versions that may have moved. Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>

#include "rows/row_pairs.h"
#include "rows/table_layout.h"

namespace litefs::rows {

class ChangedKeys {
 public:
  // No keys are tied at first.
  explicit ChangedKeys(const TableLayout& table) : table_(table) {}
  // `group` has the table's versions (mistake.h).
  Status read(RowPairs& versions, int64_t group);

  // The row is not undone, for that reason. So neither are those that are tied to it.
  void skip(const Row& version, const std::string& why);
  // Why the row must be skipped. Empty: it need not.
  std::string obstacle(const Row& version) const;
  // Grows whenever obstacle() begins to answer for more rows.
  size_t skipped_sets() const { return skipped_.size(); }

 private:
  struct Skipped {
    std::string key;
    std::string why;
    std::string why_others;
  };

  const TableLayout& table_;
  std::unordered_map<std::string, size_t> sets_;  // by key; tied keys have the same number
  std::unordered_map<size_t, Skipped> skipped_;   // the first row of each such set
};

}  // namespace litefs::rows

// Ties the keys of a table between which a mistake may have moved rows. A changed primary key looks like a deletion
// and an insertion, and undoing only one of the two would lose the row or double it.
//
// Pages do not say which versions belong together. So the old version under one key is tied to the new one under
// another:
//   1. if they have the same hidden rowid, which an UPDATE keeps;
//   2. in other tables, if only these two have those values beside the key, and a key was deleted or inserted, or rows
//      have only changed places;
//   3. if 1 and 2 leave both a deleted and an inserted key unexplained: then all other versions are tied. With hidden
//      rowids, as many keys must have been deleted as inserted.
//
// Its memory grows with the versions that may have moved. Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <string>
#include <unordered_map>

#include "rows/table_layout.h"

namespace litefs::rows {

// A *version* of a row has the table's columns, and then the rowid. That of a missing row is empty.
using TakeVersions = std::function<Status(const std::string& key, const Row& wanted, const Row& live)>;

class ChangedKeys {
 public:
  // Adds the ties of one mistake. `for_each` gives the versions before and after it.
  Status read(const TableLayout& table, const std::function<Status(const TakeVersions&)>& for_each);

  bool is_tied(const std::string& key) const { return sets_.contains(key); }
  // The row, which people know as `name`, is not undone. So neither are those that are tied to it.
  void skip(const std::string& key, const std::string& name);
  // Why the row must be skipped. Empty: it need not.
  std::string obstacle(const std::string& key) const;
  // Grows whenever obstacle() begins to answer for more rows.
  size_t skipped_sets() const { return skipped_.size(); }

 private:
  size_t present_number(size_t set) const;

  std::unordered_map<std::string, size_t> sets_;     // by key; tied keys have the same number
  std::unordered_map<size_t, std::string> skipped_;  // the first row of each such set
  std::unordered_map<size_t, size_t> merged_;        // the numbers of sets that are now part of others
  size_t numbers_ = 0;                               // that earlier calls of read() have used
};

}  // namespace litefs::rows

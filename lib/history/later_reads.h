// Finds the later writes that have relied on wrong rows (lookups.h), and so would be wrong after an undo:
//
// - A trigger has read a wrong row, or has missed a deleted one.
// - A row has begun to refer to a key that the undo gives back to another row, or to one that may be another.
//
// Its memory grows with the wrong rows that can be looked up. Thread rule: one thread at a time.
#pragma once

#include <cstddef>
#include <string>
#include <unordered_set>
#include <vector>

#include "history/lookups.h"
#include "history/mistake.h"

namespace litefs::rows {

class LaterReads {
 public:
  explicit LaterReads(const Mistake& mistake) : mistake_(mistake) {}

  // True: the schema has new lookups, for which all wrong rows must be noted again.
  bool learn(const Schema& schema);
  void note_wrong(const Mistake::Table& table, const std::string& key, const Row& wanted, const Row& live);

  // The lookups that can find a wrong row, for writes to this table.
  std::vector<const Lookup*> endangered(const std::string& source) const;
  // The lookup that has misled a write, of which these are the wanted versions. Null: none. If there are several, one
  // of the kind kOther or a doubt comes last.
  const Lookup* misled(const TableLayout& layout, const Row& before, const Row& after) const;

 private:
  struct Watched {
    Lookup lookup;
    std::unordered_set<size_t> sought{};  // the hashes of the values that find a wrong row
    bool is_always_wrong = false;

    bool is_endangered() const { return is_always_wrong || !sought.empty(); }
  };

  const Mistake& mistake_;
  std::vector<Watched> watched_;
};

}  // namespace litefs::rows

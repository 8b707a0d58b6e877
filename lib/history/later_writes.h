// Applies one later transaction to the wrong rows of a mistake (mistake.h), column by column. A row's present values
// could not do that: a new row may have got a freed id, and a later write may have set the mistake's value on purpose.
//
// - A written column gets the later value. If the column was wrong, that is a conflict, as the value may have been
//   computed from the wrong one. The time of a row's last update is an exception.
// - Any other write that changes a wrong row is a doubt, if that may be another row.
// - A sum that triggers keep (upkeep.h) moves by as much as the transaction has moved it. It stays if the transaction
//   has only given rows their wanted values, as an earlier undo does.
// - A wrong row that is deleted, replaced, or tied to others (changed_keys.h) is a conflict, unless it is right then.
// - If a kept value could have several meanings, the conflict cannot be skipped. That is also so if a trigger has read
//   a wrong row for it, or a row refers to a key that is to be another row's (later_reads.h).
//
// Thread rule: one thread at a time.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "history/later_reads.h"
#include "history/mistake.h"

namespace litefs::rows {

class LaterWrites {
 public:
  LaterWrites(Mistake& mistake, LaterReads& reads) : mistake_(mistake), reads_(reads) {}

  // `may_renumber`: rows without a key may get other rowids in this transaction, as in a VACUUM.
  void begin(TxId txid, bool is_mistake, bool may_renumber);
  // A change of the row with that key. Its two versions may come in two calls. `table` is null if the mistake has none
  // of that name.
  Status add(Mistake::Table* table, const TableLayout& layout, const std::string& key, const Row& before,
             const Row& after);
  Status finish();
  // After the finish() of a mistake: counts the wrong rows, and notes those that computed columns depend on.
  Status survey(Mistake::Table& table);

 private:
  // What the transaction has done to the source of an Upkeep.
  struct Activity {
    bool repairs = false;  // these two are about its inputs
    bool changes = false;
    bool writes = false;
  };
  struct Write {
    Row wanted;  // before it
    Row moved;   // after it
    Row before;
    Row after;
    bool was_wrong = false;
    bool is_by_column = false;
  };

  Result<Write> write_of(Mistake::Table& table, const std::string& key, const Row* before, const Row* after);
  const Upkeep* keeper_of(const Mistake::Table& table, size_t column) const;
  bool follow_sum(const Mistake::Table& table, size_t column, Write& write) const;
  Activity activity_of(const Mistake::Table& table, size_t column) const;
  std::vector<std::string> sources_first() const;
  Status note_activity(const TableLayout& layout, const Write& write);
  void check_lookups(const TableLayout& layout, const Write& write);
  Result<bool> has_misread(size_t index, const TableLayout& layout, const Row& row);
  bool has_wrong_rows(const std::string& table) const;
  Status apply(Mistake::Table& table, const std::string& key, Write write);
  void check_columns(const Mistake::Table& table, Write& write);
  void conflict(const TableLayout& layout, const Row& row, const std::string& why, const Upkeep* spoils);

  Mistake& mistake_;
  LaterReads& reads_;
  std::optional<RowPairs> step_;                      // the transaction's versions of rows that are or may become wrong
  std::set<std::string> stepped_;                     // their tables
  std::set<std::string> renumbered_;                  // the tables whose rows without a key it may have moved
  std::set<std::pair<size_t, std::string>> derived_;  // by Upkeep: the selections of its wrong rows
  std::map<size_t, std::string> misread_;             // by Upkeep: its wrong target, in which a selection finds no row
  std::vector<Activity> activity_;                    // by Upkeep
  std::string name_;                                  // "transaction 4d2"
  bool is_mistake_ = false;
  bool may_renumber_ = false;
};

}  // namespace litefs::rows

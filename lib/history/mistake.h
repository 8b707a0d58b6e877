// What the transactions that are to be undone have left wrong. For each such row it has two versions: the *live* one,
// and the *wanted* one, which the row would have if only the other transactions had run. mistake_reader.h fills it.
//
// Rows are paired by their declared primary key, as VACUUM and REPLACE give a row another rowid. Only a row without
// such a key goes by its rowid.
//
// Pages do not show whether a transaction has updated a row, or has put another row under its key. So a changed row
// *may be another row*, and whatever relies on its being the same one is a *doubt*: a conflict that is skipped by
// taking it for the same row.
//
// Names that index a map or set are in lower case. Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "history/changed_keys.h"
#include "history/upkeep.h"
#include "rows/row_pairs.h"

namespace litefs::rows {

inline int64_t rowid_of(const Row& version) { return version.back().number; }
// False: the table has no primary key, or this row's has a NULL.
bool has_key(const TableLayout& table, const Row& version);
// By which versions are paired.
std::string key_of_version(const TableLayout& table, const Row& version);
// The row as a version of the other table, whose columns are found by name. Those that it lacks get their defaults.
Result<Row> version_in(const TableLayout& other, const TableLayout& table, const Row& row, int64_t rowid);
// Values that an affinity or a built-in collation can make equal have the same hash.
size_t loose_hash(const Value& value);
// Its place in a version; for an empty name, the places of the primary key. Empty: it is not stored.
std::vector<size_t> places_of_column(const TableLayout& layout, const std::string& name);

struct UndoOutcome {
  static constexpr size_t kConflictsListedMax = 100'000;
  struct Table {
    std::string name;
    bool is_created = false;  // or has got its old definition
    uint64_t restored = 0;    // the mistake has deleted, updated or inserted these
    uint64_t reverted = 0;
    uint64_t removed = 0;
  };
  struct Conflict {
    std::string table;
    std::string key;  // as key_text(); empty: it is about no single row
    std::string why;
  };

  std::vector<Table> tables{};  // those that change
  std::vector<Conflict> conflicts{};
  uint64_t conflict_count = 0;
  uint64_t already_undone = 0;
  std::vector<std::string> undone_examples{};  // of those, as TABLE:KEY
  std::string unskippable{};                   // what skipping the conflicts would leave wrong; empty: nothing
  bool is_refused = false;                     // because of conflicts
  bool is_committed = false;
  bool has_doubts = false;

  // `spoils` is as `unskippable`.
  void add(Conflict conflict, const std::string& spoils = "") {
    if (++conflict_count <= kConflictsListedMax) conflicts.push_back(std::move(conflict));
    if (unskippable.empty()) unskippable = spoils;
  }
  void add_doubt(Conflict conflict) {
    has_doubts = true;
    add(std::move(conflict));
  }
};

struct Mistake {
  struct Table {
    enum class Kind {
      kStored,   // also the content of a full-text table
      kMembers,  // the rowids that an external-content index has
      kOpaque,   // a part of a virtual table that can only return to exactly its former state
      kRtree,    // the virtual table itself (rtree_rows.h)
    };

    TableLayout layout;  // the wanted one
    Kind kind = Kind::kStored;
    std::string name{};
    std::string owner{};                      // its virtual table, or else `name`
    int64_t group = 0;                        // in `versions`
    bool keeps_rowids = false;                // its hidden rowids matter to a virtual table
    bool is_reshaped = false;                 // it is dropped, or lacks columns
    std::vector<SchemaObject> dependents{};   // the indexes and triggers that went with that
    std::set<std::string> dropped_columns{};  // as the layout spells them
    uint64_t wrong_rows = 0;
    ChangedKeys keys{};
    std::string miscomputed{};  // why only the application's SQLite may write it (computed_values.h). Empty: any may

    bool are_same(const Row& one, const Row& other) const;
    // As TABLE:KEY.
    std::string name_of(const Row& version) const;
  };
  struct FreedId {
    size_t columns = 0;  // these two are of the row that had it
    size_t row_hash = 0;
    TxId taken_by{};  // 0: no other row has got it
  };
  struct Parent {
    std::string key_name;
    std::unordered_map<int64_t, FreedId> freed;
    // By a column that foreign keys name, then by loose_hash(): the last transaction that stays, and after which the
    // row with that value may be another one.
    std::map<std::string, std::unordered_map<size_t, TxId>> written;
  };

  std::map<std::string, Table> tables{};
  RowPairs versions{};
  int64_t last_group = 0;
  std::set<std::string> virtual_tables{};           // those that it has written
  std::map<std::string, int64_t> sequences{};       // the least values of sqlite_sequence
  std::map<std::string, Parent> parents{};          // the tables that foreign keys refer to
  std::vector<Upkeep> upkeep{};                     // of all schemas since
  std::map<std::string, std::set<int64_t>> left{};  // by full-text table: the rowids of rows that are skipped
  UndoOutcome found{};                              // the conflicts with later writes, and what those have undone

  // To that of this row of sqlite_sequence.
  void raise_sequence(const Row& row);
  // The rows that are wrong, in the order of their keys.
  Status for_each(const Table& table, const TakeVersions& take);
  // The wanted and the live version. Both are empty if the row is not wrong.
  Result<std::pair<Row, Row>> find(const Table& table, const std::string& key);
  // Why a wrong row cannot be undone, though no later transaction has written it. Empty: it can.
  std::string obstacle(const Table& table, const std::string& key, const Row& wanted, const Row& live) const;
  // Of two versions under one key. False: they differ only in generated or dropped columns, and in sums that triggers
  // keep.
  bool may_be_other_rows(const TableLayout& layout, const Row& one, const Row& other) const;
  // What keeps the column up to date. It is a sum only if nothing else does. Null: nothing.
  const Upkeep* keeper_of(const std::string& table, const Column& column) const;
  // Notes a doubt if the undo makes the row refer to a parent that may be another row by now.
  void check_parents(const Table& table, const Row& wanted, const Row& live, UndoOutcome& outcome) const;
  // Notes a conflict for which the whole row stays as it is.
  void skip(Table& table, const Row& wanted, const Row& live, const std::string& why, UndoOutcome& outcome);
};

// "post.votes, which is kept from vote"
std::string kept_text(const Upkeep& upkeep);
// Says why a table cannot be undone, and the way out.
Error refuse_table(const std::string& table, const std::string& why);

}  // namespace litefs::rows

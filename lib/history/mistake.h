// The net effect of the transactions that are to be undone, read from the backup before any lock is taken.
//
// Rows are paired by their declared primary key, as VACUUM and REPLACE give a row another rowid. Only a row without
// such a key goes by its rowid. Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <ostream>
#include <set>
#include <string>
#include <vector>

#include "history/later_writes.h"

namespace litefs::rows {

// A *version* of a row has the table's columns, and then the rowid.
inline int64_t rowid_of(const Row& version) { return version.back().number; }
// False: the table has no primary key, or this row's has a NULL.
bool has_key(const TableLayout& table, const Row& version);
// By which versions are paired.
std::string key_of_version(const TableLayout& table, const Row& row, int64_t rowid);

struct Mistake {
  struct Table {
    TableLayout layout;
    bool is_dropped = false;
    std::vector<SchemaObject> dependents{};  // the indexes and triggers that were dropped with it
  };

  std::vector<Table> tables{};
  RowPairs versions{};                       // the group is the index into `tables`
  std::set<std::string> searches{};          // full-text tables whose indexes have changed
  std::map<std::string, Value> sequences{};  // of the dropped tables with AUTOINCREMENT
  std::unique_ptr<LaterWrites> later{};      // refers to this object, and to the range's reader

  // kUnsupported: it has changed the schema other than by DROP TABLE, or a virtual table that cannot be rebuilt.
  Status read(const PastRange& range);
  // Statements that reverse it, for a repair by hand. Those that would overwrite a later write are comments.
  Status write_sql(const PastRange& range, std::ostream& out);
};

// Says why a table cannot be undone, and the ways out.
Error refuse_table(const std::string& table, const std::string& why);

}  // namespace litefs::rows

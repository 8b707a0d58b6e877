// Finds the values that this SQLite computes differently from the application's.
//
// SQLite computes a stored generated column, and the entries of an index on an expression or with WHERE, whenever it
// writes a row. Functions such as round() and strftime() differ between its releases, and an application may replace
// them. An undo would then store other values, or leave an index that is damaged for the application. So what the
// application has stored is computed again and compared.
//
// Each answer says what differs or cannot be checked, as a reason for a refusal. Empty: all is equal.
// Thread rule: one thread at a time.
#pragma once

#include <memory>
#include <string>

#include "backup/read/backup_reader.h"
#include "rows/btree_page.h"
#include "rows/sql_statement.h"
#include "rows/table_layout.h"

namespace litefs::rows {

// Reads the whole table if it has such an index.
Result<std::string> compare_computed_indexes(const Pages& state, const std::string& table,
                                             const RestoreProgress& progress);

// Writes each row to a table of the same definition in memory.
class StoredColumnCheck {
 public:
  Result<std::string> compare(const TableLayout& table, const Row& row);

 private:
  Status prepare(const TableLayout& table);
  Result<Row> compute(const TableLayout& table, const Row& row);

  std::string sql_;  // the definition for which the others are prepared
  std::unique_ptr<SqliteConnection> db_;
  SqlStatement clear_;
  SqlStatement insert_;
  SqlStatement select_;
};

}  // namespace litefs::rows

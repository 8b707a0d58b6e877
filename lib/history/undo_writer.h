// Runs the statements of an undo. For `-sql` it runs them on a copy, and keeps them as a script.
//
// The script is all or nothing, also in a shell that goes on after an error: it counts the changed rows and checks each
// other step, and its last statement before COMMIT rolls back unless all is as it was on the copy. A statement that
// needs the application's functions, collations or modules is kept without a trial. Thread rule: the connection's.
#pragma once

#include <ostream>
#include <string>
#include <unordered_map>

#include "rows/sql_statement.h"

namespace litefs::rows {

class UndoWriter {
 public:
  // For run(): the statement must change at least one row, or exactly one of a virtual table.
  static constexpr const char* kSomeChange = "total_changes()>litefs_n+1";
  static constexpr const char* kOneChange = "total_changes()>litefs_n+1 AND changes()=1";

  UndoWriter(SqliteConnection& connection, bool keeps_script) : db_(connection), keeps_script_(keeps_script) {}
  // Within the transaction.
  Status begin();

  // How the next statement names this value.
  std::string value(const Value& one);
  // Of a statement that changes exactly one row. kExists: a constraint is in the way.
  Status change_row(const std::string& sql, bool is_virtual = false);
  // The same for a script, if this SQLite would write the row differently from the application's.
  Status keep_untried_row(const std::string& sql);
  // Of any other. `proof` is the script's condition that it has worked.
  Status run(const std::string& sql, const std::string& proof);
  // These two only add to the script.
  Status keep(const std::string& sql, const std::string& proof);
  Status require(const std::string& condition) { return keep("", condition); }

  bool keeps_script() const { return keeps_script_; }
  // False: the copy lacks the effect of a statement.
  bool has_tried_all() const { return has_tried_all_; }
  Status print(std::ostream& out);

 private:
  Status execute(const std::string& sql);

  SqliteConnection& db_;
  const bool keeps_script_;
  bool has_tried_all_ = true;
  Row parameters_;
  std::unordered_map<std::string, SqlStatement> prepared_;
  SqlStatement missed_;
  SqlStatement keep_;  // into a temporary table, so that the script is rolled back with the copy
};

}  // namespace litefs::rows

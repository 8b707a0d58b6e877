// Reverses the rows of one table, within a transaction.
//
// An inserted row, or an updated column, must still be as the mistake has left it, and a deleted row's key must be
// free. No later transaction may have written them (later_writes.h). A row that has its old values again counts as
// done. Anything else is a conflict, and the row stays as it is.
// Rows may have swapped unique values. So a row whose old values do not fit yet is taken out, and inserted at the end.
//
// Thread rule: the connection's.
#pragma once

#include "history/changed_keys.h"
#include "history/undo.h"

namespace litefs::rows {

struct TableUndoRequest {
  SqliteConnection& connection;
  Mistake& mistake;
  size_t index;             // of the mistake's table
  const TableLayout& live;  // it extends the mistake's layout
  bool is_created;          // by this undo
  const UndoSettings& settings;
  ChangedKeys& changed_keys;
};

// Without `skips_conflicts`, a conflict leaves the table in any state, and the transaction must not commit.
Status undo_table(const TableUndoRequest& request, UndoOutcome& outcome);

}  // namespace litefs::rows

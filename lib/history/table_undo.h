// Gives the wrong rows of one table their wanted versions, within a transaction.
//
// A row whose wanted values break a constraint is a conflict, and stays as it is. Rows may have swapped unique values.
// So a row whose values do not fit yet is taken out, and inserted at the end. If the table lacks columns, all its rows
// are taken out, and it is created anew.
//
// Thread rule: the connection's.
#pragma once

#include "history/undo.h"
#include "history/undo_writer.h"

namespace litefs::rows {

struct TableUndoRequest {
  SqliteConnection& connection;
  UndoWriter& writer;
  Mistake& mistake;
  Mistake::Table& table;
  const SchemaObject* live;  // null: the table is dropped
  const UndoSettings& settings;
};

// Without `skips_conflicts`, a conflict leaves the table in any state, and the transaction must not commit.
Status undo_table(const TableUndoRequest& request, UndoOutcome& outcome);
// The condition that the schema has an object of that name.
std::string sql_exists(const std::string& name);

}  // namespace litefs::rows

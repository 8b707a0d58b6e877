// Reverses a mistake in one ordinary transaction, and keeps every later write.
//
//   1. Triggers and foreign key actions are turned off, as the mistake holds their effects.
//   2. An immediate transaction begins, and the transactions that have committed until then are read.
//   3. Each table's wrong rows are set right (table_undo.h), and so are its sequence and its search indexes.
//   4. A broken foreign key that was not there before is a conflict, which cannot be skipped.
//   5. The transaction commits if no conflict is left. A crash before that leaves nothing.
//
// Thread rule: the connection's.
#pragma once

#include <chrono>
#include <functional>
#include <ostream>

#include "history/mistake.h"
#include "history/past_walk.h"

namespace litefs::rows {

struct UndoSettings {
  bool commits = false;
  bool skips_conflicts = false;
  std::chrono::milliseconds wait{0};  // for the write lock
  // Waits for so long. Its error ends the undo.
  std::function<Status(std::chrono::milliseconds)> pause{};
  // Called once the transaction has begun, to read the last of the later writes. Its error ends the undo.
  std::function<Status()> locked = [] { return Status(); };
  std::ostream* script = nullptr;  // gets the statements, unless the undo is refused (undo_writer.h)
};

// Closing the connection takes back what is not committed. kOutcomeUnknown: the commit has failed, and may come about.
Result<UndoOutcome> undo_mistake(SqliteConnection& connection, Mistake& mistake, const UndoSettings& settings);
// The same on a private copy of the newest state in the backup, so that a trial locks no application out.
Result<UndoOutcome> try_undo(const PastRange& range, Mistake& mistake, UndoSettings settings);

}  // namespace litefs::rows

// Reverses a mistake in one ordinary transaction, and keeps every later write.
//
//   1. Triggers and foreign key actions are turned off, as the mistake holds their effects.
//   2. An immediate transaction begins, and the transactions that have committed until then are read.
//   3. Each table's rows are checked and reversed (table_undo.h). Search indexes are rebuilt.
//   4. A broken foreign key that was not there before is a conflict, which cannot be skipped.
//   5. The transaction commits if no conflict is left. A crash before that leaves nothing.
//
// Thread rule: the connection's.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "history/mistake.h"

namespace litefs::rows {

struct UndoSettings {
  bool commits = false;
  bool skips_conflicts = false;
  std::chrono::milliseconds wait{0};  // for the write lock
  // Waits for so long. Its error ends the undo.
  std::function<Status(std::chrono::milliseconds)> pause{};
  // Called once the transaction has begun, to read the last of the later writes. Its error ends the undo.
  std::function<Status()> locked = [] { return Status(); };
};

struct UndoOutcome {
  static constexpr size_t kConflictsListedMax = 100'000;
  struct Table {
    std::string name;
    bool is_created = false;
    uint64_t restored = 0;  // the mistake has deleted, updated or inserted these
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
  bool breaks_foreign_key = false;
  bool is_refused = false;  // because of conflicts
  bool is_committed = false;

  void add(Conflict conflict) {
    if (++conflict_count <= kConflictsListedMax) conflicts.push_back(std::move(conflict));
  }
};

// Closing the connection takes back what is not committed. kOutcomeUnknown: the commit has failed, and may come about.
Result<UndoOutcome> undo_mistake(SqliteConnection& connection, Mistake& mistake, const UndoSettings& settings);
// The same on a private copy of the newest state in the backup, so that a trial locks no application out.
Result<UndoOutcome> try_undo(const PastRange& range, Mistake& mistake, bool skips_conflicts);

}  // namespace litefs::rows

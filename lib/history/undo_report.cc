#include "history/undo_report.h"

#include <algorithm>

#include "base/json_writer.h"
#include "base/text.h"
#include "base/text_table.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

constexpr size_t kConflictsShownMax = 20;

std::string counted(uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::string table_line(const UndoOutcome::Table& table, bool is_done) {
  std::string parts = table.is_created ? "put back its definition" : "";
  if (table.restored != 0) append_item(parts, ", ", "put back " + counted(table.restored, "deleted row"));
  if (table.reverted != 0) append_item(parts, ", ", "set back " + counted(table.reverted, "updated row"));
  if (table.removed != 0)
    append_item(parts, ", ", (is_done ? "removed " : "remove ") + counted(table.removed, "inserted row"));
  return printable(table.name) + (is_done ? ": " : ": would ") + parts + "\n";
}

}  // namespace

std::string UndoReport::text() const {
  std::string out;
  for (const UndoOutcome::Table& table : outcome.tables) out += table_line(table, outcome.is_committed);
  if (outcome.already_undone != 0) {
    out += "left alone, as later writes have given the same result: " + counted(outcome.already_undone, "row") +
           ", such as";
    for (const std::string& row : outcome.undone_examples) out += " " + printable(row);
    out += "\n  unless that was an undo, check them: an application's counter can return to its old value by chance\n";
  }
  for (size_t i = 0; i < std::min(outcome.conflicts.size(), kConflictsShownMax); ++i) {
    const UndoOutcome::Conflict& one = outcome.conflicts[i];
    out += printable("conflict: " + one.table + (one.key.empty() ? "" : ":") + one.key + ": " + one.why) + "\n";
  }
  out += outcome.conflict_count == 0 ? "no conflicts" : counted(outcome.conflict_count, "conflict");
  if (outcome.conflict_count > kConflictsShownMax) out += ", which -json lists";
  if (outcome.is_refused) {
    const char* const doubts =
        outcome.has_doubts ? "An updated row looks like another row that has got its key. -skip-conflicts takes it "
                             "for the same row, so check that first with 'litefs diff'\n"
                           : "";
    return out + "; nothing was changed. " +
           (outcome.unskippable.empty()
                ? "-skip-conflicts keeps these later writes, and undoes the rest\n" + std::string(doubts)
                : printable("Skipping them would spoil " + outcome.unskippable) +
                      ". Undo the later transactions with it, or write the old rows, which 'litefs diff' shows, "
                      "through the application\n");
  }
  if (outcome.tables.empty()) return out + "; there is nothing to change\n";
  if (is_trial) return out + "; nothing was changed yet, -apply does it\n";
  out += "; committed as transaction " + short_txid(txid) + "\n";
  if (std::ranges::any_of(outcome.tables, &UndoOutcome::Table::is_created)) return out;
  return out + "to take it back: litefs undo" + printable(node_flag + " " + shell_word(database)) + " " +
         short_txid(txid) + " -apply\n";
}

std::string UndoReport::json() const {
  JsonWriter json;
  json.begin_object().key("committed").value(outcome.is_committed).key("txid");
  outcome.is_committed ? json.value(hex16(txid.value)) : json.null();
  json.key("already_undone").value(outcome.already_undone).key("tables").begin_array();
  for (const UndoOutcome::Table& table : outcome.tables) {
    json.begin_object().key("table").value(table.name).key("created").value(table.is_created);
    json.key("restored").value(table.restored).key("reverted").value(table.reverted);
    json.key("removed").value(table.removed).end_object();
  }
  json.end_array().key("conflict_count").value(outcome.conflict_count).key("conflicts").begin_array();
  for (const UndoOutcome::Conflict& one : outcome.conflicts)
    json.begin_object().key("table").value(one.table).key("key").value(one.key).key("why").value(one.why).end_object();
  return json.end_array().end_object().take();
}

}  // namespace litefs::rows

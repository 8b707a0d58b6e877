// `litefs history`: a line for each transaction, with the numbers of rows that it has changed in each table.
// Thread rule: one thread that may block.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <ostream>
#include <string>

#include "history/past_walk.h"

namespace litefs::rows {

struct TableCounts {
  uint64_t inserted = 0;
  uint64_t updated = 0;
  uint64_t deleted = 0;
  std::string schema{};        // "created", "dropped", "altered", or empty
  bool is_unreadable = false;  // its pages have changed, and the numbers are unknown
};
using ChangeCounts = std::map<std::string, TableCounts>;

// Takes the chosen tables. Without a choice, it leaves out SQLite's own, and the indexes of virtual tables.
Decoder::Settings visible_tables(const PastRange& range);
Result<ChangeCounts> count_changes(const PastRange& range, Decoder& decoder, const PageChange& change);
// "orders +2 ~1 -7"
std::string counts_text(const std::string& table, const TableCounts& counts);
// The members "position", "time" and "gap" of an object.
std::string json_of_transaction(const PastTransaction& transaction);
// Whether more is wanted: the output takes it, and no signal has come.
Status check_output(const PastRange& range, std::ostream& out);

struct HistoryView {
  bool is_json = false;
  std::optional<std::string> key{};  // only this row of the one chosen table, as key_text() has it
};
Status show_history(const PastRange& range, const HistoryView& view, std::ostream& out);

// Gives the same transactions as values. An error of `take` ends the list.
using TakeTransaction = std::function<Status(const PastTransaction&, const ChangeCounts&)>;
Status list_history(const PastRange& range, const TakeTransaction& take);

}  // namespace litefs::rows

#include "history/history.h"

#include "base/text_table.h"
#include "base/time_text.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

constexpr size_t kTxidColumns = 9;

// Also of indexes, triggers, views and virtual tables, which the decoder gives no rows of.
void count_schema_changes(const PastRange& range, const Schema& before, const Schema& after, ChangeCounts& counts) {
  for (const auto& [from, to] : {std::pair(&before, &after), std::pair(&after, &before)}) {
    for (const auto& [rowid, object] : from->objects) {
      if (to->has(object) || !visible_tables(range).takes(*from, object.table)) continue;
      const bool is_in_both = to->find("table", object.table) || to->find("view", object.table);
      counts[object.table].schema = is_in_both ? "altered" : from == &before ? "dropped" : "created";
    }
  }
}

std::string json_of_counts(const std::string& table, const TableCounts& counts) {
  return R"({"table":)" + json_text(table) + R"(,"inserted":)" + std::to_string(counts.inserted) + R"(,"updated":)" +
         std::to_string(counts.updated) + R"(,"deleted":)" + std::to_string(counts.deleted) + R"(,"schema":)" +
         json_text(counts.schema) + (counts.is_unreadable ? R"(,"unreadable":true})" : "}");
}

std::string version_text(const RowChange& change) {
  const bool is_update = change.before && change.after;
  const Row& row = change.after ? *change.after : *change.before;
  std::string columns;
  for (size_t i = 0; i < row.size(); ++i) {
    if (is_update && (*change.before)[i] == row[i]) continue;
    const std::string former = is_update ? brief_value((*change.before)[i]) + " -> " : "";
    append_item(columns, ", ", printable(change.table.columns()[i].name) + "=" + former + brief_value(row[i]));
  }
  return (is_update ? "updated " : change.after ? "inserted " : "deleted ") + columns;
}

// The tables, or the versions of the one row, with commas between them.
Result<std::string> list_changes(const PastRange& range, const HistoryView& view, Decoder& decoder,
                                 const PageChange& change) {
  std::string items;
  if (!view.key) {
    for (const auto& [table, counts] : TRY(count_changes(range, decoder, change)))
      append_item(items, ", ", view.is_json ? json_of_counts(table, counts) : counts_text(table, counts));
    return items;
  }
  const auto take = [&](const RowChange& row) {
    const auto is_it = [&](const Row* version) {
      return version && key_text(row.table, row.rowid, *version) == view.key;
    };
    if (is_it(row.before) || is_it(row.after))
      append_item(items, ", ", view.is_json ? json_of_row(row) : version_text(row));
    return Status();
  };
  TRY(decoder.decode(change, {.row = take}));
  return items;
}

Status walk_history(const PastRange& range, Decoder& decoder, const PastVisitor& visitor) {
  if (TRY(walk_past(range, decoder, visitor)).is_lost)
    range.warn("a failover may have undone the last of these transactions");
  return {};
}

}  // namespace

Decoder::Settings visible_tables(const PastRange& range) {
  return {.takes = [&range](const Schema& schema, const std::string& table) {
    if (!range.tables.empty()) return range.takes(schema, table);
    const SchemaObject* const owner = schema.owner_of(table);
    return !is_internal_name(table) && (!owner || !owner->module().starts_with("fts") || table.ends_with("_content"));
  }};
}

Result<ChangeCounts> count_changes(const PastRange& range, Decoder& decoder, const PageChange& change) {
  ChangeCounts all;
  const auto count = [&](const RowChange& row) {
    TableCounts& counts = all[row.table.name()];
    ++(!row.before ? counts.inserted : row.after ? counts.updated : counts.deleted);
    return Status();
  };
  const auto note_unreadable = [&](const TableLayout& table) {
    all[table.name()].is_unreadable = true;
    range.warn(table.readable().error().message());
    return Status();
  };
  const std::shared_ptr<const Schema> before = decoder.schema();
  TRY(decoder.decode(change, {.row = count, .needs_values = false, .unreadable = note_unreadable}));
  if (decoder.schema() != before) count_schema_changes(range, *before, *decoder.schema(), all);
  return all;
}

std::string counts_text(const std::string& table, const TableCounts& counts) {
  const auto signed_count = [](const char* sign, uint64_t count) {
    return count == 0 ? "" : sign + std::to_string(count);
  };
  return printable(table) + (counts.schema.empty() ? "" : " " + counts.schema) + signed_count(" +", counts.inserted) +
         signed_count(" ~", counts.updated) + signed_count(" -", counts.deleted) +
         (counts.is_unreadable ? " (unreadable)" : "");
}

std::string json_of_transaction(const PastTransaction& transaction) {
  return R"("position":")" + position_text(transaction.position) + R"(","time":")" + rfc3339_text(transaction.time_ms) +
         R"(","gap":)" + (transaction.is_gap ? "true" : "false");
}

Status check_output(const PastRange& range, std::ostream& out) {
  return out ? range.progress(0, 0) : Error(ErrorCode::kIo, "the output cannot be written");
}

Status show_history(const PastRange& range, const HistoryView& view, std::ostream& out) {
  Decoder decoder(visible_tables(range));
  bool has_heading = view.is_json;
  const auto show = [&](const PastTransaction& transaction, const PageChange& change) -> Status {
    std::string txid = short_txid(transaction.position.txid);
    const Result<std::string> listed = list_changes(range, view, decoder, change);
    if (!listed.ok()) return listed.error().with_context("transaction " + txid);
    const std::string& items = listed.value();
    if (items.empty() && !range.tables.empty() && !transaction.is_gap) return {};
    if (!std::exchange(has_heading, true)) out << "TXID     TIME                      CHANGES\n";
    if (view.is_json) {
      out << "{" + json_of_transaction(transaction) + (view.key ? R"(,"rows":[)" : R"(,"tables":[)") + items + "]}\n";
    } else {
      txid.resize(std::max(txid.size() + 1, kTxidColumns), ' ');
      out << txid + rfc3339_text(transaction.time_ms) + (transaction.is_gap ? "  across a gap of the backup: " : "  ") +
                 (items.empty() ? "no rows" : items) + "\n";
    }
    return out ? Status() : check_output(range, out);
  };
  TRY(walk_history(range, decoder, {.take = show}));
  if (!has_heading) out << "no transaction of that range matches\n";
  return {};
}

Status list_history(const PastRange& range, const TakeTransaction& take) {
  Decoder decoder(visible_tables(range));
  const auto count = [&](const PastTransaction& transaction, const PageChange& change) -> Status {
    const Result<ChangeCounts> counts = count_changes(range, decoder, change);
    if (!counts.ok()) return counts.error().with_context("transaction " + short_txid(transaction.position.txid));
    if (counts.value().empty() && !range.tables.empty() && !transaction.is_gap) return {};
    return take(transaction, counts.value());
  };
  return walk_history(range, decoder, {.take = count});
}

}  // namespace litefs::rows

#include "history/diff.h"

#include <algorithm>

#include "base/text.h"
#include "history/history.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

// A program that applies the output must not get only a part of the difference.
Status refuse_unreadable(const TableLayout& table) {
  return Error(ErrorCode::kUnsupported, table.readable().error().message() + ". Name the other tables with -table");
}

Status show_summary(const PastRange& range, Decoder& decoder, const PageChange& change, std::ostream& out) {
  const ChangeCounts all = TRY(count_changes(range, decoder, change));
  for (const auto& [table, counts] : all) out << counts_text(table, counts) << "\n";
  if (all.empty()) out << "no difference\n";
  return {};
}

Status show_events(const PastRange& range, Decoder& decoder, const PageChange& change, std::ostream& out) {
  const auto show_table = [&](const TableChange& table) -> Status {
    out << TRY(json_of_table(table)) << "\n";
    return {};
  };
  const auto show_row = [&](const RowChange& row) {
    out << json_of_row(row) << "\n";
    return check_output(range, out);
  };
  return decoder.decode(change, {.table = show_table,
                                 .row = show_row,
                                 .needs_dropped_rows = false,
                                 .keeps_keys = true,
                                 .unreadable = refuse_unreadable});
}

// The difference already holds what triggers have done, so the script drops those of a table before it writes there.
class SqlScript {
 public:
  SqlScript(const PastRange& range, Decoder& decoder, std::ostream& out)
      : range_(range), decoder_(decoder), out_(out) {}

  Status write(const PageChange& change) {
    out_ << "PRAGMA foreign_keys=OFF;\nBEGIN;\n";
    TRY(decoder_.decode(change, {.table = [this](const TableChange& table) { return write_table(table); },
                                 .row = [this](const RowChange& row) { return write_row(row); },
                                 .needs_dropped_rows = false,
                                 .unreadable = refuse_unreadable}));
    drop_old_objects();
    for (const char* type : {"index", "view", "trigger"}) {
      for (const auto& [rowid, object] : after().objects) {
        if (object.type == type && is_chosen(after(), object) && !standing_.has(object)) create(object.sql);
      }
    }
    TRY(write_sequences(change));
    const int32_t version = TRY(TreeReader::open(change.after)).user_version();
    if (range_.tables.empty() && version != TRY(TreeReader::open(change.before)).user_version())
      out_ << "PRAGMA user_version=" << version << ";\n";
    out_ << "COMMIT;\n";
    return {};
  }

 private:
  const Schema& after() const { return *decoder_.schema(); }
  bool is_chosen(const Schema& schema, const SchemaObject& object) const {
    return !is_internal_name(object.name) && range_.takes(schema, object.table);
  }
  // A definition may end with a comment.
  void create(const std::string& sql) { out_ << sql << (sql.contains("--") ? "\n;\n" : ";\n"); }

  void drop_where(const std::function<bool(const SchemaObject&)>& matches) {
    std::set<std::string> gone;
    std::erase_if(standing_.objects, [&](const auto& entry) {
      const SchemaObject& object = entry.second;
      if (!matches(object)) return false;
      const char* type = object.type == "table"   ? "TABLE"
                         : object.type == "view"  ? "VIEW"
                         : object.type == "index" ? "INDEX"
                                                  : "TRIGGER";
      if (!before_->owner_of(object.name)) out_ << "DROP " << type << " IF EXISTS " << sql_name(object.name) << ";\n";
      if (object.type == "table" || object.type == "view") gone.insert(lower_case(object.name));
      return true;
    });
    std::erase_if(standing_.objects, [&](const auto& entry) { return gone.contains(lower_case(entry.second.table)); });
  }

  // Also creates the virtual tables, which create their own shadow tables.
  void drop_old_objects() {
    if (std::exchange(has_dropped_, true)) return;
    drop_where([this](const SchemaObject& object) { return is_chosen(*before_, object) && !after().has(object); });
    for (const auto& [rowid, object] : after().objects) {
      if (object.is_virtual_table() && is_chosen(after(), object) && !standing_.has(object)) create(object.sql);
    }
  }

  Status write_table(const TableChange& change) {
    drop_old_objects();
    const TableLayout& table = change.table;
    if (change.kind == TableChange::Kind::kDropped) return {};
    create(after().owner_of(table.name()) ? "DELETE FROM " + sql_name(table.name()) : table.sql());
    return {};
  }

  Status write_row(const RowChange& row) {
    const TableLayout& table = row.table;
    if (std::exchange(written_, &table) != &table) begin_rows(table);
    if (row.after && (!row.before || replaces_)) {
      out_ << TRY(sql_insert(replaces_ ? "REPLACE" : "INSERT", row, true)) << ";\n";
    } else {
      out_ << (row.after ? sql_update(row) : "DELETE FROM " + sql_name(table.name())) << " WHERE "
           << TRY(sql_condition(row, table.has_rowid())) << ";\n";
    }
    return check_output(range_, out_);
  }

  // Rows may have swapped unique values. A row that a REPLACE pushes out has changed too, and so is written later.
  void begin_rows(const TableLayout& table) {
    drop_old_objects();
    const auto is_own = [&](const SchemaObject& one) { return lower_case(one.table) == lower_case(table.name()); };
    drop_where([&](const SchemaObject& one) { return one.type == "trigger" && is_own(one); });
    replaces_ = std::ranges::any_of(standing_.objects, [&](const auto& entry) {
      return entry.second.type == "index" && is_own(entry.second) && !entry.second.sql.starts_with("CREATE INDEX");
    });
  }

  // Last and whole, as each insertion may have changed them.
  Status write_sequences(const PageChange& change) {
    if (!range_.tables.empty()) return {};
    Decoder sequences({.takes = [](const Schema&, const std::string& table) { return table == "sqlite_sequence"; }});
    std::string rows;
    const auto add = [&](const RowChange& row) -> Status {
      rows += TRY(sql_insert("INSERT", row, true)) + ";\n";
      return {};
    };
    TRY(sequences.decode({.after = change.after}, {.row = add}));
    if (!rows.empty() || before_->find("table", "sqlite_sequence")) out_ << "DELETE FROM sqlite_sequence;\n" << rows;
    return {};
  }

  const PastRange& range_;
  Decoder& decoder_;
  std::ostream& out_;
  const std::shared_ptr<const Schema> before_ = decoder_.schema();
  Schema standing_ = *before_;  // what the script has not dropped
  bool has_dropped_ = false;
  const TableLayout* written_ = nullptr;
  bool replaces_ = false;
};

}  // namespace

Status show_diff(const PastRange& range, DiffFormat format, std::ostream& out) {
  const auto is_scripted = [&](const Schema& schema, const std::string& table) {
    return !is_internal_name(table) && range.takes(schema, table);
  };
  Decoder decoder(format == DiffFormat::kSql ? Decoder::Settings{is_scripted, false} : visible_tables(range));
  const auto show = [&](const PastTransaction& last, const PageChange& change) -> Status {
    if (format == DiffFormat::kSummary) return show_summary(range, decoder, change, out);
    if (format == DiffFormat::kSql) return SqlScript(range, decoder, out).write(change);
    TRY(show_events(range, decoder, change, out));
    out << R"({"op":"commit",)" << json_of_transaction({last.position, last.time_ms}) << "}\n";
    return {};
  };
  TRY(walk_past(range, decoder, {.takes_each = false, .take = show}));
  return {};
}

Status list_diff(const PastRange& range, const TakeRow& take) {
  Decoder decoder(visible_tables(range));
  const auto take_row = [&](const RowChange& row) -> Status {
    TRY(take(row));
    return range.progress(0, 0);
  };
  const auto decode = [&](const PastTransaction&, const PageChange& change) {
    return decoder.decode(change, {.row = take_row, .keeps_keys = true, .unreadable = refuse_unreadable});
  };
  TRY(walk_past(range, decoder, {.takes_each = false, .take = decode}));
  return {};
}

}  // namespace litefs::rows

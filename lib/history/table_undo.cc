#include "history/table_undo.h"

#include <algorithm>
#include <unordered_map>

#include "rows/row_text.h"

namespace litefs::rows {
namespace {

// Leaving a row as it is may put it into the way of another, so the table is tried again.
constexpr int kUndoRoundsMax = 10;
constexpr uint64_t kRowsBetweenPauses = 4096;

class TableUndo {
 public:
  TableUndo(const TableUndoRequest& request, UndoOutcome& outcome) : request_(request), outcome_(outcome) {}

  Status run() {
    pending_ = TRY(RowPairs::create());
    const UndoOutcome earlier = outcome_;
    const bool skips = request_.settings.skips_conflicts;
    if (skips) TRY(db_.exec("SAVEPOINT table_undo"));
    for (int round = 1;; ++round) {
      const size_t blocked = blocked_count();
      TRY(run_round());
      if (!skips || blocked_count() == blocked) break;
      if (round == kUndoRoundsMax) return refuse_table(layout_.name(), "too many of its rows are in each other's way");
      TRY(db_.exec("ROLLBACK TO table_undo"));
      outcome_ = earlier;
    }
    if (counts_.is_created || counts_.restored + counts_.reverted + counts_.removed != 0)
      outcome_.tables.push_back(counts_);
    return skips ? db_.exec("RELEASE table_undo") : Status();
  }

 private:
  size_t blocked_count() const { return blocked_.size() + table_.keys.skipped_sets(); }

  Status run_round() {
    counts_ = {layout_.name(), table_.is_reshaped || !table_.dependents.empty()};
    if (is_rebuilt_) TRY(take_all_out());
    if (table_.is_reshaped) TRY(writer_.run(layout_.sql(), sql_exists(layout_.name())));
    bool has_deleted = false;
    TRY(mistake_.for_each(table_, [&](const std::string& key, const Row& wanted, const Row& live) -> Status {
      has_deleted = has_deleted || live.empty();
      if (live.empty() || is_skipped(key, wanted, live)) return {};
      ++(wanted.empty() ? counts_.removed : counts_.reverted);
      return is_rebuilt_ ? pending_.add(0, key, &wanted, nullptr) : revert(key, wanted, live);
    }));
    TRY(pending_.for_each(0, [&](const std::string& key, const Row* wanted, const Row* live) -> Status {
      const std::string why = wanted->empty() ? "" : TRY(insert(*wanted));
      if (why.empty()) return {};
      if (is_rebuilt_) return refuse_table(layout_.name(), table_.name_of(*wanted) + " is in the way: " + why);
      return block(key, *wanted, *live, why);
    }));
    TRY(pending_.clear());
    if (!has_deleted) return {};
    return mistake_.for_each(table_, [&](const std::string& key, const Row& wanted, const Row& live) -> Status {
      if (!live.empty() || is_skipped(key, wanted, live)) return {};
      const std::string why = TRY(insert(wanted));
      if (why.empty()) ++counts_.restored;
      if (!why.empty()) mistake_.skip(table_, wanted, live, why, outcome_);
      return {};
    });
  }

  bool is_skipped(const std::string& key, const Row& wanted, const Row& live) {
    const auto blocked = blocked_.find(key);
    const std::string why = blocked != blocked_.end() ? blocked->second : mistake_.obstacle(table_, key, wanted, live);
    why.empty() ? mistake_.check_parents(table_, wanted, live, outcome_)
                : mistake_.skip(table_, wanted, live, why, outcome_);
    return !why.empty();
  }

  Status block(const std::string& key, const Row& wanted, const Row& live, const std::string& why) {
    --counts_.reverted;
    mistake_.skip(table_, wanted, live, blocked_[key] = why, outcome_);
    return {};
  }

  // The script deletes row by row, so that it cannot drop a row that was written after it was printed.
  Status take_all_out() {
    const auto live = TRY(TableLayout::of(request_.live->name, request_.live->sql));
    std::string all;
    for (const Column& column : live->columns()) all += sql_name(column.name) + ",";
    all += live->has_rowid() ? TRY(live->rowid_name()) : "0";
    TRY(TRY(SqlStatement::prepare(db_, "SELECT " + all + " FROM " + name_)).run({}, [&](Row& row) -> Status {
      const Row version = TRY(version_in(layout_, *live, row, rowid_of(row)));
      if (writer_.keeps_script()) TRY(writer_.keep("DELETE FROM " + name_ + TRY(condition(*live, row, {})), ""));
      TRY(heed_signals());
      return pending_.add(0, key_of_version(layout_, version), &version, nullptr);
    }));
    TRY(writer_.require("NOT EXISTS(SELECT 1 FROM " + name_ + ")"));
    return writer_.run("DROP TABLE " + name_, "NOT " + sql_exists(layout_.name()));
  }

  // Finds the row if it has these values: all of them, or those in which `wanted` differs.
  Result<std::string> condition(const TableLayout& layout, const Row& live, const Row& wanted) {
    const bool by_key = has_key(layout, live);
    std::string sql = by_key ? "" : TRY(layout.rowid_name()) + "=" + writer_.value(live.back());
    for (size_t i = 0; i < layout.columns().size(); ++i) {
      const std::string name = sql_name(layout.columns()[i].name);
      const bool is_key = by_key && std::ranges::count(layout.key(), i) != 0;
      const bool stays = by_key && !wanted.empty() && wanted[i] == live[i];
      if (!is_key && (stays || layout.columns()[i].is_generated || live[i].type == Value::Type::kOmitted)) continue;
      // The first comparison uses the index, and the second tells 'a' from 'A'.
      if (is_key) append_item(sql, " AND ", name + "=" + writer_.value(live[i]));
      const bool is_text = live[i].type == Value::Type::kText;
      if (!is_key || is_text)
        append_item(sql, " AND ", "+" + name + " IS " + writer_.value(live[i]) + (is_text ? " COLLATE BINARY" : ""));
    }
    return " WHERE " + sql;
  }

  Status heed_signals() {
    return ++rows_ % kRowsBetweenPauses == 0 ? request_.settings.pause(std::chrono::milliseconds(0)) : Status();
  }

  Status write(const std::string& sql) {
    return table_.miscomputed.empty() ? writer_.change_row(sql, is_virtual_) : writer_.keep_untried_row(sql);
  }

  // Answers the constraint that is in the way; empty: it is done.
  Result<std::string> change(const std::string& sql) {
    TRY(heed_signals());
    const Status done = write(sql);
    if (done.ok()) return std::string();
    if (done.error().code() != ErrorCode::kExists) return done.error();
    return "its old values do not fit any more: " + done.error().message();
  }

  // OR ABORT, as a constraint with ON CONFLICT REPLACE would delete a later row.
  Status revert(const std::string& key, const Row& wanted, const Row& live) {
    if (!wanted.empty() && (!table_.keeps_rowids || wanted.back() == live.back())) {
      std::string sets;
      for (size_t i = 0; i < columns_.size(); ++i) {
        if (!columns_[i].is_generated && wanted[i] != live[i])
          append_item(sets, ",", sql_name(columns_[i].name) + "=" + writer_.value(wanted[i]));
      }
      const std::string where = TRY(condition(layout_, live, wanted));
      const std::string why = TRY(change("UPDATE OR ABORT " + name_ + " SET " + sets + where));
      if (why.empty()) return {};
      if (is_virtual_) return block(key, wanted, live, why);
    }
    TRY(heed_signals());
    TRY(write("DELETE FROM " + name_ + TRY(condition(layout_, live, {}))));
    return wanted.empty() ? Status() : pending_.add(0, key, &wanted, &live);
  }

  Result<std::string> insert(const Row& version, bool has_rowid = true) {
    std::string names, values;
    // Without a trial, a script cannot know whether the old rowid is free.
    has_rowid = has_rowid && layout_.has_hidden_rowid() &&
                (writer_.has_tried_all() || table_.keeps_rowids || !has_key(layout_, version));
    for (size_t i = 0; i < version.size(); ++i) {
      if (i == columns_.size() ? !has_rowid : columns_[i].is_generated) continue;
      append_item(names, ",", i == columns_.size() ? TRY(layout_.rowid_name()) : sql_name(columns_[i].name));
      append_item(values, ",", writer_.value(version[i]));
    }
    // A row with a key of its own can do with a new rowid.
    const bool may_renumber = has_rowid && has_key(layout_, version) && !table_.keeps_rowids;
    Result<std::string> why = change("INSERT OR ABORT INTO " + name_ + "(" + names + ") VALUES(" + values + ")");
    return may_renumber && why.ok() && !why.value().empty() ? insert(version, false) : why;
  }

  const TableUndoRequest& request_;
  UndoOutcome& outcome_;
  SqliteConnection& db_ = request_.connection;
  UndoWriter& writer_ = request_.writer;
  Mistake& mistake_ = request_.mistake;
  Mistake::Table& table_ = request_.table;
  const TableLayout& layout_ = table_.layout;
  const std::vector<Column>& columns_ = layout_.columns();
  const std::string name_ = "main." + sql_name(layout_.name());
  const bool is_rebuilt_ = table_.is_reshaped && request_.live;
  const bool is_virtual_ = table_.kind == Mistake::Table::Kind::kRtree;
  RowPairs pending_;                                      // rows that are out of the table
  std::unordered_map<std::string, std::string> blocked_;  // those that could not be put back, by key, with the reason
  UndoOutcome::Table counts_;
  uint64_t rows_ = 0;
};

}  // namespace

Status undo_table(const TableUndoRequest& request, UndoOutcome& outcome) { return TableUndo(request, outcome).run(); }

std::string sql_exists(const std::string& name) {
  return "EXISTS(SELECT 1 FROM main.sqlite_master WHERE name=" + sql_value(Value::text(name)) + ")";
}

}  // namespace litefs::rows

#include "history/table_undo.h"

#include <algorithm>
#include <unordered_map>

#include "rows/row_text.h"

namespace litefs::rows {
namespace {

// Leaving a row as it is may put it into the way of another, so the table is tried again.
constexpr int kUndoRoundsMax = 10;
constexpr uint64_t kRowsBetweenPauses = 4096;
constexpr uint64_t kUndoneExamplesMax = 10;
constexpr size_t kPreparedUpdatesMax = 100;

class TableUndo {
 public:
  TableUndo(const TableUndoRequest& request, UndoOutcome& outcome) : request_(request), outcome_(outcome) {}

  Status run() {
    TRY(prepare());
    const UndoOutcome earlier = outcome_;
    const bool skips = request_.settings.skips_conflicts;
    if (skips) TRY(db_.exec("SAVEPOINT table_undo"));
    for (int round = 1;; ++round) {
      const size_t blocked = blocked_count();
      TRY(run_round());
      if (!skips || blocked_count() == blocked) break;
      if (round == kUndoRoundsMax) return refuse_table(live_.name(), "too many of its rows are in each other's way");
      TRY(db_.exec("ROLLBACK TO table_undo"));
      outcome_ = earlier;
    }
    if (counts_.is_created || counts_.restored + counts_.reverted + counts_.removed != 0)
      outcome_.tables.push_back(counts_);
    return skips ? db_.exec("RELEASE table_undo") : Status();
  }

 private:
  // Each takes a version of the live layout as its parameters.
  struct Finder {
    SqlStatement select;
    SqlStatement remove;
    std::string condition;
    std::unordered_map<std::string, SqlStatement> updates{};  // by a character for each column: whether it is set
  };

  static std::string parameter(size_t index) { return "?" + std::to_string(index + 1); }
  size_t blocked_count() const { return blocked_.size() + request_.changed_keys.skipped_sets(); }

  Status prepare() {
    pending_ = TRY(RowPairs::create());
    const std::string table = "main." + sql_name(live_.name()),
                      rowid = live_.has_rowid() ? TRY(live_.rowid_name()) : "0";
    std::string all, names, values, key;
    for (size_t i = 0; i < columns_.size(); ++i) {
      append_item(all, ",", sql_name(columns_[i].name));
      if (i >= mistaken_.layout.columns().size()) appended_.push_back(TRY(live_.default_of(i)));
      if (columns_[i].is_generated) continue;
      append_item(names, ",", sql_name(columns_[i].name));
      append_item(values, ",", parameter(i));
    }
    // The first comparison uses the index, and the second tells 'a' from 'A'.
    for (const size_t i : live_.key()) {
      const std::string equal = sql_name(columns_[i].name) + "=" + parameter(i);
      append_item(key, " AND ", equal);
      append_item(key, " AND ", equal + " COLLATE BINARY");
    }
    const auto finder = [&](const std::string& condition) -> Result<Finder> {
      const std::string from = " FROM " + table + " WHERE " + condition;
      SqlStatement select = TRY(SqlStatement::prepare(db_, "SELECT " + all + "," + rowid + from));
      return Finder{select, TRY(SqlStatement::prepare(db_, "DELETE" + from)), condition};
    };
    if (!key.empty()) by_key_ = TRY(finder(key));
    if (live_.has_hidden_rowid()) {
      by_rowid_ = TRY(finder(rowid + "=" + parameter(columns_.size())));
      append_item(names, ",", rowid);
      append_item(values, ",", parameter(columns_.size()));
    }
    // OR ABORT, as a constraint with ON CONFLICT REPLACE would delete a later row.
    insert_ =
        TRY(SqlStatement::prepare(db_, "INSERT OR ABORT INTO " + table + "(" + names + ") VALUES(" + values + ")"));
    return {};
  }

  Status run_round() {
    counts_ = {live_.name(), request_.is_created};
    RowPairs& versions = request_.mistake.versions;
    const auto group = static_cast<int64_t>(request_.index);
    bool has_deleted = false;
    Row wide_before, wide_after;
    TRY(versions.for_each(group, [&](const std::string& key, const Row* before, const Row* after) {
      has_deleted = has_deleted || !after;
      return !after   ? Status()
             : before ? revert(key, widened(*before, wide_before), widened(*after, wide_after))
                      : remove(widened(*after, wide_after));
    }));
    TRY(pending_.for_each(0, [&](const std::string& key, const Row* row, const Row*) { return put_back(key, *row); }));
    TRY(pending_.clear());
    if (!has_deleted) return {};
    return versions.for_each(group, [&](const std::string&, const Row* before, const Row* after) {
      return after ? Status() : restore(widened(*before, wide_before));
    });
  }

  // The version in the live layout. If that needs a copy, it is made in `room`.
  const Row& widened(const Row& version, Row& room) const {
    if (appended_.empty()) return version;  // NOLINT(bugprone-return-const-ref-from-parameter): no temporaries
    room = version;
    room.insert(room.end() - 1, appended_.begin(), appended_.end());
    return room;
  }

  Finder& finder_of(const Row& version) { return has_key(live_, version) ? by_key_ : by_rowid_; }

  Status heed_signals() {
    return ++rows_ % kRowsBetweenPauses == 0 ? request_.settings.pause(std::chrono::milliseconds(0)) : Status();
  }

  Result<std::optional<Row>> find(const Row& version) {
    TRY(heed_signals());
    std::vector<Row> found = TRY(finder_of(version).select.all(version));
    return found.empty() ? std::nullopt : std::optional(std::move(found[0]));
  }

  // Null: there is none.
  const Column* differing_column(const Row& one, const Row& other) const {
    for (size_t i = 0; i < columns_.size(); ++i) {
      if (!columns_[i].is_generated && one[i] != other[i]) return &columns_[i];
    }
    return nullptr;
  }

  Status conflict(const Row& version, std::string why) {
    request_.changed_keys.skip(version, why);
    outcome_.add({live_.name(), key_text(live_, rowid_of(version), version), std::move(why)});
    return {};
  }
  Status changed_since(const Row& version, const Column& column) {
    return conflict(version, "its column " + column.name + " was changed since");
  }
  std::string later_write(const Row* before, const Row* after) const {
    const std::string why = request_.mistake.later->obstacle(mistaken_.layout, before, after);
    return why.empty() ? request_.changed_keys.obstacle(before ? *before : *after) : why;
  }
  Status already_undone(const Row& version) {
    if (++outcome_.already_undone <= kUndoneExamplesMax)
      outcome_.undone_examples.push_back(live_.name() + ":" + key_text(live_, rowid_of(version), version));
    return {};
  }

  Status remove(const Row& inserted) {
    const std::optional<Row> now = TRY(find(inserted));
    if (!now) return already_undone(inserted);
    if (const Column* column = differing_column(*now, inserted)) return changed_since(inserted, *column);
    if (const std::string why = later_write(nullptr, &inserted); !why.empty()) return conflict(inserted, why);
    ++counts_.removed;
    return finder_of(inserted).remove.run(inserted);
  }

  Status revert(const std::string& key, const Row& before, const Row& after) {
    if (!differing_column(before, after)) return {};
    if (const auto found = blocked_.find(key); found != blocked_.end()) return conflict(after, found->second);
    std::optional<Row> now = TRY(find(after));
    if (!now) return conflict(after, "it was deleted since");
    // Without a key, only equal values show that the rowid still means the same row.
    if (!has_key(live_, after) && differing_column(*now, before)) {
      if (const Column* column = differing_column(*now, after)) return changed_since(after, *column);
    }
    Row& wanted = *now;
    std::string set(columns_.size(), '0');
    for (size_t i = 0; i < columns_.size(); ++i) {
      if (columns_[i].is_generated || before[i] == after[i] || wanted[i] == before[i]) continue;
      if (wanted[i] != after[i]) return changed_since(after, columns_[i]);
      wanted[i] = before[i];
      set[i] = '1';
    }
    if (set.find('1') == set.npos) return already_undone(after);
    if (const std::string why = later_write(&before, &after); !why.empty()) return conflict(after, why);
    Finder& finder = finder_of(after);
    Status updated = TRY(update_of(finder, set))->run(wanted);
    if (updated.ok()) ++counts_.reverted;
    if (updated.ok() || updated.error().code() != ErrorCode::kExists) return updated;
    TRY(finder.remove.run(after));
    return pending_.add(0, key, &wanted, nullptr);
  }

  // It sets no other columns, so that their indexes are not written.
  Result<SqlStatement*> update_of(Finder& finder, const std::string& set) {
    if (const auto known = finder.updates.find(set); known != finder.updates.end()) return &known->second;
    if (finder.updates.size() == kPreparedUpdatesMax) finder.updates.clear();
    std::string list;
    for (size_t i = 0; i < set.size(); ++i) {
      if (set[i] == '1') append_item(list, ",", sql_name(columns_[i].name) + "=" + parameter(i));
    }
    const std::string sql =
        "UPDATE OR ABORT main." + sql_name(live_.name()) + " SET " + list + " WHERE " + finder.condition;
    return &(finder.updates[set] = TRY(SqlStatement::prepare(db_, sql)));
  }

  // Answers the constraint that is in the way; empty: the row is in.
  Result<std::string> insert(const Row& version) {
    TRY(heed_signals());
    const Status inserted = insert_.run(version);
    if (inserted.ok()) return std::string();
    if (inserted.error().code() != ErrorCode::kExists) return inserted.error();
    return "its old values do not fit any more: " + inserted.error().message();
  }

  Status put_back(const std::string& key, const Row& version) {
    const std::string obstacle = TRY(insert(version));
    if (!obstacle.empty()) return conflict(version, blocked_[key] = obstacle);
    ++counts_.reverted;
    return {};
  }

  // The insertion comes first: if it succeeds, as most do, it has also proved that the key was free.
  Status restore(const Row& deleted) {
    std::string why = later_write(&deleted, nullptr);
    if (why.empty() && mistaken_.is_dropped && !request_.is_created) why = "a new table has that name";
    const bool may_return = why.empty();
    if (may_return) why = TRY(insert(deleted));
    // A row with a key of its own can do with a new rowid.
    if (may_return && !why.empty() && live_.has_hidden_rowid() && has_key(live_, deleted)) {
      Row renumbered = deleted;
      renumbered.back() = Value();
      why = TRY(insert(renumbered));
    }
    if (why.empty()) {
      ++counts_.restored;
      return {};
    }
    const std::optional<Row> now = TRY(find(deleted));
    if (!now) return conflict(deleted, why);
    return differing_column(*now, deleted) ? conflict(deleted, "its key was used again") : already_undone(deleted);
  }

  const TableUndoRequest& request_;
  UndoOutcome& outcome_;
  SqliteConnection& db_ = request_.connection;
  const TableLayout& live_ = request_.live;
  const std::vector<Column>& columns_ = live_.columns();
  const Mistake::Table& mistaken_ = request_.mistake.tables[request_.index];
  Row appended_;  // the defaults of the columns that were added since
  Finder by_key_;
  Finder by_rowid_;
  SqlStatement insert_;
  RowPairs pending_;                                      // updated rows that are out of the table
  std::unordered_map<std::string, std::string> blocked_;  // those that could not be put back, by key, with the reason
  UndoOutcome::Table counts_;
  uint64_t rows_ = 0;
};

}  // namespace

Status undo_table(const TableUndoRequest& request, UndoOutcome& outcome) { return TableUndo(request, outcome).run(); }

}  // namespace litefs::rows

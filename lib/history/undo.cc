#include "history/undo.h"

#include <algorithm>

#include "base/error_cause.h"
#include "base/text.h"
#include "history/shadow.h"
#include "history/table_undo.h"

namespace litefs::rows {
namespace {

// Short, as a busy application leaves the lock free only for moments.
constexpr std::chrono::milliseconds kLockPause{1};

// Whether a full-text table has the option content=TABLE.
bool indexes_content_of(const SchemaObject& search, const std::string& table) {
  const auto bare = [](const std::string& text) {
    std::string lower = lower_case(text);
    std::erase_if(lower, [](char c) { return std::string_view(" \t\r\n'\"`[]").find(c) != std::string_view::npos; });
    return lower;
  };
  const std::string sql = bare(search.sql), option = "content=" + bare(table);
  return sql.find(option + ",") != sql.npos || sql.find(option + ")") != sql.npos;
}

class UndoTransaction {
 public:
  UndoTransaction(SqliteConnection& db, Mistake& mistake, const UndoSettings& settings)
      : db_(db), mistake_(mistake), settings_(settings) {}

  Result<UndoOutcome> run() {
    db_.ignore_triggers_and_foreign_keys();
    for (const Mistake::Table& table : mistake_.tables) {
      ChangedKeys& keys = changed_keys_.emplace_back(table.layout);
      if (settings_.skips_conflicts) TRY(keys.read(mistake_.versions, &table - mistake_.tables.data()));
    }
    TRY(exec_when_free("BEGIN IMMEDIATE"));
    is_schema_parsed_ = TRY(db_.load_schema()).empty();
    TRY(db_.exec("PRAGMA cache_size=-64000"));
    TRY(settings_.locked());
    TRY(read_schema());
    if (!is_schema_parsed_) {
      for (const Mistake::Table& table : mistake_.tables) TRY(explained(table.layout.name(), check_parsed(table)));
    }
    Violations known = TRY(find_violations());
    for (size_t i = 0; i < mistake_.tables.size(); ++i) TRY(explained(mistake_.tables[i].layout.name(), undo_one(i)));
    outcome_.is_refused = outcome_.conflict_count != 0 && !settings_.skips_conflicts;
    if (outcome_.is_refused) return outcome_;
    TRY(read_schema());
    if (!is_schema_parsed_) {
      for (const UndoOutcome::Table& table : outcome_.tables) TRY(explained(table.name, check_children_parsed(table)));
    }
    TRY(check_foreign_keys(known));
    if (outcome_.is_refused) return outcome_;
    TRY(rebuild_searches());
    if (!settings_.commits || outcome_.tables.empty()) return outcome_;
    const Status committed = exec_when_free("COMMIT");
    if (!committed.ok() && committed.error().code() != ErrorCode::kIo) return committed.error();
    if (!committed.ok()) {
      return Error(ErrorCode::kOutcomeUnknown, "it is not known whether the undo is committed; repeating it is safe: " +
                                                   committed.error().message());
    }
    outcome_.is_committed = true;
    return outcome_;
  }

 private:
  // The rows of PRAGMA foreign_key_check, packed, and how often each comes.
  using Violations = std::map<std::string, uint64_t>;

  Status exec_when_free(const std::string& sql) {
    for (const auto until = std::chrono::steady_clock::now() + settings_.wait;;) {
      Status done = db_.exec(sql);
      if (done.ok() || done.error().code() != ErrorCode::kBusy) return done;
      if (std::chrono::steady_clock::now() >= until)
        return Error(ErrorCode::kBusy, "applications hold the database's lock, so nothing was changed; see -wait");
      TRY(settings_.pause(kLockPause));
    }
  }

  static Status explained(const std::string& table, const Status& done) {
    if (done.ok() || done.error().cause() != ErrorCause::kSqlError) return done;
    return Error(
        ErrorCode::kUnsupported,
        table + " cannot be undone here, so nothing was changed: " + done.error().message() +
            ". -sql prints statements for a program that has the application's SQLite, functions and collations");
  }

  Status read_schema() {
    schema_ = {};
    for (const Row& row : TRY(query(db_, "SELECT *, rowid FROM sqlite_schema")))
      schema_.objects.emplace(row.back().number, SchemaObject::of(row));
    return {};
  }

  static Error sql_error(const std::string& why) { return Error(ErrorCode::kUnsupported, why, ErrorCause::kSqlError); }

  // Whether the connection knows the table's columns and foreign keys.
  Result<bool> is_loaded(const std::string& table) {
    return !TRY(query(db_, "PRAGMA table_info=" + sql_name(table))).empty();
  }

  // SQLite writes as if the definitions that it has not parsed did not exist. It would leave such an index out of
  // date, miss the rows of such a parent, and give such an object's name to another.
  Status check_parsed(const Mistake::Table& table) {
    const SchemaObject* const now = schema_.find("table", table.layout.name());
    const auto live = TRY(TableLayout::of(now ? now->name : table.layout.name(), now ? now->sql : table.layout.sql()));
    const std::string name = lower_case(live->name());
    size_t indexes = now && !live->has_rowid() ? 1 : 0;  // such a table is its own index
    for (const auto& entry : schema_.objects) {
      const SchemaObject& object = entry.second;
      const auto is_namesake = [&](const SchemaObject& one) { return lower_case(one.name) == lower_case(object.name); };
      if (!now && (lower_case(object.name) == name || std::ranges::any_of(table.dependents, is_namesake)))
        return sql_error("the name " + object.name + " is in use");
      if (object.type != "index" || lower_case(object.table) != name) continue;
      ++indexes;
      const Status parsed = object.sql.empty() ? Status() : live->check_index(object.name, object.sql);
      if (!parsed.ok()) return sql_error(parsed.error().message());
    }
    if (TRY(query(db_, "PRAGMA index_list=" + sql_name(name))).size() != indexes)
      return sql_error("SQLite has not loaded all its indexes");
    for (const ForeignKey& key : live->foreign_keys()) {
      if (schema_.find("table", key.parent) && !TRY(is_loaded(key.parent)))
        return sql_error("this SQLite cannot parse its parent " + key.parent);
    }
    return {};
  }

  // The foreign keys of an unparsed table cannot be checked. Rows that only return break none of them.
  Status check_children_parsed(const UndoOutcome::Table& table) {
    if (table.reverted + table.removed == 0) return {};
    for (const auto& [rowid, object] : schema_.objects) {
      const std::string sql = lower_case(object.sql);
      const bool may_refer = sql.find(lower_case(table.name), sql.find("references")) != sql.npos;
      if (object.is_stored_table() && may_refer && !TRY(is_loaded(object.name)))
        return sql_error("this SQLite cannot parse " + object.name + ", which may refer to it");
    }
    return {};
  }

  Status undo_one(size_t index) {
    const Mistake::Table& table = mistake_.tables[index];
    const std::string& name = table.layout.name();
    if (const SchemaObject* const now = schema_.find("table", name)) {
      const auto live = TRY(TableLayout::of(now->name, now->sql));
      if (!live->extends(table.layout)) return refuse_table(name, "its columns have changed since");
      return undo_table({db_, mistake_, index, *live, false, settings_, changed_keys_[index]}, outcome_);
    }
    if (!table.is_dropped) return refuse_table(name, "it was dropped or renamed since");
    TRY(db_.exec(table.layout.sql()));
    if (const auto last = mistake_.sequences.find(name); last != mistake_.sequences.end())
      TRY(query(db_, "INSERT INTO sqlite_sequence VALUES(?, ?)", {Value::text(name), last->second}));
    TRY(undo_table({db_, mistake_, index, table.layout, true, settings_, changed_keys_[index]}, outcome_));
    for (const SchemaObject& object : table.dependents) TRY(db_.exec(object.sql));
    return {};
  }

  bool is_concerned(const std::string& name) const {
    return std::ranges::any_of(mistake_.tables, [&](const Mistake::Table& table) {
      return lower_case(table.layout.name()) == lower_case(name);
    });
  }

  // In the mistake's tables, and in those that refer to them.
  Result<Violations> find_violations() {
    Violations found;
    for (const auto& [rowid, object] : schema_.objects) {
      if (!object.is_stored_table()) continue;
      const std::vector<Row> keys = TRY(query(db_, "PRAGMA foreign_key_list=" + sql_name(object.name)));
      const bool refers = std::ranges::any_of(keys, [this](const Row& key) { return is_concerned(key[2].bytes); });
      if (keys.empty() || (!refers && !is_concerned(object.name))) continue;
      Result<SqlStatement> check = SqlStatement::prepare(db_, "PRAGMA foreign_key_check=" + sql_name(object.name));
      // A foreign key that names no unique key cannot be enforced by the application either.
      if (!check.ok() && check.error().cause() == ErrorCause::kSqlError) continue;
      TRY(TRY(check).run({}, [&](Row& row) {
        ++found[pack_row(row)];
        return Status();
      }));
    }
    return found;
  }

  Status check_foreign_keys(Violations& known) {
    for (const auto& [packed, count] : TRY(find_violations())) {
      if (count <= known[packed]) continue;
      const Row row = unpack_row(packed);
      const std::string which = row[1].is_null() ? "a row" : "the row with the rowid " + std::to_string(row[1].number);
      outcome_.add({row[0].bytes, "", which + " would refer to a missing row of " + row[2].bytes});
      outcome_.is_refused = outcome_.breaks_foreign_key = true;
    }
    return {};
  }

  Status rebuild_searches() {
    for (const auto& entry : schema_.objects) {
      const SchemaObject& search = entry.second;
      if (!search.is_virtual_table() || !search.module().starts_with("fts")) continue;
      const auto feeds_it = [&](const UndoOutcome::Table& table) { return indexes_content_of(search, table.name); };
      if (!mistake_.searches.contains(search.name) && std::ranges::none_of(outcome_.tables, feeds_it)) continue;
      if (indexes_content_of(search, "")) return refuse_table(search.name, "it is a search index without its content");
      const std::string name = sql_name(search.name);
      TRY(explained(search.name, db_.exec(("INSERT INTO " + name).append("(" + name + ") VALUES('rebuild')"))));
    }
    return {};
  }

  SqliteConnection& db_;
  Mistake& mistake_;
  const UndoSettings& settings_;
  std::vector<ChangedKeys> changed_keys_;  // of each table
  Schema schema_;
  bool is_schema_parsed_ = true;
  UndoOutcome outcome_;
};

}  // namespace

Result<UndoOutcome> undo_mistake(SqliteConnection& connection, Mistake& mistake, const UndoSettings& settings) {
  return UndoTransaction(connection, mistake, settings).run();
}

Result<UndoOutcome> try_undo(const PastRange& range, Mistake& mistake, bool skips_conflicts) {
  mistake.later->end_reading();
  const std::string path = range.scratch_dir + "/trial.db";
  const std::shared_ptr<PastDatabase> newest = TRY(range.reader.open(range.name, {}, range.progress));
  TRY(restore_scratch_copy(*newest, *TRY(range.files.open(path, OpenMode::kCreateNew)), range.progress));
  const auto copy = TRY(SqliteConnection::open(path, SqliteConnection::Mode::kReadWrite));
  const auto go_on = [&](std::chrono::milliseconds) { return range.progress(0, 0); };
  return undo_mistake(*copy, mistake, {.skips_conflicts = skips_conflicts, .pause = go_on});
}

}  // namespace litefs::rows

#include "history/undo.h"

#include <algorithm>

#include "base/error_cause.h"
#include "base/text.h"
#include "base/text_table.h"
#include "history/shadow.h"
#include "history/table_undo.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

// Short, as a busy application leaves the lock free only for moments.
constexpr std::chrono::milliseconds kLockPause{1};

class UndoTransaction {
 public:
  UndoTransaction(SqliteConnection& db, Mistake& mistake, const UndoSettings& settings)
      : db_(db), mistake_(mistake), settings_(settings) {}

  Result<UndoOutcome> run() {
    db_.ignore_triggers_and_foreign_keys();
    TRY(exec_when_free("BEGIN IMMEDIATE"));
    const bool checks_parsed = !TRY(db_.load_schema()).empty() && !settings_.script;
    TRY(db_.exec("PRAGMA cache_size=-64000"));
    TRY(settings_.locked());
    outcome_ = mistake_.found;
    TRY(read_schema());
    for (const auto& [name, table] : mistake_.tables) {
      if (checks_parsed && table.kind != Kind::kRtree) TRY(explained(name, check_parsed(table)));
    }
    TRY(writer_.begin());
    const std::string fingerprint =
        "SELECT count(*)||' '||total(length(sql)) FROM main.sqlite_master WHERE sql>'' AND "
        "name NOT GLOB 'sqlite_*'";
    TRY(writer_.require("(" + fingerprint + ")='" + TRY(db_.value(fingerprint)) + "'"));
    Violations known = TRY(find_violations());
    // The parts of virtual tables come last, as they follow the rows that are skipped.
    for (const bool is_part : {false, true}) {
      for (auto& [name, table] : mistake_.tables) {
        if (is_part == (table.owner != name) && table.kind != Kind::kMembers) TRY(explained(name, undo_one(table)));
      }
    }
    TRY(read_schema());
    for (const auto& [name, least] : mistake_.sequences) TRY(set_sequence(name, least));
    if (is_refused()) return outcome_;
    for (const UndoOutcome::Table& table : outcome_.tables) {
      if (checks_parsed) TRY(explained(table.name, check_children_parsed(table)));
    }
    TRY(check_foreign_keys(known));
    if (is_refused()) return outcome_;
    for (const auto& [rowid, object] : schema_.objects) {
      if (object.is_virtual_table() && object.module().starts_with("fts"))
        TRY(explained(object.name, rebuild_search(object)));
    }
    if (settings_.script) TRY(print(*settings_.script));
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
  using Kind = Mistake::Table::Kind;
  // The rows of PRAGMA foreign_key_check, packed, and how often each comes.
  using Violations = std::map<std::string, uint64_t>;

  bool is_refused() {
    return outcome_.is_refused =
               !outcome_.unskippable.empty() || (outcome_.conflict_count != 0 && !settings_.skips_conflicts);
  }

  Status print(std::ostream& out) {
    for (const UndoOutcome::Conflict& one : outcome_.conflicts)
      out << printable("-- conflict: " + one.table + ":" + one.key + ": " + one.why) << "\n";
    return outcome_.tables.empty() ? Status() : writer_.print(out);
  }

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

  // The rows already hold what triggers did. Few drivers can turn triggers off, so a script drops them for a while.
  Status undo_one(Mistake::Table& table) {
    if (table.wrong_rows == 0 && !table.is_reshaped && table.dependents.empty()) return {};
    const SchemaObject* const live = schema_.find("table", table.name);
    if (!live && !table.is_reshaped) return refuse_table(table.name, "it was dropped or renamed since");
    if (!table.miscomputed.empty() && !writer_.keeps_script()) return sql_error(table.miscomputed);
    if (table.is_reshaped) TRY(note_sequence(table));
    std::vector<SchemaObject> others;
    for (const auto& [rowid, object] : schema_.objects) {
      if (lower_case(object.table) != table.name || object.type == "table" || object.sql.empty()) continue;
      const bool is_dropped = writer_.keeps_script() && object.type == "trigger";
      if (is_dropped) TRY(writer_.run("DROP TRIGGER main." + sql_name(object.name), "NOT " + sql_exists(object.name)));
      if ((is_dropped || table.is_reshaped) && !std::ranges::count(table.dependents, object.name, &SchemaObject::name))
        others.push_back(object);
    }
    TRY(undo_table({db_, writer_, mistake_, table, live, settings_}, outcome_));
    others.insert(others.end(), table.dependents.begin(), table.dependents.end());
    for (const SchemaObject& object : others) {
      const Status created = writer_.run(object.sql, sql_exists(object.name));
      if (created.ok()) continue;
      return created.error().code() == ErrorCode::kExists ? refuse_table(table.name, created.error().message())
                                                          : created;
    }
    return {};
  }

  // DROP TABLE forgets it.
  Status note_sequence(const Mistake::Table& table) {
    if (!schema_.find("table", "sqlite_sequence")) return {};
    for (const Row& row : TRY(query(db_, "SELECT * FROM sqlite_sequence")))
      if (row[0].bytes == table.layout.name()) mistake_.raise_sequence(row);
    return {};
  }

  Status set_sequence(const std::string& name, int64_t least) {
    if (!schema_.find("table", name) || !schema_.find("table", "sqlite_sequence")) return {};
    const std::string table = sql_value(Value::text(name)), own = " FROM main.sqlite_sequence WHERE name=" + table;
    const std::string value = std::to_string(least), is_right = "EXISTS(SELECT 1" + own + " AND seq>=" + value + ")";
    if (writer_.has_tried_all() && TRY(db_.value("SELECT " + is_right)) == "1") return {};
    if (outcome_.tables.empty()) outcome_.tables.push_back({.name = "sqlite_sequence", .reverted = 1});
    TRY(writer_.run("DELETE" + own + " AND seq<" + value, "NOT EXISTS(SELECT 1" + own + " AND seq<" + value + ")"));
    return writer_.run("REPLACE INTO main.sqlite_sequence SELECT " + table + "," + value + " WHERE NOT " + is_right,
                       is_right);
  }

  bool is_concerned(const std::string& name) const { return mistake_.tables.contains(lower_case(name)); }
  bool has_changed(const std::string& name) const {
    return std::ranges::any_of(outcome_.tables, [&](const auto& table) { return lower_case(table.name) == name; });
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
      checked_.insert(object.name);
      TRY(TRY(check).run({}, [&](Row& row) {
        ++found[pack_row(row)];
        return Status();
      }));
    }
    return found;
  }

  Status check_foreign_keys(Violations& known) {
    const Violations found = TRY(find_violations());
    for (const auto& [packed, count] : writer_.has_tried_all() ? found : known) {
      if (count <= known[packed]) continue;
      const Row row = unpack_row(packed);
      const std::string which = row[1].is_null() ? "a row" : "the row with the rowid " + std::to_string(row[1].number);
      outcome_.add({row[0].bytes, "", which + " would refer to a missing row of " + row[2].bytes}, "a foreign key");
    }
    for (const std::string& table : checked_) {
      uint64_t allowed = 0;
      for (const auto& [packed, count] : known) allowed += unpack_row(packed)[0].bytes == table ? count : 0;
      TRY(writer_.require("(SELECT count(*) FROM pragma_foreign_key_check(" + sql_value(Value::text(table)) +
                          "))<=" + std::to_string(allowed)));
    }
    return {};
  }

  // An external-content index may leave rows out, but 'rebuild' takes all. Its `_docsize` has the rowids that it had.
  Status rebuild_search(const SchemaObject& search) {
    const std::string name = lower_case(search.name), quoted = sql_name(search.name), sizes = name + "_docsize";
    const std::string rebuild = "INSERT INTO main." + quoted + "(" + quoted + ") VALUES('rebuild')";
    const std::optional<std::string> content = external_content(search);
    if (!content && has_changed(name + "_content")) return writer_.run(rebuild, UndoWriter::kSomeChange);
    const auto members = mistake_.tables.find(sizes);
    const bool has_wrong_members = members != mistake_.tables.end() && members->second.wrong_rows != 0;
    const bool is_stale = mistake_.virtual_tables.contains(name) && !outcome_.tables.empty();
    if (content.value_or("").empty() || !(has_wrong_members || is_stale || has_changed(*content))) return {};
    if (!schema_.find("table", sizes)) {
      if (has_all_rows(name)) return writer_.run(rebuild, UndoWriter::kSomeChange);
      return refuse_table(search.name, "it may leave rows out, and stores no sizes that tell which");
    }
    const std::string kept = "temp.litefs_indexed", indexed = "SELECT rowid FROM main." + sql_name(sizes);
    TRY(writer_.run("CREATE TABLE " + kept + "(id INTEGER PRIMARY KEY)", "1"));
    TRY(writer_.run("REPLACE INTO " + kept + " " + indexed,
                    "NOT EXISTS(" + indexed + " EXCEPT SELECT * FROM " + kept + ")"));
    UndoOutcome::Table counts{search.name};
    const auto set_member = [&](const std::string& key, const Row& wanted, const Row& live) -> Status {
      if (!mistake_.obstacle(members->second, key, wanted, live).empty()) return {};
      ++(live.empty() ? counts.restored : counts.removed);
      return writer_.change_row(live.empty() ? "INSERT INTO " + kept + " VALUES(" + writer_.value(wanted[0]) + ")"
                                             : "DELETE FROM " + kept + " WHERE id=" + writer_.value(live[0]));
    };
    if (has_wrong_members) TRY(mistake_.for_each(members->second, set_member));
    if (outcome_.tables.empty() && counts.restored + counts.removed != 0) outcome_.tables.push_back(counts);
    TRY(writer_.run(rebuild, UndoWriter::kSomeChange));
    const std::string others = indexed + " EXCEPT SELECT * FROM " + kept;
    TRY(writer_.run("DELETE FROM main." + quoted + " WHERE rowid IN (" + others + ")", "NOT EXISTS(" + others + ")"));
    return writer_.run("DROP TABLE " + kept, "1");
  }

  // Whether triggers fill the index, and have no condition. One link is that of the option `content`.
  bool has_all_rows(const std::string& search) const {
    size_t links = 0;
    for (const Upkeep& one : mistake_.upkeep) {
      if (one.target == search && (!one.follows_rowid || one.is_conditional)) return false;
      if (one.target == search) ++links;
    }
    return links > 1;
  }

  SqliteConnection& db_;
  Mistake& mistake_;
  const UndoSettings& settings_;
  UndoWriter writer_{db_, settings_.script != nullptr};
  Schema schema_;
  std::set<std::string> checked_;  // the tables whose foreign keys are checked
  UndoOutcome outcome_;
};

}  // namespace

Result<UndoOutcome> undo_mistake(SqliteConnection& connection, Mistake& mistake, const UndoSettings& settings) {
  return UndoTransaction(connection, mistake, settings).run();
}

Result<UndoOutcome> try_undo(const PastRange& range, Mistake& mistake, UndoSettings settings) {
  const std::string path = range.scratch_dir + "/trial.db";
  const std::shared_ptr<PastDatabase> newest = TRY(range.reader.open(range.name, {}, range.progress));
  TRY(restore_scratch_copy(*newest, *TRY(range.files.open(path, OpenMode::kCreateNew)), range.progress));
  const auto copy = TRY(SqliteConnection::open(path, SqliteConnection::Mode::kReadWrite));
  settings.pause = [&](std::chrono::milliseconds) { return range.progress(0, 0); };
  return undo_mistake(*copy, mistake, settings);
}

}  // namespace litefs::rows

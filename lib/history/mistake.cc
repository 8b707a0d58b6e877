#include "history/mistake.h"

#include <algorithm>

#include "base/text.h"
#include "base/text_table.h"
#include "history/changed_keys.h"
#include "history/history.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

constexpr const char* kSequenceTable = "sqlite_sequence";

class MistakeReader {
 public:
  MistakeReader(const PastRange& range, Decoder& decoder, Mistake& mistake)
      : range_(range), decoder_(decoder), mistake_(mistake) {}

  Status read(const PageChange& change) {
    if (change.after.size_pages == 0)
      return Error(ErrorCode::kUnsupported, "that has deleted the database; 'litefs restore' brings it back");
    const int32_t version = TRY(TreeReader::open(change.before)).user_version();
    if (version != TRY(TreeReader::open(change.after)).user_version())
      range_.warn("that has also changed PRAGMA user_version, which the undo does not set back to " +
                  std::to_string(version));
    const auto refuse = [](const TableLayout& table) -> Status {
      return refuse_table(table.name(), table.readable().error().message());
    };
    TRY(decoder_.decode(change, {.table = [this](const TableChange& table) { return take_table(table); },
                                 .row = [this](const RowChange& row) { return take_row(row); },
                                 .unreadable = refuse}));
    for (const auto& entry : before_->objects) {
      const SchemaObject& object = entry.second;
      if (!is_changed(object, *before_, after()) || object.is_stored_table()) continue;
      const auto table = std::ranges::find_if(mistake_.tables, [&](const Mistake::Table& one) {
        return one.is_dropped && lower_case(one.layout.name()) == lower_case(object.table);
      });
      if (table == mistake_.tables.end()) return refuse_change_of(object);
      table->dependents.push_back(object);
    }
    for (const auto& [rowid, object] : after().objects) {
      if (is_changed(object, after(), *before_)) return refuse_change_of(object);
    }
    return {};
  }

 private:
  const Schema& after() const { return *decoder_.schema(); }
  bool is_changed(const SchemaObject& object, const Schema& own, const Schema& other) const {
    return !is_internal_name(object.name) && range_.takes(own, object.table) && !other.has(object);
  }
  static Error refuse_change_of(const SchemaObject& object) {
    return refuse_table(object.table, "the schema was changed: the " + object.type + " " + object.name);
  }

  Status take_table(const TableChange& change) {
    const std::string& name = change.table.name();
    if (is_internal_name(name)) return {};
    if (const SchemaObject* owner = before_->owner_of(name)) return refuse_change_of(*owner);
    if (const SchemaObject* now = after().find("table", name)) return refuse_change_of(*now);
    TRY(begin_table(change.table));
    mistake_.tables.back().is_dropped = true;
    return {};
  }

  // The rows of a search index depend on all later writes. So only its content is undone, and then it is rebuilt.
  Status begin_table(const TableLayout& table) {
    current_ = &table;
    const SchemaObject* const owner = before_->owner_of(table.name());
    if (owner && !owner->module().starts_with("fts")) return refuse_table(owner->name, "it is a virtual table");
    if (owner) mistake_.searches.insert(owner->name);
    is_kept_ = !owner || table.name() == owner->name + "_content";
    if (is_kept_) mistake_.tables.push_back({table});
    return {};
  }

  Status take_row(const RowChange& change) {
    const TableLayout& table = change.table;
    if (table.name() == kSequenceTable) {
      if (change.before && change.before->size() == 2)
        mistake_.sequences[(*change.before)[0].bytes] = (*change.before)[1];
      return {};
    }
    if (&table != current_) TRY(begin_table(table));
    for (const Row* row : {change.before, change.after}) {
      if (!row || !is_kept_) continue;
      Row version = *row;
      version.push_back(Value::integer(change.rowid));
      TRY(mistake_.versions.add(std::ssize(mistake_.tables) - 1, key_of_version(table, version, change.rowid),
                                row == change.before ? &version : nullptr, row == change.after ? &version : nullptr));
    }
    return range_.progress(0, 0);
  }

  const PastRange& range_;
  Decoder& decoder_;
  Mistake& mistake_;
  const std::shared_ptr<const Schema> before_ = decoder_.schema();
  const TableLayout* current_ = nullptr;
  bool is_kept_ = false;
};

// Empty: the versions differ only in their rowids.
Result<std::string> reversing_sql(const TableLayout& table, const Row* before, const Row* after) {
  const RowChange reverse{table, rowid_of(after ? *after : *before), after, before};
  if (!after) return sql_insert("INSERT OR ABORT", reverse, !has_key(table, *before));
  if (before && std::equal(before->begin(), before->end() - 1, after->begin())) return std::string();
  std::string condition = TRY(sql_condition(reverse, !has_key(table, *after)));
  for (size_t i = 0; i < table.columns().size(); ++i) {
    if (before && has_key(table, *after) && (*before)[i] == (*after)[i]) continue;
    condition += " AND " + sql_name(table.columns()[i].name) + " IS " + sql_value((*after)[i]);
    if ((*after)[i].type == Value::Type::kText) condition += " COLLATE BINARY";
  }
  return (before ? sql_update(reverse) : "DELETE FROM " + sql_name(table.name())) + " WHERE " + condition;
}

}  // namespace

bool has_key(const TableLayout& table, const Row& version) {
  return !table.key().empty() && std::ranges::none_of(table.key(), [&](size_t i) { return version[i].is_null(); });
}

std::string key_of_version(const TableLayout& table, const Row& row, int64_t rowid) {
  return pack_row(has_key(table, row) ? table.key_of(row) : Row{Value(), Value::integer(rowid)});
}

Error refuse_table(const std::string& table, const std::string& why) {
  return {ErrorCode::kUnsupported, table + " cannot be undone, as " + why +
                                       ". Nothing was changed. Name the other tables with -table, or take the old rows "
                                       "from a file of 'litefs restore'"};
}

Status Mistake::read(const PastRange& range) {
  versions = TRY(RowPairs::create());
  Decoder decoder({.takes = [&](const Schema& schema, const std::string& table) {
    return is_internal_name(table) ? table == kSequenceTable : range.takes(schema, table);
  }});
  const auto take = [&](const PastTransaction&, const PageChange& change) {
    return MistakeReader(range, decoder, *this).read(change);
  };
  const WalkedRange walked = TRY(walk_past(range, decoder, {.takes_each = false, .take = take}));
  if (walked.is_lost) return Error(ErrorCode::kInvalid, "a failover has undone that already; 'litefs diff' shows it");
  for (const std::string& other : walked.companions)
    range.warn("the same transaction has changed " + other + ", which needs an undo of its own");
  later = std::make_unique<LaterWrites>(range, *this);
  return later->read_on(range.progress);
}

Status Mistake::write_sql(const PastRange& range, std::ostream& out) {
  out << "-- These hold what triggers did, so run them with triggers off: '.dbconfig enable_trigger off' in sqlite3.\n"
         "PRAGMA foreign_keys=OFF;\nBEGIN IMMEDIATE;\n";
  for (const Table& table : tables) {
    if (table.is_dropped) out << table.layout.sql() << "\n;\n";
    const int64_t group = &table - tables.data();
    ChangedKeys keys(table.layout);
    TRY(keys.read(versions, group));
    TRY(versions.for_each(group, [&](const std::string&, const Row* before, const Row* after) {
      const std::string obstacle = later->obstacle(table.layout, before, after);
      if (!obstacle.empty()) keys.skip(before ? *before : *after, obstacle);
      return range.progress(0, 0);
    }));
    // Deletions, updates and insertions, in the order that frees unique values first.
    for (const int pass : {-1, 0, 1}) {
      TRY(versions.for_each(group, [&](const std::string&, const Row* before, const Row* after) -> Status {
        if (int{before != nullptr} - int{after != nullptr} != pass) return {};
        const std::string sql = TRY(reversing_sql(table.layout, before, after));
        std::string obstacle = later->obstacle(table.layout, before, after);
        if (obstacle.empty()) obstacle = keys.obstacle(before ? *before : *after);
        if (!sql.empty())
          out << (obstacle.empty() ? sql : "-- conflict: " + printable(obstacle) + "\n-- " + printable(sql)) << ";\n";
        return check_output(range, out);
      }));
    }
    for (const SchemaObject& object : table.dependents) out << object.sql << "\n;\n";
  }
  for (const std::string& name : searches)
    out << "INSERT INTO " << sql_name(name) << "(" << sql_name(name) << ") VALUES('rebuild');\n";
  out << "COMMIT;\n";
  return {};
}

}  // namespace litefs::rows

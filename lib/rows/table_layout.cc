#include "rows/table_layout.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/text.h"
#include "rows/sql_statement.h"

namespace litefs::rows {
namespace {

// A database in memory with this table, which has one record of one value. `index` has an index's name and SQL.
Result<std::unique_ptr<SqliteConnection>> database_with(const std::string& name, const std::string& sql,
                                                        const Row& index = {}) {
  std::unique_ptr<SqliteConnection> db = TRY(SqliteConnection::open(":memory:", SqliteConnection::Mode::kCreate));
  TRY(db->exec("CREATE TABLE x AS SELECT 1 AS k"));
  if (!index.empty()) TRY(db->exec("CREATE INDEX i ON x(k)"));
  TRY(db->exec("PRAGMA writable_schema=ON"));
  TRY(query(*db, "UPDATE sqlite_schema SET name=?1, tbl_name=?1, sql=?2", {Value::text(name), Value::text(sql)}));
  if (!index.empty()) TRY(query(*db, "UPDATE sqlite_schema SET name=?1, sql=?2 WHERE type='index'", index));
  TRY(db->exec("PRAGMA writable_schema=RESET"));
  const std::string complaint = TRY(db->load_schema());
  if (!complaint.empty()) return Error(ErrorCode::kUnsupported, complaint);
  return db;
}

// By "Datatypes In SQLite", section 3.1.
Column::Affinity affinity_of(const std::string& declared, bool is_strict) {
  const std::string type = lower_case(declared);
  const auto has = [&](const char* part) { return type.contains(part); };
  if (has("int")) return Column::Affinity::kInteger;
  if (has("char") || has("clob") || has("text")) return Column::Affinity::kText;
  if (has("blob") || type.empty() || (is_strict && type == "any")) return Column::Affinity::kBlob;
  return has("real") || has("floa") || has("doub") ? Column::Affinity::kReal : Column::Affinity::kNumeric;
}

Result<Value> read_default(Column::Affinity affinity, const std::string& expression) {
  constexpr const char* kTypes[] = {"INTEGER", "TEXT", "BLOB", "REAL", "NUMERIC"};
  const std::string type = kTypes[static_cast<int>(affinity)];
  const auto db = TRY(database_with("x", "CREATE TABLE x(k, c " + type + " DEFAULT " + expression + "\n)"));
  const std::vector<Row> found = TRY(query(*db, "SELECT c FROM x"));
  return found.empty() ? Value() : found[0][0];
}

}  // namespace

Result<std::shared_ptr<const TableLayout>> TableLayout::of(const std::string& name, const std::string& sql) {
  const auto layout = std::make_shared<TableLayout>();
  layout->name_ = name;
  layout->sql_ = sql;
  const Status read = layout->read_definition();
  if (read.ok()) return std::shared_ptr<const TableLayout>(layout);
  return Error(ErrorCode::kUnsupported,
               "the definition of the table " + name + " cannot be read: " + read.error().message());
}

std::shared_ptr<const TableLayout> TableLayout::unreadable(const std::string& name, const std::string& sql, Error why) {
  const auto layout = std::make_shared<TableLayout>();
  layout->name_ = name;
  layout->sql_ = sql;
  layout->readable_ = std::move(why);
  return layout;
}

Status TableLayout::check_index(const std::string& name, const std::string& sql) const {
  TRY(database_with(name_, sql_, {Value::text(name), Value::text(sql)}));
  return {};
}

Status TableLayout::read_definition() {
  const std::unique_ptr<SqliteConnection> db = TRY(database_with(name_, sql_));
  const auto pragma = [&](const std::string& what) {
    return query(*db, "PRAGMA main." + what + "=" + sql_name(name_));
  };
  const std::vector<Row> listed = TRY(pragma("table_list"));
  if (listed.size() != 1 || listed[0][2].bytes != "table") return Error(ErrorCode::kCorrupt, "it defines no table");
  has_rowid_ = listed[0][4].number == 0;
  std::map<int64_t, size_t> by_id, by_key_place;
  for (const Row& info : TRY(pragma("table_xinfo"))) {
    std::erase(rowid_names_, lower_case(info[1].bytes));
    if (info[6].number == kVirtualColumn) continue;
    by_id[info[0].number] = columns_.size();
    if (info[5].number != 0) by_key_place[info[5].number] = columns_.size();
    if (has_rowid_) order_.push_back(columns_.size());
    columns_.push_back(
        {info[1].bytes, affinity_of(info[2].bytes, listed[0][5].number != 0), info[4].bytes, info[6].number != 0});
  }
  if (columns_.empty()) return Error(ErrorCode::kCorrupt, "it has no column");
  defaults_.resize(columns_.size());
  for (const auto& [place, column] : by_key_place) key_.push_back(column);
  const std::vector<Row> indexes = TRY(pragma("index_list"));
  key_is_rowid_ =
      key_.size() == 1 && std::ranges::none_of(indexes, [](const Row& one) { return one[3].bytes == "pk"; });
  for (const Row& info : TRY(pragma("foreign_key_list"))) {
    const size_t column = std::ranges::find(columns_, info[3].bytes, &Column::name) - columns_.begin();
    if (column < columns_.size())
      foreign_keys_.push_back({column, lower_case(info[2].bytes), lower_case(info[4].bytes)});
  }
  if (has_rowid_) return {};
  for (const Row& info : TRY(pragma("index_xinfo"))) order_.push_back(by_id[info[1].number]);
  return {};
}

Result<std::string> TableLayout::rowid_name() const {
  if (key_is_rowid_) return sql_name(columns_[key_[0]].name);
  if (!rowid_names_.empty()) return rowid_names_.front();
  return Error(ErrorCode::kUnsupported, "SQL cannot name the rowid of the table " + name_);
}

bool TableLayout::extends(const TableLayout& older) const {
  if (!readable_.ok() || !older.readable_.ok()) return false;
  const auto begins_with = [](const auto& all, const auto& part) {
    return all.size() >= part.size() && std::equal(part.begin(), part.end(), all.begin());
  };
  return has_rowid_ == older.has_rowid_ && key_is_rowid_ == older.key_is_rowid_ && key_ == older.key_ &&
         begins_with(columns_, older.columns_) && begins_with(order_, older.order_);
}

Result<Value> TableLayout::default_of(size_t column) const {
  const Column& of = columns_[column];
  if (of.default_sql.empty()) return Value();
  if (!defaults_[column]) {
    // The PRAGMA has taken an expression's parentheses off, and a bare word is text only without them.
    Result<Value> value = read_default(of.affinity, of.default_sql);
    if (!value.ok()) value = read_default(of.affinity, "(" + of.default_sql + "\n)");
    defaults_[column] = TRY(value);
  }
  return *defaults_[column];
}

Result<Row> TableLayout::row_of(int64_t rowid, Row record) const {
  Row row(columns_.size());
  for (size_t i = 0; i < order_.size(); ++i) {
    Value& value = row[order_[i]];
    value = i < record.size() ? std::move(record[i]) : TRY(default_of(order_[i]));
    // SQLite stores a whole number of a REAL column as an integer.
    if (value.type == Value::Type::kInteger && columns_[order_[i]].affinity == Column::Affinity::kReal)
      value = Value::real(static_cast<double>(value.number));
  }
  if (key_is_rowid_) row[key_[0]] = Value::integer(rowid);
  return row;
}

Row TableLayout::key_of(const Row& row) const {
  Row key(key_.size());
  for (size_t i = 0; i < key.size(); ++i) key[i] = row[key_[i]];
  return key;
}

}  // namespace litefs::rows

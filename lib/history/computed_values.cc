#include "history/computed_values.h"

#include <algorithm>
#include <functional>
#include <vector>

#include "base/error_cause.h"
#include "base/text.h"
#include "history/upkeep.h"
#include "rows/row_text.h"
#include "sql/immutable_vfs.h"

namespace litefs::rows {
namespace {

constexpr const char* kStatePath = "/state";
constexpr const char* kMemoryPath = ":memory:";

// SQLite's complaint, without the name of a database that the user does not know.
std::string cannot_check(const std::string& what, const Error& error, const std::string& path) {
  const std::string& why = error.message();
  return what + " cannot be checked: " + why.substr(why.starts_with(path + ": ") ? path.size() + 2 : 0);
}

// A record holds a whole number of a REAL column as an integer, which loses the sign of a zero.
bool is_stored_as(const Value& computed, const Value& stored) {
  const bool are_reals = computed.type == Value::Type::kReal && stored.type == Value::Type::kReal;
  return are_reals ? computed.as_real() == stored.as_real() : computed == stored;
}

std::string computes_differently(const std::string& what) {
  return "this SQLite computes " + what + " differently from the application's";
}

// SQLite reads whole pages, and the beginning of the first.
Result<size_t> read_from_pages(const Pages& state, uint64_t offset_bytes, MutableByteView out) {
  const uint64_t before = offset_bytes / state.page_size;
  if (before >= state.size_pages) return size_t{0};
  Bytes page(state.page_size);
  TRY(state.read(static_cast<Pgno>(before + 1), page));
  const ByteView rest = ByteView(page).subspan(offset_bytes % state.page_size);
  const size_t count = std::min(rest.size(), out.size());
  std::ranges::copy(rest.first(count), out.begin());
  return count;
}

Result<std::vector<std::string>> computed_indexes(SqliteConnection& db, const std::string& table) {
  // Of PRAGMA index_xinfo.
  constexpr int64_t kExpression = -2;
  const std::vector<Row> columns = TRY(query(db, "PRAGMA table_xinfo=" + sql_name(table)));
  const auto is_computed = [&](const Row& part) {
    const int64_t id = part[1].number;
    return id == kExpression || (id >= 0 && id < std::ssize(columns) && columns[id][6].number == kVirtualColumn);
  };
  std::vector<std::string> names;
  for (const Row& index : TRY(query(db, "PRAGMA index_list=" + sql_name(table)))) {
    const std::vector<Row> parts = TRY(query(db, "PRAGMA index_xinfo=" + sql_name(index[1].bytes)));
    const bool is_partial = index[4].number != 0;
    if (is_partial || std::ranges::any_of(parts, is_computed)) names.push_back(index[1].bytes);
  }
  return names;
}

// What follows WHERE in CREATE INDEX. Empty: the index is not partial.
std::string condition_of_index(const std::string& sql) {
  constexpr std::string_view kWhere = "where";
  const std::string text = lower_case(sql);
  for (size_t at = text.find(kWhere); at != std::string::npos; at = text.find(kWhere, at + 1)) {
    // That word may also be in a name, a text or a comment.
    const SqlWords words = sql_words(text.substr(0, at + kWhere.size()));
    if (words.size() > 1 && words.back() == kWhere && words[words.size() - 2] == ")")
      return sql.substr(at + kWhere.size());
  }
  return {};
}

Result<int64_t> count_entries(const Pages& state, Pgno root) {
  const TreeReader reader = TRY(TreeReader::open(state));
  int64_t count = 0;
  std::vector<Pgno> unread = {root};
  for (Pgno read = 0; !unread.empty(); ++read) {
    if (read == state.size_pages) return malformed_page(root, "is the root of a tree with a cycle");
    const auto page = TRY(reader.page(unread.back(), /*has_rowid=*/false));
    unread.pop_back();
    unread.append_range(page->children);
    count += std::ssize(page->cells);
  }
  return count;
}

// A recent integrity_check finds only the rows that a partial index lacks, and not those that it has in excess.
Result<bool> has_excess_entries(SqliteConnection& db, const Pages& state, const std::string& name) {
  const std::string definition = "SELECT * FROM sqlite_schema WHERE type = 'index' AND name = ?";
  const SchemaObject index = SchemaObject::of(TRY(query(db, definition, {Value::text(name)})).at(0));
  const std::string condition = condition_of_index(index.sql);
  if (condition.empty()) return false;
  // With WHERE, SQLite would answer from that index. The condition may end in a comment.
  const std::string count = "SELECT count(CASE WHEN " + condition + "\nTHEN 1 END) FROM " + sql_name(index.table);
  return TRY(count_entries(state, index.root)) > TRY(query(db, count)).at(0)[0].number;
}

Result<std::string> check_indexes_in(const ImmutableVfs& vfs, const Pages& state, const std::string& table) {
  const auto db = TRY(SqliteConnection::open(kStatePath, SqliteConnection::Mode::kReadOnly, vfs.name()));
  TRY(db->load_schema());
  const std::vector<std::string> names = TRY(computed_indexes(*db, table));
  if (names.empty()) return std::string();
  TRY(db->exec("PRAGMA cache_size=-64000"));
  TRY(db->exec("PRAGMA ignore_check_constraints=ON"));
  for (const std::string& complaint : TRY(db->rows("PRAGMA integrity_check=" + sql_name(table)))) {
    for (const std::string& name : names) {
      if ((complaint + " ").contains("index " + name + " ")) return computes_differently("its index " + name);
    }
  }
  for (const std::string& name : names) {
    if (TRY(has_excess_entries(*db, state, name))) return computes_differently("its index " + name);
  }
  return std::string();
}

}  // namespace

Result<std::string> compare_computed_indexes(const Pages& state, const std::string& table,
                                             const RestoreProgress& progress) {
  if (state.size_pages == 0) return std::string();
  Pages watched = state;
  watched.read = [&](Pgno pgno, MutableByteView page) -> Status {
    TRY(progress(0, 0));
    return state.read(pgno, page);
  };
  const ImmutableVfs vfs(uint64_t{state.size_pages} * state.page_size, std::bind_front(read_from_pages, watched));
  Result<std::string> found = check_indexes_in(vfs, watched, table);
  TRY(vfs.reads());
  if (!found.ok() && found.error().cause() == ErrorCause::kSqlError)
    return cannot_check("its indexes", found.error(), kStatePath);
  return found;
}

Result<std::string> StoredColumnCheck::compare(const TableLayout& table, const Row& row) {
  const std::vector<Column>& columns = table.columns();
  if (std::ranges::none_of(columns, &Column::is_generated)) return std::string();
  const Result<Row> computed = compute(table, row);
  if (!computed.ok()) {
    const Error& error = computed.error();
    if (error.cause() != ErrorCause::kSqlError && error.code() != ErrorCode::kExists) return error;
    return cannot_check("its generated columns", error, kMemoryPath);
  }
  for (size_t i = 0; i < columns.size(); ++i) {
    if (columns[i].is_generated && !is_stored_as(computed.value()[i], row[i]))
      return computes_differently("its column " + columns[i].name);
  }
  return std::string();
}

Status StoredColumnCheck::prepare(const TableLayout& table) {
  sql_.clear();
  // A connection that has statements does not close.
  clear_ = insert_ = select_ = {};
  db_ = TRY(SqliteConnection::open(kMemoryPath, SqliteConnection::Mode::kCreate));
  db_->ignore_triggers_and_foreign_keys();
  TRY(db_->exec("PRAGMA ignore_check_constraints=ON"));
  TRY(db_->exec("BEGIN"));
  TRY(db_->exec(table.sql()));
  std::string all, inputs, values;
  for (size_t i = 0; i < table.columns().size(); ++i) {
    const Column& column = table.columns()[i];
    append_item(all, ",", sql_name(column.name));
    if (column.is_generated) continue;
    append_item(inputs, ",", sql_name(column.name));
    append_item(values, ",", "?" + std::to_string(i + 1));
  }
  const std::string name = sql_name(table.name());
  clear_ = TRY(SqlStatement::prepare(*db_, "DELETE FROM " + name));
  insert_ =
      TRY(SqlStatement::prepare(*db_, "INSERT OR ABORT INTO " + name + "(" + inputs + ") VALUES(" + values + ")"));
  select_ = TRY(SqlStatement::prepare(*db_, "SELECT " + all + " FROM " + name));
  sql_ = table.sql();
  return {};
}

Result<Row> StoredColumnCheck::compute(const TableLayout& table, const Row& row) {
  if (sql_ != table.sql()) TRY(prepare(table));
  TRY(clear_.run());
  TRY(insert_.run(row));
  return TRY(select_.all()).at(0);
}

}  // namespace litefs::rows

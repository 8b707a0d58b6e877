// The functions of Connection, and those that open one. A part of litefs/node.hpp.
#ifndef LITEFS_DETAIL_CONNECTION_HPP
#define LITEFS_DETAIL_CONNECTION_HPP

#include <climits>
#include <litefs/detail/opened_node.hpp>

namespace litefs {
inline namespace v1 {
namespace detail {

using Statement = std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)>;

// Why the VFS has last refused something to this thread.
inline std::string last_refusal() {
  sqlite3* db = nullptr;
  sqlite3_stmt* ask = nullptr;
  const bool has_row = sqlite3_open(":memory:", &db) == SQLITE_OK && sqlite3_litefs_functions(db) == SQLITE_OK &&
                       sqlite3_prepare_v2(db, "SELECT ': ' || litefs_message()", -1, &ask, nullptr) == SQLITE_OK &&
                       sqlite3_step(ask) == SQLITE_ROW;
  const std::unique_ptr<sqlite3, int (*)(sqlite3*)> closed(db, sqlite3_close);
  const Statement finalized(ask, sqlite3_finalize);
  const unsigned char* const text = has_row ? sqlite3_column_text(ask, 0) : nullptr;
  return text == nullptr ? "" : reinterpret_cast<const char*>(text);
}

inline Errc errc_of_sqlite(int code) {
  switch (static_cast<unsigned char>(code)) {
    case SQLITE_READONLY: return Errc::read_only;
    case SQLITE_BUSY:
    case SQLITE_LOCKED: return Errc::busy;
    case SQLITE_FULL: return Errc::no_space;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB: return Errc::corrupt;
    case SQLITE_IOERR:
    case SQLITE_PROTOCOL: return Errc::io;
    case SQLITE_CANTOPEN: return Errc::not_found;
    case SQLITE_INTERRUPT: return Errc::cancelled;
    case SQLITE_NOMEM: return Errc::no_memory;
    default: return Errc::invalid;
  }
}

inline Error sqlite_error(sqlite3* db, bool is_of_open = false) {
  const int code = sqlite3_extended_errcode(db);
  const Errc kind = errc_of_sqlite(code);
  const std::string message = sqlite3_errmsg(db);
  const bool may_be_refusal = is_of_open || kind == Errc::read_only || kind == Errc::not_found || kind == Errc::io;
  return {kind, may_be_refusal ? message + last_refusal() : message, code};
}

inline int bind_value(sqlite3_stmt* statement, int index, const Value& value) {
  if (const auto* integer = std::get_if<std::int64_t>(&value)) return sqlite3_bind_int64(statement, index, *integer);
  if (const auto* real = std::get_if<double>(&value)) return sqlite3_bind_double(statement, index, *real);
  if (const auto* text = std::get_if<std::string>(&value))
    return sqlite3_bind_text64(statement, index, text->data(), text->size(), nullptr, SQLITE_UTF8);
  if (const auto* blob = std::get_if<Blob>(&value)) {
    // SQLite takes a null pointer for NULL.
    return blob->empty() ? sqlite3_bind_zeroblob(statement, index, 0)
                         : sqlite3_bind_blob64(statement, index, blob->data(), blob->size(), nullptr);
  }
  if (std::holds_alternative<Omitted>(value)) throw Error(Errc::invalid, "an omitted value cannot be a parameter");
  return sqlite3_bind_null(statement, index);
}

inline Value value_of(const litefs_cell& cell) {
  const auto* const bytes = reinterpret_cast<const std::byte*>(cell.bytes);
  switch (cell.type) {
    case SQLITE_INTEGER: return std::int64_t{cell.integer};
    case SQLITE_FLOAT: return cell.real;
    case SQLITE_TEXT: return std::string(cell.bytes, cell.bytes + cell.size_bytes);
    case SQLITE_BLOB: return Blob(bytes, bytes + cell.size_bytes);
    case LITEFS_CELL_OMITTED: return Omitted{cell.size_bytes};
    default: return nullptr;
  }
}

inline Value column_value(sqlite3_stmt* statement, int column) {
  litefs_cell cell{sqlite3_column_type(statement, column), 0, 0, nullptr, 0};
  if (cell.type == SQLITE_INTEGER) cell.integer = sqlite3_column_int64(statement, column);
  if (cell.type == SQLITE_FLOAT) cell.real = sqlite3_column_double(statement, column);
  if (cell.type == SQLITE_TEXT) cell.bytes = reinterpret_cast<const char*>(sqlite3_column_text(statement, column));
  if (cell.type == SQLITE_BLOB) cell.bytes = static_cast<const char*>(sqlite3_column_blob(statement, column));
  if (cell.bytes != nullptr) cell.size_bytes = static_cast<litefs_uint64>(sqlite3_column_bytes(statement, column));
  return value_of(cell);
}

inline std::vector<Row> rows_of(sqlite3_stmt* statement) {
  const auto columns = std::make_shared<std::vector<std::string>>();
  std::vector<Row> rows;
  for (int code = 0; (code = sqlite3_step(statement)) != SQLITE_DONE;) {
    if (code != SQLITE_ROW) throw sqlite_error(sqlite3_db_handle(statement));
    Row& row = rows.emplace_back(Row{columns});
    for (int i = 0; i < sqlite3_column_count(statement); ++i) {
      if (rows.size() == 1) columns->emplace_back(sqlite3_column_name(statement, i));
      row.values.push_back(column_value(statement, i));
    }
  }
  return rows;
}

inline bool has_no_statement(std::string_view sql) {
  for (;;) {
    sql.remove_prefix(std::min(sql.find_first_not_of("; \t\r\n\f"), sql.size()));
    if (!sql.starts_with("--") && !sql.starts_with("/*")) return sql.empty();
    const std::string_view comment_end = sql.starts_with("--") ? "\n" : "*/";
    const std::size_t at = sql.find(comment_end, 2);
    if (at == std::string_view::npos) return true;
    sql.remove_prefix(at + comment_end.size());
  }
}

inline std::vector<Row> execute_all(sqlite3* db, std::string_view sql, const std::vector<Value>& parameters) {
  if (sql.size() > INT_MAX || sql.find('\0') != std::string_view::npos)
    throw Error(Errc::invalid, "the SQL is too long, or has a zero byte");
  std::vector<Row> rows;
  for (auto next = parameters.begin(); !has_no_statement(sql);) {
    sqlite3_stmt* prepared = nullptr;
    const char* rest = nullptr;
    if (sqlite3_prepare_v2(db, sql.data(), static_cast<int>(sql.size()), &prepared, &rest) != SQLITE_OK)
      throw sqlite_error(db);
    const Statement statement(prepared, sqlite3_finalize);
    sql.remove_prefix(static_cast<std::size_t>(rest - sql.data()));
    if (!statement) continue;
    for (int i = 1; i <= sqlite3_bind_parameter_count(prepared); ++i) {
      if (next == parameters.end()) throw Error(Errc::invalid, "the SQL has more parameters than were given");
      if (bind_value(prepared, i, *next++) != SQLITE_OK) throw sqlite_error(db);
    }
    if (has_no_statement(sql) && next != parameters.end())
      throw Error(Errc::invalid, "the SQL has fewer parameters than were given");
    rows = rows_of(prepared);
  }
  return rows;
}

inline std::string percent_encoded(std::string_view text) {
  std::string encoded;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    encoded += {'%', "0123456789abcdef"[byte / 16], "0123456789abcdef"[byte % 16]};
  }
  return encoded;
}

}  // namespace detail

inline std::vector<Row> Connection::execute(std::string_view sql, const std::vector<Value>& parameters) const {
  if (!db_) throw Error(Errc::invalid, "the connection has been moved from");
  const bool had_transaction = sqlite3_get_autocommit(get()) == 0;
  try {
    return detail::execute_all(get(), sql, parameters);
  } catch (...) {
    if (!had_transaction && sqlite3_get_autocommit(get()) == 0)
      sqlite3_exec(get(), "ROLLBACK", nullptr, nullptr, nullptr);
    throw;
  }
}

inline Connection Database::open(const std::string& query, int flags, const Wait& wait) const {
  constexpr int kBusyTimeoutMs = 5000;
  const detail::Call call(*node_, wait);
  const std::string uri = "file:" + detail::percent_encoded(name_) + query;
  node_->enter(true);
  sqlite3* db = nullptr;
  const int code = sqlite3_open_v2(uri.c_str(), &db, flags | SQLITE_OPEN_URI, node_->vfs().c_str());
  Connection connection;
  connection.db_.reset(db, [node = node_](sqlite3* opened) mutable {
    if (node->is_forked()) return;
    sqlite3_close_v2(opened);
    std::exchange(node, nullptr)->leave(true);
  });
  if (code != SQLITE_OK && call.is_cancelled()) throw Error(Errc::cancelled, "the open was cancelled", code);
  if (code != SQLITE_OK || sqlite3_litefs_functions(db) != SQLITE_OK) throw detail::sqlite_error(db, true);
  sqlite3_busy_timeout(db, kBusyTimeoutMs);
  return connection;
}

inline Connection Database::connect(std::stop_token stop) const {
  return open("", SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, std::move(stop));
}

inline Connection Database::connect_at(const Moment& moment, std::stop_token stop) const {
  std::string at = "now";
  if (const auto* position = std::get_if<Position>(&moment)) at = "txid:" + to_string(*position);
  if (const auto* time = std::get_if<Time>(&moment))
    at = std::to_string(std::chrono::floor<std::chrono::milliseconds>(time->time_since_epoch()).count());
  return open("?at=" + detail::percent_encoded(at), SQLITE_OPEN_READONLY, std::move(stop));
}

}  // namespace v1
}  // namespace litefs

#endif  // LITEFS_DETAIL_CONNECTION_HPP

#include "sql/sqlite_connection.h"

#include <algorithm>
#include <string_view>

#include "base/error_cause.h"
#include "sql/sqlite_api.h"

namespace litefs {
namespace {

constexpr int kBackupPages = 256;

ErrorCode code_of(int sqlite_code) {
  switch (sqlite_code & 0xff) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED: return ErrorCode::kBusy;
    case SQLITE_NOTADB: return ErrorCode::kInvalid;
    case SQLITE_CORRUPT: return ErrorCode::kCorrupt;
    case SQLITE_FULL: return ErrorCode::kNoSpace;
    case SQLITE_INTERRUPT: return ErrorCode::kCancelled;
    case SQLITE_READONLY:
    case SQLITE_PERM:
    case SQLITE_CANTOPEN: return ErrorCode::kReadOnly;
    default: return ErrorCode::kIo;
  }
}

int flags_of(SqliteConnection::Mode mode) {
  switch (mode) {
    case SqliteConnection::Mode::kReadOnly: return SQLITE_OPEN_READONLY;
    case SqliteConnection::Mode::kReadWrite: return SQLITE_OPEN_READWRITE;
    case SqliteConnection::Mode::kCreate: return SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
  }
  return 0;
}

// SQLite complains "malformed database schema (NAME) - REASON". It gives no reason if a row of the schema contradicts
// itself. Neither that nor the faults below depend on its version.
bool may_be_newer_syntax(std::string_view complaint) {
  constexpr std::string_view kFaults[] = {"invalid rootpage", "orphan index", "already exists", "incomplete input"};
  return complaint.find(") - ") != std::string_view::npos &&
         std::ranges::none_of(kFaults, [&](std::string_view fault) { return complaint.ends_with(fault); });
}

}  // namespace

Result<std::unique_ptr<SqliteConnection>> SqliteConnection::open(const std::string& path, Mode mode, const char* vfs) {
  std::unique_ptr<SqliteConnection> connection(new SqliteConnection(path));
  // Said explicitly: a build of SQLite may take "file:" at the start of a name for a URI.
  std::string name = path.rfind("file:", 0) == 0 ? "./" + path : path;
  // These two hold whatever an application has made the default.
  const int flags = flags_of(mode) | SQLITE_OPEN_PRIVATECACHE | SQLITE_OPEN_FULLMUTEX;
  int code = sqlite3_open_v2(name.c_str(), &connection->db_, flags, vfs);
  if (code != SQLITE_OK) return connection->error(code);
  sqlite3_extended_result_codes(connection->db_, 1);
  return connection;
}

// Only a connection tells how SQLite is configured.
Result<bool> sqlite_takes_threads() {
  if (sqlite3_threadsafe() == 0) return false;
  const std::unique_ptr<SqliteConnection> trial =
      TRY(SqliteConnection::open(":memory:", SqliteConnection::Mode::kReadOnly));
  return sqlite3_db_mutex(trial->handle()) != nullptr;
}

SqliteConnection::~SqliteConnection() { sqlite3_close(db_); }

void SqliteConnection::ignore_triggers_and_foreign_keys() {
  for (const int option : {SQLITE_DBCONFIG_ENABLE_TRIGGER, SQLITE_DBCONFIG_ENABLE_FKEY})
    sqlite3_db_config(db_, option, 0, nullptr);
}

Error SqliteConnection::error(int code) const {
  std::string text = db_ ? sqlite3_errmsg(db_) : sqlite3_errstr(code);
  return Error(code_of(code), path_ + ": " + text + " (" + std::to_string(code) + ")",
               (code & 0xff) == SQLITE_ERROR ? ErrorCause::kSqlError : ErrorCause::kNone);
}

Result<std::vector<std::string>> SqliteConnection::rows(const std::string& sql) {
  sqlite3_stmt* raw = nullptr;
  int code = sqlite3_prepare_v2(db_, sql.c_str(), -1, &raw, nullptr);
  if (code != SQLITE_OK) return error(code);
  std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)> statement(raw, sqlite3_finalize);
  std::vector<std::string> found;
  while ((code = sqlite3_step(raw)) == SQLITE_ROW) {
    const unsigned char* text = sqlite3_column_text(raw, 0);
    found.emplace_back(text ? reinterpret_cast<const char*>(text) : "");
  }
  if (code != SQLITE_DONE) return error(code);
  return found;
}

Status SqliteConnection::exec(const std::string& sql) {
  TRY(rows(sql));
  return {};
}

Result<std::string> SqliteConnection::value(const std::string& sql) {
  std::vector<std::string> found = TRY(rows(sql));
  if (found.size() == 1) return found[0];
  return Error(ErrorCode::kIo, path_ + ": '" + sql + "' has " + std::to_string(found.size()) + " rows");
}

Result<std::string> SqliteConnection::load_schema() {
  constexpr const char* kReadAll = "SELECT sum(length(sql)) FROM sqlite_schema";
  // Before writable_schema, with which SQLite would also overlook that the file is cut short.
  TRY(exec("PRAGMA schema_version"));
  const Status parsed = exec(kReadAll);
  if (parsed.ok()) return std::string();
  std::string complaint = sqlite3_errmsg(db_);
  if (parsed.error().code() != ErrorCode::kCorrupt || !may_be_newer_syntax(complaint)) return parsed.error();
  constexpr std::string_view kBlame = "malformed database schema ";  // which it need not be
  if (complaint.starts_with(kBlame)) complaint.erase(0, kBlame.size());
  TRY(exec("PRAGMA writable_schema=ON"));
  TRY(exec(kReadAll));
  return std::string("SQLite ") + sqlite3_libversion() + " cannot parse the schema " + complaint;
}

Status SqliteConnection::copy_to(const std::string& path, const std::function<Status(uint64_t pages)>& go_on) {
  std::unique_ptr<SqliteConnection> copy = TRY(open(path, Mode::kCreate));
  sqlite3_backup* backup = sqlite3_backup_init(copy->db_, "main", db_, "main");
  if (!backup) return copy->error(sqlite3_errcode(copy->db_));
  int code = SQLITE_OK;
  Status interrupted;
  for (uint64_t pages = kBackupPages; code == SQLITE_OK && interrupted.ok(); pages += kBackupPages) {
    code = sqlite3_backup_step(backup, kBackupPages);
    interrupted = go_on(pages);
  }
  sqlite3_backup_finish(backup);
  TRY(interrupted);
  if (code == SQLITE_DONE) return {};
  return Error(code_of(code), "copy " + path_ + " to " + path + ": " + sqlite3_errstr(code));
}

}  // namespace litefs

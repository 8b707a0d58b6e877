#include "import/source_database.h"

#include <sys/stat.h>

#include <algorithm>
#include <future>

#include "base/error_cause.h"
#include "env/quiet_signals.h"
#include "rows/sql_statement.h"
#include "sql/sqlite_api.h"

namespace litefs {
namespace {

// A check may compute values of this size, beyond a multiple of the file's: text that is quoted for JSON grows sixfold.
constexpr uint64_t kCheckValueBytes = 1 << 20;
constexpr uint64_t kCheckValueGrowthMax = 8;
// Likewise for its heap, which holds a few values at once.
constexpr uint64_t kCheckHeapBytes = 256 << 20;
constexpr uint64_t kCheckHeapValuesMax = 4;
constexpr uint64_t kSqliteValueBytesMax = 1'000'000'000;

bool is_about_content(const Error& error) {
  return error.code() == ErrorCode::kCorrupt || error.cause() == ErrorCause::kSqlError;
}

using Findings = Result<std::vector<std::string>>;

// Whether a check needs a collation, function or tokenizer that only the application has.
bool needs_application(const Findings& found) { return !found.ok() && found.error().cause() == ErrorCause::kSqlError; }

// PRAGMA quick_check opens each index, but does not judge the order of its keys.
void add_placeholder_collation(void*, sqlite3* db, int encoding, const char* name) {
  sqlite3_create_collation(db, name, encoding, nullptr, [](void*, int, const void*, int, const void*) { return 0; });
}

}  // namespace

Result<DatabaseHeader> read_source_header(FileSystem& files, const std::string& file) {
  std::unique_ptr<File> database = TRY(files.open(file, OpenMode::kReadOnly));
  uint8_t first[kDatabaseHeaderBytes];
  size_t n = TRY(database->read_at(0, first));
  if (n == 0) return bad_import(ErrorCode::kInvalid, file + " is empty");
  Result<DatabaseHeader> header = DatabaseHeader::parse(ByteView(first, n));
  if (!header.ok()) return bad_import(ErrorCode::kInvalid, file + " is not a SQLite database, or it is encrypted");
  return header;
}

Result<std::unique_ptr<SourceDatabase>> SourceDatabase::open(FileSystem& files, const std::string& path,
                                                             SqliteConnection::Mode mode,
                                                             const std::string& shown_name) {
  std::unique_ptr<SqliteConnection> connection = TRY(SqliteConnection::open(path, mode));
  std::unique_ptr<SourceDatabase> source(new SourceDatabase(std::move(connection), shown_name));
  TRY(source->begin(files));
  return source;
}

Status SourceDatabase::begin(FileSystem& files) {
  // A transaction that is read from: only then it stands on one state.
  Status begun = connection_->exec("BEGIN");
  const Result<std::string> read = connection_->load_schema();
  if (!read.ok()) begun = read.error();
  if (!begun.ok()) {
    if (begun.error().code() == ErrorCode::kInvalid) {
      return bad_import(ErrorCode::kInvalid, shown_name_ + " is not a SQLite database, or it is encrypted");
    }
    if (begun.error().code() == ErrorCode::kCorrupt) {
      return bad_import(ErrorCode::kCorrupt, shown_name_ + " is damaged: " + begun.error().message());
    }
    return is_about_content(begun.error()) ? bad_import(begun.error().code(), begun.error().message()) : begun;
  }
  schema_complaint_ = read.value();
  page_size_ = static_cast<uint32_t>(std::stoul(TRY(connection_->value("PRAGMA page_size"))));
  size_pages_ = std::stoull(TRY(connection_->value("PRAGMA page_count")));
  is_wal_ = TRY(connection_->value("PRAGMA journal_mode")) == "wal";
  // Of a file without a page SQLite says that it is an empty database.
  if (size_pages_ == 0) return bad_import(ErrorCode::kInvalid, shown_name_ + " is empty");
  // SQLite reads the missing end of a page as zeros, which no check of its own finds.
  const Result<FileInfo> file = files.info(connection_->path()), wal = files.info(connection_->path() + "-wal");
  if (!file.ok() || !S_ISREG(file.value().mode) || (wal.ok() && wal.value().size_bytes > 0)) return {};
  if (file.value().size_bytes % page_size_ != 0 && file.value().size_bytes < size_bytes()) {
    return bad_import(ErrorCode::kCorrupt, shown_name_ + " is damaged: it ends in the middle of a page");
  }
  return {};
}

Result<std::string> SourceDatabase::check(bool excuses_keys) {
  std::string obstacle = schema_complaint_;
  if (obstacle.empty()) {
    const Findings found = connection_->rows("PRAGMA integrity_check");
    if (needs_application(found)) {
      obstacle = sqlite3_errmsg(connection_->handle());
    } else if (excuses_keys && found.ok() && are_about_computed_keys(found.value())) {
      obstacle = found.value().front() + ", whose keys the application may compute or compare in another way";
    } else {
      TRY(judge(found));
      return std::string();
    }
  }
  TRY(check_trees());
  return shown_name_ + " is checked only in part (" + obstacle + "); the application can run PRAGMA integrity_check";
}

// A newer SQLite's functions may give other results, and an application may replace lower() or NOCASE.
bool SourceDatabase::are_about_computed_keys(const std::vector<std::string>& findings) {
  const Findings endings = connection_->rows(
      "SELECT ' index ' || s.name FROM sqlite_schema s WHERE type = 'index' AND EXISTS "
      "(SELECT 1 FROM pragma_index_xinfo(s.name) WHERE cid = -2 OR upper(coll) != 'BINARY')");
  const auto is_about_them = [&](const std::string& one) {
    const auto is_its = [&](const std::string& ending) { return one.ends_with(ending); };
    return one.starts_with("row ") && std::ranges::any_of(endings.value(), is_its);
  };
  return endings.ok() && !findings.empty() && std::ranges::all_of(findings, is_about_them);
}

Status SourceDatabase::check_trees() {
  sqlite3_collation_needed(connection_->handle(), nullptr, add_placeholder_collation);
  TRY(connection_->exec("PRAGMA ignore_check_constraints=ON"));
  const auto quick_check = [this](const std::string& argument) {
    Findings found = connection_->rows("PRAGMA quick_check" + argument);
    // SQLite heads its findings about b-trees so. Those about values depend on definitions that it may have misread.
    if (found.ok()) std::erase_if(found.value(), [](const std::string& one) { return !one.starts_with("***"); });
    return found;
  };
  // A check of the whole file would take the pages of an unparsed table for leaked ones.
  if (schema_complaint_.empty()) {
    if (const Findings found = quick_check(""); !needs_application(found)) return judge(found);
  }
  // The PRAGMA takes a name that begins like a number for a limit.
  const std::vector<std::string> tables = TRY(connection_->rows(
      "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage != 0 AND name NOT GLOB '[0-9+-]*'"));
  for (const std::string& table : tables) {
    if (const Findings found = quick_check("=" + rows::sql_name(table)); !needs_application(found)) TRY(judge(found));
  }
  return {};
}

Status SourceDatabase::judge(const Findings& findings) const {
  if (!findings.ok()) {
    const Error& why = findings.error();
    if (const int code = sqlite3_errcode(connection_->handle()); code == SQLITE_TOOBIG || code == SQLITE_NOMEM) {
      return bad_import(ErrorCode::kInvalid, shown_name_ + " cannot be checked: one of its indexes, constraints or " +
                                                 "generated columns needs more memory than a check may take");
    }
    if (why.code() != ErrorCode::kCorrupt) return why.with_context(shown_name_ + " cannot be checked");
    return bad_import(why.code(), shown_name_ + " is damaged: " + why.message());
  }
  const std::vector<std::string>& found = findings.value();
  if (found.empty() || found == std::vector<std::string>{"ok"}) return {};
  std::string first = found[0];
  std::replace(first.begin(), first.end(), '\n', ' ');
  return bad_import(ErrorCode::kCorrupt,
                    shown_name_ + " is damaged: " + first + (found.size() > 1 ? ", and more" : ""));
}

int64_t SourceDatabase::check_heap_bytes_max() const {
  return static_cast<int64_t>(kCheckHeapBytes + kCheckHeapValuesMax * std::min(size_bytes(), kSqliteValueBytesMax));
}

// The check of a large file takes minutes, and SQLite may have no progress handler. So another thread runs it.
Result<std::string> SourceDatabase::check_while(const std::function<Status()>& go_on, bool excuses_keys) {
  constexpr std::chrono::milliseconds kLookEvery{50};
  const uint64_t value_bytes_max = kCheckValueBytes + kCheckValueGrowthMax * size_bytes();
  sqlite3_limit(connection_->handle(), SQLITE_LIMIT_LENGTH,
                static_cast<int>(std::min(value_bytes_max, kSqliteValueBytesMax)));
  Status asked;
  std::future<Result<std::string>> checked = [&] {
    const QuietSignals quiet;
    return std::async(std::launch::async, [this, excuses_keys] { return check(excuses_keys); });
  }();
  while (checked.wait_for(kLookEvery) == std::future_status::timeout) {
    if (asked.ok()) asked = go_on();
    if (!asked.ok()) sqlite3_interrupt(connection_->handle());
  }
  TRY(asked.ok() ? go_on() : asked);
  return checked.get();
}

}  // namespace litefs

// One SQLite connection of a command or of an import, with errors as values. The node has none to a database:
// its own locks and files live below SQLite (docs/internals/fuse.md section 7).
//
// Codes: SQLITE_BUSY and SQLITE_LOCKED are kBusy, NOTADB kInvalid, CORRUPT kCorrupt, FULL kNoSpace,
// READONLY and its kind kReadOnly, everything else kIo; the message is SQLite's. Thread rule: one
// thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"

struct sqlite3;

namespace litefs {

class SqliteConnection {
 public:
  enum class Mode { kReadOnly, kReadWrite, kCreate };
  // The default VFS of an application may be "litefs", so each connection names its own.
  static Result<std::unique_ptr<SqliteConnection>> open(const std::string& path, Mode mode, const char* vfs = "unix");
  ~SqliteConnection();
  SqliteConnection(const SqliteConnection&) = delete;
  SqliteConnection& operator=(const SqliteConnection&) = delete;

  // The first column of every row, as text; NULL is empty.
  Result<std::vector<std::string>> rows(const std::string& sql);
  Status exec(const std::string& sql);
  // Of a statement with one row, as PRAGMA page_size.
  Result<std::string> value(const std::string& sql);
  // Reads the schema. SQLite refuses all queries if it cannot parse one definition, as when the
  // application's SQLite is newer. The connection then goes on without such definitions, or with parts of them, and
  // the answer is SQLite's complaint. Empty: it has parsed all. kCorrupt: the schema's own pages are damaged.
  Result<std::string> load_schema();
  // Copies the committed state to the database `path`, page by page. `go_on` is told now and then how many pages are
  // done, and its error ends the copy.
  Status copy_to(const std::string& path, const std::function<Status(uint64_t pages)>& go_on);

  // From here on statements fire no triggers, and foreign keys are neither checked nor acted on.
  void ignore_triggers_and_foreign_keys();

  // What SQLite says about its last call, which answered `code`.
  Error error(int code) const;
  const std::string& path() const { return path_; }
  sqlite3* handle() const { return db_; }

 private:
  explicit SqliteConnection(const std::string& path) : path_(path) {}

  const std::string path_;
  sqlite3* db_ = nullptr;
};

// False if SQLite is built without mutexes, or is configured so.
Result<bool> sqlite_takes_threads();

}  // namespace litefs

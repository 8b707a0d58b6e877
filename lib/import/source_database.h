// The database that an import reads: a connection with an open read transaction, and the checks that every import
// makes of it. Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "env/file.h"
#include "sql/sqlite_connection.h"
#include "sqlite/header.h"

namespace litefs {

// kInvalid: the file is empty, or no SQLite database. It closes the file, so no connection may have that open yet.
Result<DatabaseHeader> read_source_header(FileSystem& files, const std::string& file);

class SourceDatabase {
 public:
  // Messages call it `shown_name`. kInvalid: it is empty, encrypted or no SQLite database; kCorrupt: it is damaged.
  static Result<std::unique_ptr<SourceDatabase>> open(FileSystem& files, const std::string& path,
                                                      SqliteConnection::Mode mode, const std::string& shown_name);

  // Runs PRAGMA integrity_check. kCorrupt, with what it found. If that needs the application's SQLite, collations or
  // functions, it checks the b-trees that this SQLite can find, and answers a warning. Empty: all is checked.
  // `excuses_keys`: the same holds for wrong keys in indexes with an expression or a collation.
  Result<std::string> check(bool excuses_keys = false);
  // The same, until `go_on` fails. That is asked several times a second, and the check then ends with its present row.
  // The file's indexes and constraints may have any expression. So it is kInvalid if one of them computes a value that
  // is far larger than the file, or if SQLite runs out of memory.
  Result<std::string> check_while(const std::function<Status()>& go_on, bool excuses_keys = false);

  // What a process that can limit its SQLite's heap allows for a check.
  int64_t check_heap_bytes_max() const;
  SqliteConnection& connection() { return *connection_; }
  uint32_t page_size() const { return page_size_; }
  uint64_t size_bytes() const { return size_pages_ * page_size_; }
  bool is_wal() const { return is_wal_; }
  const std::string& shown_name() const { return shown_name_; }

 private:
  SourceDatabase(std::unique_ptr<SqliteConnection> connection, std::string shown_name)
      : connection_(std::move(connection)), shown_name_(std::move(shown_name)) {}
  Status begin(FileSystem& files);
  bool are_about_computed_keys(const std::vector<std::string>& findings);
  Status check_trees();
  Status judge(const Result<std::vector<std::string>>& findings) const;

  const std::unique_ptr<SqliteConnection> connection_;
  const std::string shown_name_;
  std::string schema_complaint_;  // of SqliteConnection::load_schema()
  uint32_t page_size_ = 0;
  uint64_t size_pages_ = 0;
  bool is_wal_ = false;
};

}  // namespace litefs

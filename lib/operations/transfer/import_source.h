// The file that is to be imported, as a SQLite connection with an open read transaction on its
// committed state.
//
// A file that has nothing pending beside it, or a WAL that an application has open, is read where
// it is. What is a pipe, and what needs a recovery (a journal beside it, a WAL without its index),
// is first copied, with its -wal and -journal and under SQLite's SHARED lock, into a directory of
// our own, and SQLite recovers the copy: the file itself is never changed. So is a database in LiteFS's
// data directory (db/state/litefs_layout.h), which is named by its directory or by the file in it. Thread
// rule: one thread.
#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "db/state/litefs_layout.h"
#include "env/file.h"
#include "import/source_database.h"
#include "operations/context.h"

namespace litefs {

class ImportSource {
 public:
  // `file` "-" is standard input. `staging_dir` is made; another import that uses it is kBusy, and
  // what a killed one left there is removed. kInvalid: no SQLite database, or an encrypted one;
  // kBusy: somebody writes it and does not let go within `wait`.
  static Result<std::unique_ptr<ImportSource>> open(FileSystem& files, const std::string& file,
                                                    const std::string& staging_dir, std::chrono::milliseconds wait,
                                                    OperationContext& context);
  ~ImportSource();
  ImportSource(const ImportSource&) = delete;
  ImportSource& operator=(const ImportSource&) = delete;

  // SourceDatabase::check(), which shows its progress and its warning, and can be interrupted.
  Status check();

  // Until release().
  SourceDatabase& database() { return *database_; }
  // Ends the reading, and answers the path of a file that is the database by itself. Empty: it was not staged.
  std::string release();

 private:
  ImportSource(FileSystem& files, OperationContext& context) : files_(files), context_(context) {}
  Status take_staging(const std::string& directory);
  Status clear_staging();
  Status stage_stream(int fd);
  Status stage_file(const std::string& file, std::chrono::milliseconds wait);
  Status stage_litefs(const LitefsFiles& from, std::chrono::milliseconds wait);
  // What becomes the staged file, its -wal and its -journal.
  struct Files {
    std::string database, wal, journal;
  };
  Status copy_under_lock(const Files& from, std::chrono::milliseconds wait);
  Status wait_for_lock(File& database, const Files& from, std::chrono::milliseconds wait);
  static Error locked(const Files& from);
  Result<bool> needs_copy(const std::string& file);
  Status begin(const std::string& path, SqliteConnection::Mode mode);
  std::string staged() const { return staging_dir_ + "/copy"; }

  FileSystem& files_;
  OperationContext& context_;
  std::string shown_name_;
  std::string staging_dir_;
  std::unique_ptr<File> staging_lock_;
  bool is_staged_ = false;
  std::unique_ptr<SourceDatabase> database_;
};

}  // namespace litefs

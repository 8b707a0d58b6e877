// Makes a checked database (source_database.h) the content of the primary's database NAME, as one transaction.
//
// The pages are written as an ordinary SQLite application does, by SQLite's backup interface: so locks, atomicity,
// disk-full and crashes of the writer or the node are SQLite's own, and the node captures the commit like any other.
// What that means for others:
//
//   NAME in WAL, same page size    readers keep their snapshot and then see the new content; a writer is waited for
//   NAME in WAL, other page size   only while no other process has NAME open
//   NAME in a rollback mode        readers and writers are waited for (SQLite's EXCLUSIVE lock); connections stay open
//   no NAME                        it is made, in the file's journal mode
//   NAME cannot be opened          it is deleted, which needs it closed, and made anew in WAL mode: two transactions
//
// The state that is replaced is kept first, under the write lock (db/kept/replaced_state.h). If that fails, so does the
// import.
//
// Who is in the way longer than `wait` is named in the error. The schema's version is raised, so
// that connections forget the schema they know. On every error NAME is as it was, unless it was deleted; one that did
// not exist may be left as an empty file, which SQLite takes for an empty database and no replica sees; one that had to
// leave WAL for another page size is in DELETE mode where the writer was killed. Thread rule: one thread, which may
// wait.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "db/kept/replaced_state.h"
#include "env/file.h"
#include "import/source_database.h"

namespace litefs {

inline constexpr std::chrono::milliseconds kImportWaitDefault{30'000};

// The way by which an import reaches its database: the mount, the VFS or the plain file.
class ImportDestination {
 public:
  virtual ~ImportDestination() = default;

  // The database's file, as applications have it open.
  virtual std::string path() const = 0;
  // Makes the database if it is missing.
  virtual Result<std::unique_ptr<SqliteConnection>> connect() = 0;
  // Whether a connection can take the database out of WAL mode, as another page size needs.
  virtual bool can_leave_wal() const { return true; }
  // TXID/CHECKSUM, when the node has captured what is committed.
  virtual Result<std::string> position() = 0;
};

struct ImportOptions {
  std::string name;
  std::chrono::milliseconds wait = kImportWaitDefault;  // for each lock
  // Waits this long. kCancelled: the import is to end.
  std::function<Status(std::chrono::milliseconds)> pause{};
  // Whether the node still takes the import. It is asked again and again while a lock is waited for.
  std::function<Status()> ask_node{};
  std::function<void(uint64_t copied_bytes)> progress = [](uint64_t) {};
  // Of the state that is replaced. Nothing: the caller has another way back, so it is not kept.
  std::optional<ReplacedState::Stay> stay = ReplacedState::Stay::kForADay;
  // Is called under the database's write lock, before any page changes. Its error ends the import.
  std::function<Status()> before_change = [] { return Status(); };
  // Is told what has failed after the commit.
  std::function<void(const std::string&)> warn{};
};

// Checks that the directories of `name` exist below `top`, and that it is no directory itself. `where` says in a
// message what `top` is, as "on the mount".
Status check_import_name(FileSystem& files, const std::string& top, const std::string& name, const std::string& where);

// How an import gets at its database.
struct ImportTarget {
  FileSystem& files;
  std::string data_dir;
  std::function<Result<std::unique_ptr<ImportDestination>>()> reach;  // asks the node first
  std::function<Status()> remove;                                     // as `litefs delete`
};

// Whether this refusal of the node's leaves import_into() a way.
bool import_replaces(const Error& refusal);

// Answers the database's new position.
Result<std::string> import_into(const ImportTarget& target, SourceDatabase& source, const ImportOptions& options);

}  // namespace litefs

// Keeps the state of a database that an import or `litefs kept restore` is about to replace.
//
// DATA/replaced has the same files as DATA/deleted (db/kept/deleted_states.h), but the node removes none of them, and
// no limit of size applies. The files are copied as they are, so a damaged database can be kept too.
//
//   1. The database and its -wal or -journal are copied to names that depend only on the database. After a crash the
//      next attempt overwrites them.
//   2. The manifest is written.
//   3. The copies get their names, the database last. A state without its database is not listed.
//
// Thread rule: one thread at a time.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "env/clock.h"
#include "env/file.h"

namespace litefs {

// Fails with kNoSpace unless `size_bytes` more in `file` leave room for the commits of a node on the same disk.
Status check_room_for_copy(File& file, uint64_t size_bytes);
// Copies `from` to a new file, and syncs that.
Status write_synced_copy(FileSystem& files, File& from, const std::string& to);
// Where a database's state lies while it is copied, and after a crash during that.
std::string unfinished_replaced_path(const std::string& data_dir, const std::string& name);

// Closing any descriptor of a file drops the process's locks on it. So this object keeps the database open, and must
// outlive the SQLite connection that holds the write lock.
class ReplacedState {
 public:
  enum class Stay {
    // Until a user removes it, or another state of the database is kept over a day later. Of the states of one day, the
    // first and the last three stay. So imports that are repeated by a timer do not fill the disk.
    kForADay,
    kUntilRemoved,
  };

  ReplacedState(FileSystem& files, std::string data_dir, std::string name)
      : files_(files), data_dir_(std::move(data_dir)), name_(std::move(name)) {}

  // No other process may write the database meanwhile. Does nothing if its file is missing or empty.
  Status keep(Stay stay, Clock& clock, Random& random);
  // Removes what keep() has kept, as the database has not changed after all.
  Status discard();
  // Removes the database's earlier states whose Stay::kForADay has ended. keep() begins with this too.
  Status remove_outdated(Clock& clock);

 private:
  Status publish(const std::string& partial, const FileInfo& database, Clock& clock);
  Status remove(const std::string& key);

  FileSystem& files_;
  const std::string data_dir_;
  const std::string name_;
  std::string key_;  // of the state that is kept; empty: none
  std::vector<std::unique_ptr<File>> sources_;
};

}  // namespace litefs

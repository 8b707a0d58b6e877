// Where a restore is put together, so that a node gets all of it or nothing.
//
// DATA/restoring has `node`, which is to be DATA/node, and meta/NAME for each database: `control`, `sums`, and in
// `load` the SQLite file. Nothing in it counts. When all is synced it is renamed to DATA/restored. From then on all of
// it counts: its files are moved to their places before a node starts, and the directory is removed.
//
// Thread rule: the process has the data directory's lock. put(), put_deleted() and remove() by several threads at once,
// for different names; the rest by one.
#pragma once

#include <string>
#include <vector>

#include "backup/read/backup_reader.h"
#include "config/options.h"
#include "db/state/control.h"
#include "db/state/paths.h"
#include "node/core/node_environment.h"

namespace litefs {

class Staging {
 public:
  struct Identity {
    NodeId node{};
    uint64_t cluster = 0;
    Epoch epoch{};
    std::vector<std::string> replicas{};
  };

  Staging(const NodeEnvironment& environment, const Options& options);
  // Whether one of the two directories is there. Needs no lock.
  static bool is_there(FileSystem& files, const std::string& data_dir);

  // Moves what is left of a committed restore to its places. False: there is none.
  Result<bool> finish_committed();
  // Removes a restore that is not committed, if there is one.
  Status discard();

  Status begin();
  std::string scratch_directory() const { return open_ + "/scratch"; }
  // kExists: something in DATA/db is in the way of this database.
  Status check_place(const std::string& name);
  Status put(const std::string& name, PastDatabase& past, const RestoreProgress& progress);
  // So that the database's history goes on from its deletion, and no other node's older state wins.
  Status put_deleted(const std::string& name, DatabaseId id, const Position& deletion);
  Status remove(const std::string& name);
  Status commit(const Identity& identity);

 private:
  Status write_sums(const DatabasePaths& paths, File& file, const PastDatabase::Info& info);
  Status give_permissions(const DatabasePaths& paths, const std::optional<Permissions>& stored);
  Status write_control(const DatabasePaths& paths, ControlState state);
  Status move_databases(const std::vector<std::string>& entries);

  const NodeEnvironment& env_;
  FileSystem& files_;
  const Options& options_;
  const std::string open_;
  const std::string committed_;
};

// A quick look that opens no file and needs no lock. False: find_any_database() has to tell.
bool surely_has_database(FileSystem& files, const std::string& data_dir);
// The name of a database that the directory has, or has had until it was deleted. Empty: there is none.
Result<std::string> find_any_database(FileSystem& files, const std::string& data_dir);

}  // namespace litefs

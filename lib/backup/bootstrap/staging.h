// Where a restore is put together, so that a node gets all of it or nothing.
//
// DATA/restoring has `node`, which is to be DATA/node, and meta/NAME for each database: `control`, `sums`, and in
// `load` the SQLite file, and in `replaces` the checksum of a file that has to give way. Nothing in it counts. When all
// is synced it is renamed to DATA/restored. From then on all of it counts: its files are moved to their places before a
// node starts, and the directory is removed.
//
// Thread rule: the process has the data directory's lock. Functions that take a name by several threads at once,
// for different names; the rest by one.
#pragma once

#include <string>
#include <vector>

#include "backup/bootstrap/file_match.h"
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
    Epoch restored_epoch{};  // these two as in node/core/node_file.h
    uint64_t replaced_cluster = 0;
  };

  Staging(const NodeEnvironment& environment, const Options& options);
  // Whether one of the two directories is there. Needs no lock.
  static bool is_there(FileSystem& files, const std::string& data_dir);

  // Moves what is left of a committed restore to its places. False: there is none.
  Result<bool> finish_committed();
  // Removes a restore that is not committed, if there is one.
  Status discard();

  const Options& options() const { return options_; }
  Status begin();
  // Leaves the error of an attempt where commands find it, or removes the last one. Answers `attempted`.
  Status note_attempt(Status attempted);
  std::string scratch_directory() const { return open_ + "/scratch"; }
  // kExists: something in DATA/db is in the way of this database.
  Status check_place(const std::string& name);
  // kExists: a process has the file in DATA/db open.
  Status check_closed(const std::string& name);
  Status put(const std::string& name, PastDatabase& past, const RestoreProgress& progress);
  // After put(): a file in DATA/db with this checksum is not in the way.
  Status allow_replacing(const std::string& name, Checksum checksum);
  // After put(), in place of commit(): moves the SQLite file to its place, durably, and leaves DATA/meta as it is.
  Status move_file_alone(const std::string& name);
  // For a database whose file is in its place already.
  Status put_present(const std::string& name, const FileMatch& file);
  // After put_present(), in place of commit(): replaces the control file of a database that the node has, durably.
  Status move_control_alone(const std::string& name);
  // So that the database's history goes on from its deletion, and no other node's older state wins.
  Status put_deleted(const std::string& name, DatabaseId id, const Position& deletion);
  Status remove(const std::string& name);
  Status commit(const Identity& identity);

 private:
  Status write_sums(const DatabasePaths& paths, File& file, const PastDatabase::Info& info);
  Status give_permissions(const DatabasePaths& paths, const std::optional<Permissions>& stored);
  Status write_control(const DatabasePaths& paths, ControlState state, bool is_replicas = true);
  Status move_databases(const std::vector<std::string>& entries);
  Status clear_place(const DatabasePaths& staged);
  Status move_to_place(const DatabasePaths& staged);

  const NodeEnvironment& env_;
  FileSystem& files_;
  const Options& options_;
  const std::string open_;
  const std::string committed_;
};

}  // namespace litefs

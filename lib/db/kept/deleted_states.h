// The last states of databases that were deleted, or replaced by another file. Unlike lost states they are no fault:
// nothing reports them, and the node removes them by age, by size, and when the disk fills.
//
// DATA/deleted has these files for each state. KEY is the database's id and the state's id, joined by a dash:
//
//   KEY.manifest                  as that of a lost state (lost_state.h)
//   KEY.db-wal, KEY.db-journal    what lay beside the database, if anything
//   KEY.db                        the database's file. It comes last, so a state without it is unfinished
//
// Thread rule: any thread that may do disk I/O.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <string>

#include "base/log.h"
#include "base/mutex.h"
#include "db/kept/lost_state.h"
#include "env/clock.h"

namespace litefs {

// The states of a data directory, oldest first. The node may be running.
Result<LostStates> list_deleted_states(FileSystem& files, const std::string& data_dir);
// While the answer is open, the node removes no state: an undelete may fill the disk for a moment.
Result<std::unique_ptr<File>> hold_deleted_states(FileSystem& files, const std::string& data_dir);
std::string deleted_directory(const std::string& data_dir);
std::string deleted_key(const LostState& state);

class DeletedStates {
 public:
  struct Limits {
    int64_t age_ms = 0;
    uint64_t size_bytes = 0;  // of all states together
  };
  DeletedStates(FileSystem& files, Clock& clock, const Log& log, const std::string& data_dir)
      : files_(files), clock_(clock), log_(log), data_dir_(data_dir), directory_(deleted_directory(data_dir)) {}

  // At the node's start: finds the states of earlier runs, and removes unfinished ones.
  Status open();
  void set_limits(const Limits& limits);
  bool is_on();
  bool is_empty() const { return size_bytes_ == 0; }  // never waits

  // Whether admit() can succeed, if all older states give way. kNoSpace says which limit forbids it.
  Status check_room(uint64_t size_bytes, uint64_t wanted_bytes = 0);
  // Makes room for a new state, of which `wanted_bytes` are still to be written, at the cost of older states.
  Status admit(uint64_t size_bytes, uint64_t wanted_bytes);
  // Enters a state whose files are complete.
  void add(const LostState& state);
  void remove_files(const std::string& key);
  // Removes the oldest states until the limits hold, and the disk has room for `wanted_bytes`.
  void trim(uint64_t wanted_bytes = 0);

 private:
  struct Entry {
    std::string key;
    std::string database;
    int64_t kept_wall_ms = 0;
    uint64_t size_bytes = 0;
    bool is_deletion = false;
  };
  // How many bytes the disk lacks, if it is to take `wanted_bytes` and keep its margin.
  uint64_t lacking_bytes(uint64_t wanted_bytes);
  bool is_being_read();
  // Drops the entries whose files a user has removed.
  void forget_removed() REQUIRES(mutex_);

  FileSystem& files_;
  Clock& clock_;
  const Log log_;
  const std::string data_dir_;
  const std::string directory_;
  Mutex mutex_;  // a leaf; held while files are removed
  Limits limits_ GUARDED_BY(mutex_);
  std::list<Entry> entries_ GUARDED_BY(mutex_);  // oldest first
  std::atomic<uint64_t> size_bytes_{0};          // written under the mutex
};

}  // namespace litefs

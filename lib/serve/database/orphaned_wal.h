// What becomes of a pinned WAL when another program has moved, removed or replaced its database's file, or the WAL.
//
// SQLite's last close would have checkpointed the WAL and removed it. The node's lock has prevented that, so the node
// makes up for it: a file that was moved gets its last commits, and the next file of the name does not meet them.
// Commits that cannot be given to their file any more are kept in DATA/rejected, and logged. If the next file has met
// them already, it is not replicated (mixed_file.h).
//
// It lives for one such change. Thread rule: under the capture mutex.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "db/apply/last_state.h"
#include "db/state/committed_state.h"
#include "sqlite/wal_pin.h"

namespace litefs {

class OrphanedWal {
 public:
  struct Files {
    File& wal;
    File& shm;
    File* database;    // under whatever name it has now; null: it is removed
    FileInfo as_left;  // the database's file, as the node has last seen it
    // The node has finished the file's last close. So frames that it has not captured are those of the next file.
    bool was_closed = false;
  };
  OrphanedWal(CommittedState& state, const Files& files)
      : state_(state), env_(state.env), paths_(state.paths), files_(files) {}

  // Calls `release_locks`, which ends the node's locks on these files. A failure is logged.
  // `last`, unless it is null, first gets the commits that the file lacks.
  void dispose(const std::function<void()>& release_locks, LastState* last) REQUIRES(capture_mutex);

 private:
  bool has_moved_with_file();
  Result<bool> is_orphaned() REQUIRES(capture_mutex);
  Result<bool> is_older_than_replacement();
  Status hold_successor() REQUIRES(capture_mutex);
  Status lock_writers();
  Status note_if_mixed(bool is_emptied) REQUIRES(capture_mutex);
  Result<bool> was_written_for_former();
  Result<bool> has_frames_of_former() REQUIRES(capture_mutex);
  Status empty_wal();
  Status leave_to_transactions();
  Status checkpoint_if_index_is_removed();
  Result<bool> copy_into_file();
  Status keep_aside(const char* why, const std::string& path);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  const Files files_;
  std::optional<WalProgress> progress_;
  std::unique_ptr<File> successor_;  // the file that has replaced the database's
  std::unique_ptr<File> write_lock_;
  bool is_successor_used_ = false;  // a connection has it open
  bool has_writer_ = false;         // and a write transaction has not ended in time
  bool may_drop_commit_ = false;    // the WAL's last commit may be for the successor
  bool has_former_frames_ = false;
  FileChange change_ = FileChange::kNone;
};

}  // namespace litefs

// What becomes of a pinned WAL when another program has moved, removed or replaced its database's file, or the WAL.
//
// SQLite's last close would have checkpointed the WAL and removed it. The node's lock has prevented that, so the node
// makes up for it: a file that was moved gets its last commits, and the next file of the name does not meet them.
// Commits that cannot be given to their file any more are kept in DATA/rejected, and logged.
//
// It lives for one such change. Thread rule: under the capture mutex.
#pragma once

#include <functional>
#include <optional>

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
  Result<bool> is_orphaned() REQUIRES(capture_mutex);
  Status empty_wal();
  Status leave_to_transactions();
  Status checkpoint_if_index_is_removed();
  Result<bool> copy_into_file();
  Status keep_aside();

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  const Files files_;
  std::optional<WalProgress> progress_;
  FileChange change_ = FileChange::kNone;
};

}  // namespace litefs

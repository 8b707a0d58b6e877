// When a plain file is started, started anew and stopped (docs/internals/serve.md section 3).
//
// Thread rule: any thread that may do disk I/O; the capture mutex is taken where REQUIRES does not ask for it.
#pragma once

#include <optional>

#include "db/files/fence.h"
#include "db/lifecycle/plain_start.h"

namespace litefs {

class PlainLifecycle {
 public:
  PlainLifecycle(const StartParts& parts, WalIndexUse& wal_index, ForeignWrites& foreign, SnapshotReceiver& snapshot,
                 Fence& fence)
      : parts_(parts), wal_index_(wal_index), foreign_(foreign), snapshot_(snapshot), fence_(fence) {}

  // Starts the database while applications go on using its file. `epoch` 0: as a replica's.
  // Idempotent. kBusy: the state is kFenced and its detail says why, unless the database has no content yet.
  Status start(Epoch epoch);
  // Follows what other programs have done to the file: wakes the database for their commits, and starts it anew if
  // the file was made, replaced, overwritten or removed. Answers whether that has moved the position. kBusy: call
  // again; the message says why. `is_patient`: as in WalSwitch::Settings.
  Result<bool> follow_file(bool is_patient);

  // Starts a database that a replica's primary has named.
  Status start_replica() REQUIRES(capture_mutex);
  // Lets go of the file, and starts it again. If the file was written in place, a verification tells of the difference.
  // Another file under the name is somebody's purpose, and no damage.
  Status restart(PlainStart::Settings settings, FileChange change) REQUIRES(capture_mutex);
  // Afterwards the database is pinned, or not started, or a replica's already.
  Status prepare_demotion() REQUIRES(capture_mutex);
  Status stop() REQUIRES(capture_mutex);

 private:
  // A write to a primary's file that no start has dealt with yet.
  struct Overwrite {
    Position after;
    int64_t seen_ns = 0;
  };

  Promotion promotion();
  Status run_start(const PlainStart::Settings& settings) REQUIRES(capture_mutex);
  Status check_not_just_emptied() REQUIRES(capture_mutex);
  Status adopt_before_demotion() REQUIRES(capture_mutex);
  Result<bool> is_file_changed() REQUIRES(capture_mutex);
  bool exists() { return state_.status.info().size_pages != 0; }

  const StartParts parts_;
  CommittedState& state_ = parts_.state;
  OpenFiles& files_ = parts_.files;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  WalIndexUse& wal_index_;
  ForeignWrites& foreign_;
  SnapshotReceiver& snapshot_;
  Fence& fence_;
  bool was_started_ GUARDED_BY(capture_mutex) = false;  // in this run of the node
  std::optional<Overwrite> overwrite_ GUARDED_BY(capture_mutex);
  std::optional<int64_t> awaited_since_ns_ GUARDED_BY(capture_mutex);  // a new file, by a demotion
};

}  // namespace litefs

// The start of a database whose files nobody else has open: from whatever a crash left to files, log, page sums and
// control that agree (recovery.cc). It lives for one start. Thread rule: under the capture mutex.
#pragma once

#include <optional>

#include "db/lifecycle/database_parts.h"
#include "db/lifecycle/missing_file.h"

namespace litefs {

class Recovery {
 public:
  explicit Recovery(DatabaseParts& parts) : parts_(parts) {}

  // Captures what was committed and not captured, under its old epoch, and begins `epoch`.
  Status start_primary(Epoch epoch) REQUIRES(capture_mutex);
  // The log's tail beyond the files is applied by Applier::attach().
  Status start_replica() REQUIRES(capture_mutex);

  // Single steps, for a start among applications (plain_start.h).
  // Finishes or undoes a copy, a replacement or a removal of the whole file that was cut off.
  Status finish_file_changes() REQUIRES(capture_mutex);
  // Where the file is missing: moves to the deletion that the log has beyond control. False: it has none.
  Result<bool> follow_drop() REQUIRES(capture_mutex);
  bool at_rest_with_sums() REQUIRES(capture_mutex);
  // Hashes all pages, and moves to their state. kDiverged: a replica's log does not know that state.
  Status find_by_content(const OnDisk& disk) REQUIRES(capture_mutex) {
    return state_.current().size_pages == 0 ? recover_unknown(disk) : recover_by_content(disk);
  }
  Status cut_behind_wal_end(const OnDisk& disk) REQUIRES(capture_mutex);

 private:
  Status recover_files() REQUIRES(capture_mutex);
  Result<bool> complete_prepared() REQUIRES(capture_mutex);
  Result<std::optional<Position>> dropped_since(const Position& position) REQUIRES(capture_mutex);
  Status finish_planned_file_change() REQUIRES(capture_mutex);
  bool checkpointed_unseen(const OnDisk& disk) REQUIRES(capture_mutex);
  bool log_is_short() REQUIRES(capture_mutex);
  Status recover_unknown(const OnDisk& disk) REQUIRES(capture_mutex);
  Status recover_captured(const OnDisk& disk, bool trusted) REQUIRES(capture_mutex);
  Status recover_applied(const OnDisk& disk, bool trusted) REQUIRES(capture_mutex);
  Status recover_by_content(const OnDisk& disk) REQUIRES(capture_mutex);
  Result<bool> capture_behind_log(const OnDisk& disk, const LogEntryInfo& last) REQUIRES(capture_mutex);
  Result<bool> record_difference_to_log(const OnDisk& disk, Doubt doubt) REQUIRES(capture_mutex);
  Result<bool> is_unexplained(const OnDisk& disk) REQUIRES(capture_mutex);
  Result<bool> written_since_boot() REQUIRES(capture_mutex);
  Result<bool> leave_lost_records(const OnDisk& disk) REQUIRES(capture_mutex);
  Result<bool> record_behind_log(const OnDisk& disk, ControlPoint point) REQUIRES(capture_mutex);
  Status capture_difference(const OnDisk& disk) REQUIRES(capture_mutex);
  Status capture_leftover_frames(const OnDisk& disk, const WalAnchor& from) REQUIRES(capture_mutex);
  Status redo_offline() REQUIRES(capture_mutex);
  Status make_rollback_mode() REQUIRES(capture_mutex);

  DatabaseParts& parts_;
  CommittedState& state_ = parts_.state;
  OpenFiles& files_ = parts_.files;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  LogRepair repair_{state_, files_, parts_.applier};
  MissingFile missing_{state_, files_};
  bool has_stand_in_ = false;
};

}  // namespace litefs

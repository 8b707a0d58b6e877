// The start of a database whose applications use its plain files, and may be doing so now (plain_start.cc).
//
// It lives for one start. Thread rule: under the capture mutex.
#pragma once

#include "db/lifecycle/promotion.h"
#include "db/lifecycle/recovery.h"
#include "serve/database/checkpointer.h"
#include "serve/database/wal_switch.h"

namespace litefs {

class PlainStart {
 public:
  struct Settings {
    Epoch epoch;              // 0: the node is a replica
    bool is_running = false;  // the node has been running while the files came, or were changed
    bool is_patient = false;  // as in WalSwitch::Settings
    bool was_lent = false;    // likewise
    // The running node has seen another program write the file, which SQLite cannot have done.
    bool is_overwritten = false;
  };
  PlainStart(DatabaseParts& parts, Checkpointer& checkpointer, PlainFiles& plain, const Settings& settings)
      : parts_(parts), checkpointer_(checkpointer), plain_(plain), settings_(settings) {}

  // On a replica, a database that this node captured last goes on capturing until Lifecycle::become_replica().
  // kBusy: the file cannot be followed now, and the message says why. A database that has no content yet is started all
  // the same.
  Status run() REQUIRES(capture_mutex);

 private:
  Status prepare() REQUIRES(capture_mutex);
  Status start_with_file(WalSwitch& wal_mode) REQUIRES(capture_mutex);
  Status start_without_file(const Error& why) REQUIRES(capture_mutex);
  Status drop_stale_wal() REQUIRES(capture_mutex);
  Status check_backfilled_pages(const OnDisk& disk) REQUIRES(capture_mutex);
  bool is_as_left_before_boot(const OnDisk& disk) REQUIRES(capture_mutex);
  Result<bool> continues_anchor(const OnDisk& disk) REQUIRES(capture_mutex);
  Status capture_missed_commits(const OnDisk& disk) REQUIRES(capture_mutex);
  Status take_write_lock() REQUIRES(capture_mutex);
  Status find_position(const OnDisk& disk) REQUIRES(capture_mutex);
  void begin_capturing() REQUIRES(capture_mutex);
  Status begin_applying() REQUIRES(capture_mutex);

  DatabaseParts& parts_;
  Checkpointer& checkpointer_;
  PlainFiles& plain_;
  CommittedState& state_ = parts_.state;
  OpenFiles& files_ = parts_.files;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  const Settings settings_;
  Recovery recovery_{parts_};
  LogRepair repair_{state_, files_, parts_.applier};
  MissingFile missing_{state_, files_};
  bool has_stand_in_ = false;
  bool sums_hold_ = false;  // position and page sums are those of the last run
  bool was_shown_ = false;
  std::unique_ptr<LockClient> write_lock_;  // holds SHARED and WAL_WRITE, for the writer
};

}  // namespace litefs

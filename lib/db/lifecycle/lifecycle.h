// The life of one database: its start, its changes of role, its rests and its stop. Each step is carried out by an
// object that lives for that step (Recovery, Takeover, Promotion, Demotion). This class decides which step is due.
//
// Thread rule: any thread that may do disk I/O. The functions take the capture mutex.
#pragma once

#include <string>

#include "db/files/fence.h"
#include "db/lifecycle/plain_lifecycle.h"
#include "db/lifecycle/promotion.h"
#include "db/lifecycle/rest.h"
#include "db/lifecycle/start_parts.h"

namespace litefs {

class Lifecycle {
 public:
  Lifecycle(const StartParts& parts, WalIndexUse& wal_index, ForeignWrites& foreign, SnapshotReceiver& snapshot,
            IncomingRecords& records);

  // ---- start and stop ----

  // Tries the fence (db/files/fence.h): kBusy while a process from before the node's start may still write.
  // `as_replica`: the start that follows is start_replica(). Idempotent.
  Status fence(bool as_replica = false) { return fence_.close(as_replica); }
  Result<bool> is_open_elsewhere() { return fence_.is_open_elsewhere(); }
  // After the fence. Brings files, log, sums and control together (db/lifecycle/recovery.h); on a primary captures what
  // was committed and not captured, under its old epoch, and begins `epoch`.
  Status start_primary(Epoch epoch);
  // After the fence. The log's tail beyond the files is applied by attach().
  Status start_replica();
  // After the fence. Starts a database that needs no recovery, which then rests; else does nothing. `epoch` 0: as a
  // replica's.
  void start_at_rest(Epoch epoch);
  // Starts without a fence, while other processes go on using the files (db/lifecycle/takeover.h). Idempotent.
  Status take_over_as_primary(Epoch epoch);
  // attach() included. What the log has beyond the files may still have to be applied: attach() says. Where the
  // dead owner was the primary the database goes on capturing, in its last epoch, until become_replica().
  Status take_over_as_replica();
  // The start of a plain file, in place of the functions above.
  PlainLifecycle& plain() { return plain_; }
  // Starts a database that has just appeared: by take_over_as_replica() where the node has clients and some process has
  // the database open, else by fence() and start_replica().
  Status ensure_replica();
  // A replica becomes the WAL's writer and applies what its log has beyond the files. Until then there must be no
  // readers. kBusy: an application holds a lock that is needed; call again.
  Status attach();
  // After a start that has failed for something that passes (kBusy): holds no files until it is tried again, and says
  // why.
  void wait_free(const Error& why);
  // Drains or finishes, syncs the log, records a clean stop.
  Status stop();

  // ---- changes of role ----

  // Makes a replica's database a primary's, while applications go on using it (db/lifecycle/promotion.h). One that is
  // not started is left alone. Idempotent. kBusy: call again.
  Status become_primary(Epoch epoch);
  // Where a primary's database is at a position of epoch 0, records an empty transaction. That epoch marks a state that
  // no primary has had, and a node that holds one does not count in an election (node/cluster/survey.cc).
  Status leave_epoch_zero();
  // The way back (db/lifecycle/demotion.h). Idempotent. kBusy: call again. Not for a thread that serves the mount.
  Status become_replica();
  // The content turned out to be another than log and page sums say: kept under lost/, and put at a position of its
  // own, so that the primary compares.
  Status mark_diverged(const std::string& why);

  // ---- rest ----

  // Gives back all that the database holds open, where nobody uses it (db/lifecycle/rest.h). Whether it rests now;
  // never waits.
  bool rest();
  // Ends the rest, for somebody who is about to open the database. kBusy: a program uses the
  // real file, past the mount; or the node has too many files open.
  Status wake();
  // Whether it can be opened without wake(): it does not rest, and is neither beginning nor ending to.
  bool is_awake() const { return state_.awake; }
  // Whether anything was asked of the database since the last call.
  bool take_used() { return state_.used.exchange(false); }
  void note_used() { state_.used = true; }
  // Whether the file is open on the mount, which tells. On a primary only applications open it.
  void set_file_open(bool open) { rest_.set_file_open(open); }
  bool is_file_open() const { return rest_.is_file_open(); }

 private:
  Promotion promotion();
  Error no_replica_error() const;
  Status restart_missing() REQUIRES(capture_mutex);
  Status wake_locked() REQUIRES(capture_mutex);
  Status end_rest() REQUIRES(capture_mutex);
  bool exists() { return state_.status.info().size_pages != 0; }

  const StartParts parts_;
  CommittedState& state_ = parts_.state;
  OpenFiles& files_ = parts_.files;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  WalIndexUse& wal_index_;
  ForeignWrites& foreign_;
  SnapshotReceiver& snapshot_;
  Fence fence_{state_, files_};
  Rest rest_;
  PlainLifecycle plain_;
};

}  // namespace litefs

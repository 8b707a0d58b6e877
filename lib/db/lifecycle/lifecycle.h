// What is the same for all front ends in a database's life: its changes of role, and when it is evicted, reopened and
// stopped. Promotion, Demotion and the front end's FileSharing carry out the steps.
//
// Thread rule: any thread that may do disk I/O. The functions take the capture mutex.
#pragma once

#include <string>

#include "base/result.h"
#include "base/types.h"

namespace litefs {

class CommittedState;
class FileSharing;
struct DatabaseEnvironment;
struct DatabaseParts;

class Lifecycle {
 public:
  Lifecycle(DatabaseParts& parts, FileSharing& sharing);

  // ---- start and stop ----

  // Starts a database that has just appeared, as a replica's. kBusy: call again.
  Status ensure_replica();
  // A replica becomes the WAL's writer and applies what its log has beyond the files. Until then there must be no
  // readers. kBusy: an application holds a lock that is needed; call again.
  Status attach();
  // After a start that has failed for something that passes (kBusy): holds no files until it is tried again, and says
  // why.
  void wait_free(const Error& why);
  Result<bool> take_removal(std::optional<int64_t> seen_ns);  // as in FileSharing
  // Drains or finishes, syncs the log, records a clean stop.
  Status stop();

  // ---- changes of role ----

  // Makes a replica's database a primary's, while applications go on using it (db/lifecycle/promotion.h). One that is
  // not started is left alone. Idempotent. kBusy: call again. `is_late`: the node takes writes already, so a
  // change to an evicted file has been made on a primary.
  Status become_primary(Epoch epoch, bool is_late = false);
  // Where a primary's database is at a position of epoch 0, records an empty transaction. That epoch marks a state that
  // no primary has had, and a node that holds one does not count in an election (node/cluster/survey.cc).
  Status leave_epoch_zero();
  // The way back (db/lifecycle/demotion.h). Idempotent. kBusy: call again. Not for a thread that serves the mount.
  Status become_replica();
  // The content turned out to be another than log and page sums say: kept under lost/, and put at a position of its
  // own, so that the primary compares.
  Status mark_diverged(const std::string& why);

  // ---- rest ----

  // Gives back all that the database holds open, where nobody uses it. Whether it rests now; never waits.
  bool rest();
  // Ends the rest, for somebody who is about to open the database. kBusy: a program uses the
  // real file, past the mount; or the node has too many files open.
  Status wake();
  // Whether it can be opened without wake(): it does not rest, and is neither beginning nor ending to.
  bool is_awake() const;
  // Whether anything was asked of the database since the last call.
  bool take_used();
  void note_used();
  // Whether the file is open on the mount, which tells. On a primary only applications open it.
  void set_file_open(bool open);
  bool is_file_open() const;

 private:
  DatabaseParts& parts_;
  FileSharing& sharing_;
  CommittedState& state_;
  const DatabaseEnvironment& env_;
};

}  // namespace litefs

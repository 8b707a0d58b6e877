// The change of a replica's database to a primary's, while applications go on reading it (promotion.cc).
//
// It lives for one change. Thread rule: under the capture mutex.
#pragma once

#include "db/apply/snapshot_receiver.h"
#include "db/capture/foreign_writes.h"

namespace litefs {

class Promotion {
 public:
  struct Parts {
    CommittedState& state;
    OpenFiles& files;
    WalIndexUse& wal_index;
    WalCapture& wal;
    ForeignWrites& foreign;
    ReplicaFiles& replica;
    Applier& applier;
    SnapshotReceiver& snapshot;
  };
  explicit Promotion(const Parts& parts) : parts_(parts), state_(parts.state), files_(parts.files) {}

  // What applications commit from here on is in `epoch`. kBusy: an application holds a lock that is needed; the
  // database is a replica's still, and the call can be made again.
  Status begin_capture(Epoch epoch) REQUIRES(capture_mutex);

 private:
  void become_primary(Epoch epoch, bool wal_is_open) REQUIRES(capture_mutex);

  const Parts parts_;
  CommittedState& state_;
  OpenFiles& files_;
};

}  // namespace litefs

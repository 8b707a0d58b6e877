// The change of a primary's database to a replica's, while applications keep it open (demotion.cc).
//
// It lives for one attempt. Thread rule: any thread but those that serve the mount. It takes the capture mutex, and
// does not hold it while it asks for a lock: on a primary the mount's requests wait for that mutex.
#pragma once

#include <memory>

#include "db/lifecycle/database_parts.h"

namespace litefs {

class Demotion {
 public:
  explicit Demotion(DatabaseParts& parts) : parts_(parts) {}

  // kBusy: an application is within a transaction. The database is a primary's still, and captures what that commits.
  Status end_capture();

 private:
  enum class Mode { kNoFile, kRollback, kWal };
  Result<Mode> find_mode();
  Status lock_out_all();
  Status leave_rollback_mode();
  Status end_journal() REQUIRES(capture_mutex);
  Status take_write_lock();
  Status become_writer();
  void become_replica() REQUIRES(capture_mutex);

  DatabaseParts& parts_;
  CommittedState& state_ = parts_.state;
  OpenFiles& files_ = parts_.files;
  std::unique_ptr<LockClient> locks_;
};

}  // namespace litefs

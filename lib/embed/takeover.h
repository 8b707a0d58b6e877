// The start of a database while other processes, and connections of this one, go on using its files, in the middle of
// transactions too: the process that ran the node has died (takeover.cc). Until this one has taken over, they do
// nothing that needs the node's permission. No database file, WAL, index or journal is touched, but by what SQLite's
// own locking allows.
//
// kBusy: not now, or never; the state is kFenced and its detail says which.
//
// It lives for one start. Thread rule: under the capture mutex.
#pragma once

#include <string>
#include <vector>

#include "db/lifecycle/database_parts.h"

namespace litefs {

class Takeover {
 public:
  explicit Takeover(DatabaseParts& parts) : parts_(parts) {}

  Status start_primary(Epoch epoch) REQUIRES(capture_mutex);
  // Before that, on a node that is not the primary: a commit whose writer has died while it waited for replicas leaves
  // the WAL, and stays in the log. Otherwise the next connection would recover the wal-index, and read that commit.
  Status cut_waiting_commit() REQUIRES(capture_mutex);
  // Attaches, too. What the log has beyond the files may still have to be applied: Applier::attach() says.
  Status start_replica() REQUIRES(capture_mutex);

 private:
  Error cannot_take_over(const std::string& why) REQUIRES(capture_mutex);
  Error cannot_take_over_yet(const Error& why) REQUIRES(capture_mutex);
  Status check_own_files(bool replica) REQUIRES(capture_mutex);
  Status take_over_writer() REQUIRES(capture_mutex);
  Status finish_file_change() REQUIRES(capture_mutex);
  Status position_by_content(uint32_t page_size, const std::vector<ControlPoint>& states) REQUIRES(capture_mutex);

  DatabaseParts& parts_;
  CommittedState& state_ = parts_.state;
  OpenFiles& files_ = parts_.files;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  LogRepair repair_{state_, files_, parts_.applier};
};

}  // namespace litefs

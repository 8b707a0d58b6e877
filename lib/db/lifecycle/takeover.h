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

#include "db/lifecycle/start_parts.h"

namespace litefs {

class Takeover {
 public:
  explicit Takeover(const StartParts& parts)
      : state_(parts.state),
        env_(parts.state.env),
        paths_(parts.state.paths),
        files_(parts.files),
        recorder_(parts.recorder),
        journal_(parts.journal),
        wal_(parts.wal),
        replica_(parts.replica),
        applier_(parts.applier),
        repair_(parts.state, parts.files, parts.applier) {}

  Status start_primary(Epoch epoch) REQUIRES(capture_mutex);
  // Attaches, too. What the log has beyond the files may still have to be applied: Applier::attach() says.
  Status start_replica() REQUIRES(capture_mutex);

 private:
  Error cannot_take_over(const std::string& why);
  Error cannot_take_over_yet(const Error& why);
  Status check_own_files(bool replica) REQUIRES(capture_mutex);
  Status take_over_writer() REQUIRES(capture_mutex);
  Status finish_file_change() REQUIRES(capture_mutex);
  Status position_by_content(uint32_t page_size, const std::vector<ControlPoint>& states) REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  TransactionRecorder& recorder_;
  JournalCapture& journal_;
  WalCapture& wal_;
  ReplicaFiles& replica_;
  Applier& applier_;
  LogRepair repair_;
};

}  // namespace litefs

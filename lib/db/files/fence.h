// Keeps processes from before the node's start out of a database: the node begins with its files only when nobody else
// can write them any more (docs/internals/fuse.md section 6). Thread rule: any thread. Takes the capture mutex.
#pragma once

#include <string>
#include <vector>

#include "db/files/cut_off.h"
#include "db/files/open_files.h"
#include "env/process.h"

namespace litefs {

class Fence {
 public:
  Fence(CommittedState& state, OpenFiles& files) : state_(state), env_(state.env), paths_(state.paths), files_(files) {}

  // Without a CutOff the fence waits until the connections of earlier mounts are closed.
  void use(CutOff& cut_off) { cut_off_ = &cut_off; }
  // kBusy while a process from before the node's start may still write. Afterwards nobody but the node has the files
  // open, or they are connections that get only errors (cut_off.h). That takes no time where the node starts
  // `as_replica` and no application could write a database before. Idempotent.
  Status close(bool as_replica);
  bool is_closed() REQUIRES(capture_mutex) { return closed_; }
  // Whether some process may have the database open so that a fence would hurt it: the index in use, or a file open for
  // writing.
  Result<bool> is_open_elsewhere();

 private:
  Status keep_out(File* shm, bool only_reads) REQUIRES(capture_mutex);
  Status check_users();
  Status check_readers(File* shm) REQUIRES(capture_mutex);
  std::vector<ProcessName> left_over();
  Error held_by(const std::vector<ProcessName>& holders, const std::string& otherwise);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  CutOff* cut_off_ = nullptr;
  bool closed_ GUARDED_BY(capture_mutex) = false;
};

}  // namespace litefs

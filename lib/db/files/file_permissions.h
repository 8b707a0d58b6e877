// Owner, group and mode of a database's files. A primary finds them at its file, and tells its replicas. A replica
// gives them to its own files: what only one user may read on the primary, no other one reads elsewhere.
//
// They are no part of the history. The file itself keeps them, and each connection to the primary tells them anew.
//
// Thread rule: any thread that may do disk I/O; take() and give_to…() under the capture mutex.
#pragma once

#include <optional>
#include <string>

#include "db/state/committed_state.h"

namespace litefs {

class FilePermissions {
 public:
  explicit FilePermissions(CommittedState& state) : state_(state), env_(state.env), paths_(state.paths) {}

  // Looks at the database's file, and tells the observer of a change. DatabaseInfo has what was found.
  void refresh();

  // Takes the primary's, for the files that are here and for those that come. A failure is logged.
  void take(const Permissions& primarys) REQUIRES(capture_mutex);
  // For a file that is to be the database's. Where the primary has told nothing, it gets `otherwise`.
  Status give_to(const std::string& path, const Permissions& otherwise) REQUIRES(capture_mutex);
  // Gives -wal and -shm, where they are there, what follows from the database's.
  Status give_to_companions(const Permissions& database);
  // Where a replica's database becomes a primary's.
  Status close_index_to_readers();

 private:
  Permissions wanted(const Permissions& otherwise) const REQUIRES(capture_mutex);
  Status change_files() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  std::optional<Permissions> primarys_ GUARDED_BY(capture_mutex);
};

}  // namespace litefs

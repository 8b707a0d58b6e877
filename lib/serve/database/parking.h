// Keeps the locks of a plain file while its database is evicted (db/lifecycle/file_sharing.h), without a descriptor.
//
// An open-file-description lock lasts as long as anything refers to its description, and a mapping does. So an evicted
// database keeps two mappings that are never touched. On a primary they hold the locks of the pin (sqlite/wal_pin.h),
// and applications go on committing. On a replica they hold WAL_WRITE, and applications cannot.
// The whole file is mapped, so that a primary can still keep the last state of a file that is unlinked.
//
// Thread rule: under the capture mutex.
#pragma once

#include <memory>

#include "serve/database/checkpointer.h"
#include "serve/database/plain_files.h"

namespace litefs {

class Parking {
 public:
  Parking(CommittedState& state, OpenFiles& files, WalIndexUse& wal_index, Checkpointer& checkpointer,
          ReplicaFiles& replica, std::shared_ptr<PlainFiles> plain)
      : state_(state),
        env_(state.env),
        paths_(state.paths),
        files_(files),
        wal_index_(wal_index),
        checkpointer_(checkpointer),
        replica_(replica),
        plain_(std::move(plain)) {}

  // Checkpoints, and parks the locks. False: the database is in use, or the process has no mappings to spare.
  Result<bool> begin() REQUIRES(capture_mutex);
  // Parks the locks of a database that is not started, if its files are as control has noted them. False: they are
  // not, and nothing is locked.
  bool begin_unopened(bool as_replica) REQUIRES(capture_mutex);
  // Exchanges the parked locks for those of the other role, and notes that role in control. False: the database has to
  // be opened for that, and nothing has changed. With `may_be_changed`, a file that another program has changed or
  // removed gets its new role first, so that the next reopening deals with it in that role.
  bool change_role(bool may_be_changed) REQUIRES(capture_mutex);
  // Whether an application has begun a transaction since, or another program has changed the files.
  Result<bool> is_touched() REQUIRES(capture_mutex);
  // Takes the locks over again, without a gap. kDiverged: they are gone, and the database has to be started anew.
  Status end() REQUIRES(capture_mutex);
  // After end(): what has happened to the database's own file.
  FileChange change() const REQUIRES(capture_mutex) { return change_; }
  // The database's file when it was parked. Only after is_touched() has found a change, and before end().
  FileInfo file_as_left() const REQUIRES(capture_mutex);

 private:
  class Locks;
  bool has_place() REQUIRES(capture_mutex);
  Result<std::unique_ptr<Mapping>> lock_for_other_role(bool is_changed) REQUIRES(capture_mutex);
  Result<bool> has_noted_wal() REQUIRES(capture_mutex);
  Result<bool> are_files_changed() REQUIRES(capture_mutex);
  Status let_go() REQUIRES(capture_mutex);
  Status end_as_primary() REQUIRES(capture_mutex);
  Status end_as_replica() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  WalIndexUse& wal_index_;
  Checkpointer& checkpointer_;
  ReplicaFiles& replica_;
  const std::shared_ptr<PlainFiles> plain_;
  std::shared_ptr<Locks> locks_ GUARDED_BY(capture_mutex);  // null: the database is open, or has no file
  FileChange change_ GUARDED_BY(capture_mutex) = FileChange::kNone;
};

// How many databases a process can park, by the kernel's limit on its mappings.
int64_t parked_databases_max(FileSystem& files);

}  // namespace litefs

// A database on a mount: applications lock the mount's files, and the node keeps everybody from the real ones.
//
// The databases of a mount can rest, as there the node is asked before anybody opens one. On a primary a database may
// rest when no application has its file open, no hot journal lies beside it, and all of it is captured; a WAL that was
// left there stays. On a replica the node is the WAL's writer: it may rest when nobody else has the wal-index open, and
// all of the log is applied.
//
// The node's locks go with the files (docs/internals/architecture.md section 12). So a program may write the real file
// past the mount while the database rests. The file is then not as it was noted, and is compared as a whole: what
// differs becomes one transaction on a primary, and on a replica what it is after a change while the node was stopped.
// Where such a program was killed, what it has left is recovered as at a start. As long as one has the file locked, the
// database goes on resting.
//
// Thread rule: as in FileSharing.
#pragma once

#include "db/files/cut_off.h"
#include "db/lifecycle/file_sharing.h"

namespace litefs {

// The two numbers are Sharing::replica_uid and replica_gid.
Sharing mount_sharing(std::optional<uint32_t> uid = {}, std::optional<uint32_t> gid = {});

class MountSharing final : public FileSharing {
 public:
  explicit MountSharing(DatabaseParts& parts) : FileSharing(parts) { fence_.use(cut_off_); }

  void start_evicted(Epoch epoch) override;
  Status restart_missing() REQUIRES(capture_mutex) override;
  Result<bool> take_removal(std::optional<int64_t> seen_ns) REQUIRES(capture_mutex) override;
  bool evict() REQUIRES(capture_mutex) override;
  Status reopen() REQUIRES(capture_mutex) override;

 private:
  bool begin_evicted(bool replica) REQUIRES(capture_mutex) override;
  bool primary_is_idle() REQUIRES(capture_mutex);
  bool wal_is_idle() REQUIRES(capture_mutex);
  bool replica_is_idle() REQUIRES(capture_mutex);
  // Whether the role has changed during the rest. The files follow at its end, as they would at a start.
  bool has_other_role() REQUIRES(capture_mutex);
  Result<bool> needs_recovery() REQUIRES(capture_mutex);
  // kDiverged: the files were changed meanwhile, and must be recovered.
  Status open_as_primary() REQUIRES(capture_mutex);
  Status open_as_replica() REQUIRES(capture_mutex);
  Status recover() REQUIRES(capture_mutex);

  CutOff cut_off_{env_, paths_};  // earlier mounts expire only when a new one has taken their place
  // That a primary's applications have left, with frames.
  std::optional<FileInfo> wal_at_rest_ GUARDED_BY(capture_mutex);
  // The end of a replica's WAL up to which its frames are in the file. The index forgets that in a rest.
  std::optional<WalAnchor> in_file_ GUARDED_BY(capture_mutex);
};

}  // namespace litefs

// A database of an embedded node: applications lock the real files, and ask the node through the VFS. They outlive the
// process that runs the node, so a start may have to take the database over. Thread rule: as in FileSharing.
#pragma once

#include "db/lifecycle/file_sharing.h"

namespace litefs {

Sharing vfs_sharing();

class VfsSharing final : public FileSharing {
 public:
  explicit VfsSharing(DatabaseParts& parts);

  Status start(Epoch epoch) override;
  // Starts without a fence, while other processes go on using the files (takeover.h). If `epoch` is 0 and the dead
  // owner was the primary, the database goes on capturing in its last epoch, until Lifecycle::become_replica().
  Status take_over(Epoch epoch);

 private:
  Status take_over_as_replica() REQUIRES(capture_mutex);
};

}  // namespace litefs

// `litefs restore -into-cluster`: a past state becomes the content of a database of the running primary.
//
//   1. The node uploads what it has. So the present state is in the store, and "now" can be restored.
//   2. Each state is restored into $TMPDIR and proved. A database that has it already is left alone.
//   3. Each file is imported (transfer/import.h), as one transaction. The archive of the application's files first
//      gets the present cursors (files/kept_cursors.h).
//   4. The node uploads again, and the store tells which transaction came last before each import.
//
// An error means that nothing has changed. If the command is killed in step 3, each database is as it was or wholly
// restored. Thread rule: one thread.
#pragma once

#include <chrono>
#include <string>

#include "import/database_import.h"
#include "operations/backup/restore.h"

namespace litefs {

struct ClusterRestoreRequest {
  // Its `force` allows a restore that cannot be undone, since the present state cannot be put into a store.
  RestoreRequest restore{};
  std::chrono::milliseconds wait = kImportWaitDefault;  // for applications, and for the store
  // For the commands that undo it, each with a space before it: the flags that name the node, and the store.
  std::string node_flags{};
  std::string store_flags{};
};

Result<RestoreReport> restore_into_cluster(FileSystem& files, const ClusterRestoreRequest& request,
                                           OperationContext& context);

}  // namespace litefs

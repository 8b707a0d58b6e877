// Copies a live database into a backup, range by range, while applications go on writing (db/page_copier.h).
// Thread rule: any thread that may block.
#pragma once

#include "backup/service/upload_queue.h"
#include "backup/write/data_writer.h"
#include "db/database.h"

namespace litefs {

struct SnapshotSource {
  std::shared_ptr<Database> database;
  // Of an earlier snapshot with the same page size. A range that has not changed since is not copied again.
  std::vector<StoredRange> earlier;
  uint32_t page_size = 0;
};

// Nothing: the database was deleted or replaced meanwhile. kCancelled: the queue is closed.
Result<std::optional<BackupSnapshot>> copy_snapshot(const SnapshotSource& source, DataWriter& writer,
                                                    UploadQueue& queue, const BackupEnvironment& environment);

}  // namespace litefs

// The archive of the application's files as the backup has it, read without a whole download.
//
// Thread rule: one thread that may block.
#pragma once

#include <memory>

#include "backup/read/backup_reader.h"
#include "files/archive.h"
#include "sql/immutable_vfs.h"

namespace litefs {

class PastArchive {
 public:
  static Result<std::unique_ptr<PastArchive>> open(const std::shared_ptr<PastDatabase>& state);

  Archive& archive() { return *archive_; }
  // SQLite says only that a read has failed. This puts the store's error in its place.
  Error explained(const Error& error) const;

 private:
  explicit PastArchive(const std::shared_ptr<PastDatabase>& state);

  ImmutableVfs vfs_;
  std::unique_ptr<Archive> archive_;
};

// As BackupReader::open(). But a file is stored a moment after the row that names it, so at a time the archive has the
// round that was under way then.
Result<std::shared_ptr<PastDatabase>> open_past_state(BackupReader& reader, const std::string& name,
                                                      const RestorePoint& point, const RestoreProgress& progress);

// Puts a closed SQLite file into rollback mode, with the commits of its WAL, as a state from the backup is.
Status leave_wal_mode(const std::string& path);

}  // namespace litefs

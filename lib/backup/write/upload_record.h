// DATA/uploaded: how far this data directory has uploaded. It is durable before each pack is sent.
//
// A power cut can take commits from a disk that the backup has. By this file a node tells that from a disk that was
// copied or put back (backup/service/stale_disk.h).
//
// FORMAT: the ids of the backup and the run, and the count of the run's packs; little-endian u64, overwritten in place.
// Thread rule: one thread.
#pragma once

#include "backup/format/object_id.h"
#include "backup/store/backup_environment.h"

namespace litefs {

class UploadRecord {
 public:
  static std::string path_in(const std::string& data_dir) { return data_dir + "/uploaded"; }

  // A file that cannot be read counts as missing.
  UploadRecord(const BackupEnvironment& environment, const std::string& data_dir);

  // The first pack that this directory has not sent. Nothing: it is not known to have uploaded to this backup.
  std::optional<ObjectId> next_pack(uint64_t backup) const;
  // A failure is logged, and holds up no upload.
  void set_next_pack(uint64_t backup, ObjectId next);

 private:
  Status write();

  const BackupEnvironment& env_;
  const std::string path_;
  std::unique_ptr<File> file_;
  uint64_t backup_ = 0;
  ObjectId next_;
  bool has_failed_ = false;
};

}  // namespace litefs

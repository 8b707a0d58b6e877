// Room on disk for what a restore or a regrouping must not hold in memory.
// Thread rule: one thread adds; once it is done, any threads read.
#pragma once

#include <memory>
#include <unordered_map>

#include "backup/store/backup_environment.h"

namespace litefs {

// A file without a name, which is made at the first append().
class ScratchFile {
 public:
  explicit ScratchFile(const BackupEnvironment& environment) : env_(environment) {}

  // Answers the offset.
  Result<uint64_t> append(ByteView bytes);
  Status read(uint64_t offset_bytes, MutableByteView out) const { return file_->read_exactly(offset_bytes, out); }

 private:
  const BackupEnvironment& env_;
  std::unique_ptr<File> file_;
  uint64_t size_bytes_ = 0;
};

// Sorts items into numbered buckets. Its memory is kMemoryBytes and a few words for each bucket: in the file, each
// block of a bucket names the one before it.
class ScratchBuckets {
 public:
  static constexpr size_t kMemoryBytes = 24u << 20;

  explicit ScratchBuckets(const BackupEnvironment& environment) : file_(environment) {}

  Status add(uint32_t bucket, ByteView item);
  // Calls `take` with blocks of whole items, in the order in which these were added.
  Status read(uint32_t bucket, const std::function<Status(ByteView)>& take) const;

 private:
  struct Block {
    uint64_t offset_bytes = 0;
    uint64_t size_bytes = 0;  // 0: there is none
  };
  struct Bucket {
    Block last;
    Bytes unwritten;
  };

  Status write(Bucket& bucket);

  ScratchFile file_;
  std::unordered_map<uint32_t, Bucket> buckets_;
  size_t memory_bytes_ = 0;
};

}  // namespace litefs

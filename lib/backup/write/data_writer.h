// Packs pieces into a run's data objects, and stores each when it is full. Thread rule: one thread at a time.
#pragma once

#include "backup/write/run.h"

namespace litefs {

class DataWriter {
 public:
  explicit DataWriter(BackupRun& run) : run_(run), codec_(run.fetcher().format()) {}

  // The piece is in the store only after flush().
  Result<PieceRef> add(ByteView content, Compression level);
  // Stores what is left, and answers the objects that were stored since the last call.
  Result<std::vector<ObjectBytes>> flush();
  // Forgets what was added since then.
  void discard() {
    object_.clear();
    stored_.clear();
  }

  // Adds a snapshot's table, and makes the snapshot refer to it and to its ranges' objects.
  Status add_table(const std::vector<StoredRange>& ranges, BackupSnapshot& snapshot);

 private:
  Status store();

  BackupRun& run_;
  PieceCodec codec_;
  ObjectId id_;
  Bytes object_;
  std::vector<ObjectBytes> stored_;
};

}  // namespace litefs

// Keeps a checkpoint from going on with a wal-index header that a restart of the WAL has outdated. SQLite before 3.51.3
// loses pages then (db/files/backfill_check.h). It is told of one connection's exclusive locks of the wal-index.
//
// Thread rule: the connection's.
#pragma once

#include <cstdint>

#include "sqlite/locks.h"

namespace litefs {

class CheckpointGuard {
 public:
  // The index's first block, which stays mapped as long as this is used.
  void set_index(const volatile void* block) { words_ = static_cast<const volatile uint32_t*>(block); }

  // After the connection has got the lock of this byte. False: it is to give it back, and be told SQLITE_BUSY, on
  // which a passive checkpoint ends without an error. Other checkpoints hold WAL_WRITE, so that nobody restarts.
  bool locked(uint64_t byte) {
    if (byte == kWalWriteLock) is_writer_ = true;
    if (byte == kWalCheckpointLock) {
      is_checkpointer_ = true;
      salt_ = salt();  // the header is read after this
    }
    return byte != wal_read_lock(0) || is_writer_ || salt() == salt_;
  }
  void unlocked(uint64_t byte) {
    if (byte == kWalCheckpointLock) is_checkpointer_ = false;
    if (byte != kWalWriteLock) return;
    is_writer_ = false;
    salt_ = salt();  // a checkpoint that has recovered the index reads the header anew
  }

  // Whether the connection holds WAL_WRITE for a transaction, not for a checkpoint or a recovery.
  bool is_in_transaction() const { return is_writer_ && !is_checkpointer_; }
  bool is_in_checkpoint() const { return is_checkpointer_; }

 private:
  static constexpr int kSaltWord = 8;  // each restart raises it
  uint32_t salt() const { return words_ != nullptr ? words_[kSaltWord] : 0; }

  const volatile uint32_t* words_ = nullptr;
  uint32_t salt_ = 0;
  bool is_writer_ = false;
  bool is_checkpointer_ = false;
};

}  // namespace litefs

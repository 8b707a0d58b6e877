// Makes all transactions on a pinned WAL (wal_pin.h) wait for a moment. They get no error, and need no busy timeout.
//
// Every transaction needs a read lock, and SQLite tries again by itself for ten seconds if it gets none
// (walTryBeginRead). So a pause holds all read locks. WAL_WRITE would not do: a transaction that has read already fails
// at once if that lock is taken.
//
// Thread rule: one thread at a time.
#pragma once

#include <bitset>
#include <chrono>

#include "sqlite/wal_checkpoint.h"

namespace litefs {

class WalPause {
 public:
  // `shm` holds READ0 shared, and from begin() to end() also WAL_CKPT.
  WalPause(File& shm, WalIndexWriter& index, Runtime& runtime) : shm_(shm), index_(index), runtime_(runtime) {}

  // Waits until no transaction is open. False: one lasts too long, and the pause has ended. `write_max`: how long a
  // write transaction may last; nobody else waits meanwhile.
  Result<bool> begin(std::chrono::milliseconds write_max);
  bool is_complete() const { return paused_.all(); }
  Status end();

 private:
  Result<bool> gather_read_locks(const WalProgress& before, std::chrono::milliseconds write_max);

  File& shm_;
  WalIndexWriter& index_;
  Runtime& runtime_;
  std::bitset<kWalReaders> paused_;  // the read locks that are held exclusively
};

}  // namespace litefs

// Keeps writers without the preloaded library out of a primary's WAL (durability.unguarded-writers: refuse).
//
// The bar is a shared lock on WAL_WRITE, so SQLite's own request for that lock fails with "database is locked". An
// exclusive lock on a byte beside it tells the library that it may take a turn (preload/write_turn.h). The kernel keeps
// both while the node is stalled. The node's own exclusive lock on WAL_WRITE goes through this class, so that there is
// no moment without either.
//
// Thread rule: any thread.
#pragma once

#include "base/mutex.h"
#include "sqlite/locks.h"

namespace litefs {

// For the bar of an evicted database, which overlaps with that of its pin. It lasts as long as the open file.
Status raise_parked_bar(File& shm);
// Whether a writer with the library has WAL_WRITE behind a bar.
Result<bool> has_write_turn(File& shm);

class WriteBar final : private LockClient {
 public:
  // The bar is down at first. `shm` outlives this object.
  explicit WriteBar(File& shm) : shm_(shm) {}

  // If a transaction is open, the bar is *due* instead, and goes up at the end of the next lock_writers().
  void raise();
  bool is_due();
  void lower();

  // WAL_WRITE for the node, with or without the bar. kBusy: somebody writes.
  Result<HeldLock> lock_writers() {
    return HeldLock::take(*this, LockFile::kShm, kWalWriteLock, 1, LockKind::kExclusive);
  }
  // Gives `heir` WAL_WRITE, and lowers the bar. After an error both are as before.
  Status hand_over(LockClient& heir);

 private:
  Status try_lock(LockFile file, uint64_t start, uint64_t length, LockKind kind) override;
  void settle() REQUIRES(mutex_);

  File& shm_;
  Mutex mutex_;  // a leaf
  bool is_wanted_ GUARDED_BY(mutex_) = false;
  bool is_up_ GUARDED_BY(mutex_) = false;
  bool is_exclusive_ GUARDED_BY(mutex_) = false;  // by lock_writers()
};

}  // namespace litefs

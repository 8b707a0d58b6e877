// Makes all transactions on a pinned WAL (wal_pin.h) wait. They get no error, and need no busy timeout.
//
// Every transaction needs a read lock, and SQLite tries again by itself for ten seconds if it gets none
// (walTryBeginRead). WAL_WRITE would not do: a transaction that has read already fails at once if that lock is taken.
//
// A *pause* holds all read locks, for the last pass of a checkpoint. The *brake* holds all but READ0, which no
// transaction can use while frames are left to copy. So another thread can apply the brake in the middle of a pass.
// After either of them comes a *gap*, in which each transaction that has waited tries again.
//
// Thread rule: begin() and end() by one thread at a time; the rest by any thread. The mutex is a leaf. It is held while
// the locks are gathered, which has a deadline.
#pragma once

#include <bitset>
#include <chrono>

#include "base/mutex.h"
#include "env/runtime.h"
#include "sqlite/wal_checkpoint.h"

namespace litefs {

class WalPause {
 public:
  // `shm` holds READ0 shared, and from begin() to end() also WAL_CKPT.
  WalPause(File& shm, WalIndexWriter& index, Runtime& runtime) : shm_(shm), index_(index), runtime_(runtime) {}

  struct Times {
    std::chrono::milliseconds write_max{};  // how long a write transaction may last; nobody else waits meanwhile
    std::chrono::milliseconds expected{};   // how long the pause will last
  };
  // Waits until no transaction is open, and takes over from the brake. False: one lasts too long; the pause has ended.
  Result<bool> begin(const Times& times);
  bool is_complete();
  Status end();

  enum class Braking {
    kApplied,
    kNotNow,     // there is a pause or a gap, or the brake is forbidden
    kFailed,     // transactions have not ended in time
    kLongReader  // it keeps the WAL from being restarted, so the brake would not help
  };
  Result<Braking> apply_brake();
  Status release_brake();
  // Releases the brake, and keeps it off until allow_brake(): the pin needs the read locks or the index for itself.
  Status forbid_brake();
  void allow_brake();
  // Ends a pause or the brake before SQLite gives up. Answers whether transactions still wait.
  Result<bool> end_if_overdue();

  // last_safe_frame(), without harm to the locks that are held here. Also maps the index up to `frame`.
  Result<uint32_t> prepare_copy(LockClient& locks, uint32_t frame);

 private:
  Result<bool> has_long_reader(const WalProgress& progress) REQUIRES(mutex_);
  Result<bool> take_locks(const WalProgress& before, std::chrono::milliseconds write_max, bool takes_read0)
      REQUIRES(mutex_);
  Result<bool> gather_read_locks(const WalProgress& before, std::chrono::milliseconds write_max, bool takes_read0)
      REQUIRES(mutex_);
  Status unlock() REQUIRES(mutex_);
  bool is_braking() const REQUIRES(mutex_) { return paused_.any() && !paused_[0]; }

  File& shm_;
  WalIndexWriter& index_;
  Runtime& runtime_;
  Mutex mutex_;
  std::bitset<kWalReaders> paused_ GUARDED_BY(mutex_);  // the read locks that are held exclusively
  Runtime::TimePoint held_since_ GUARDED_BY(mutex_);
  Runtime::TimePoint gap_until_ GUARDED_BY(mutex_);
  bool is_brake_forbidden_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs

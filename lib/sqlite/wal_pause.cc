#include "sqlite/wal_pause.h"

#include <algorithm>

namespace litefs {
namespace {

// How long new transactions wait for the old ones to end.
constexpr std::chrono::milliseconds kGatherMax{20};
constexpr std::chrono::microseconds kGatherPause{20};

}  // namespace

Result<bool> WalPause::begin(std::chrono::milliseconds write_max) {
  const std::optional<WalProgress> progress = TRY(read_wal_progress(shm_));
  if (!progress) return false;
  const WalCheckpointInfo info = index_.checkpoint_info();
  for (int i = 1; i < kWalReaders; ++i) {
    const bool is_old = info.read_marks[i] <= progress->backfilled && info.read_marks[i] < progress->header.max_frame;
    if (is_old && TRY(shm_.is_locked(wal_read_lock(i), 1))) return false;  // a long reader
  }
  Result<bool> gathered = gather_read_locks(*progress, write_max);
  if (!gathered.ok() || !gathered.value()) TRY(end());
  return gathered;
}

// A writer leaves its read lock only for microseconds. So all read locks are held shared, which keeps their marks as
// they are. Those that the node gets for itself are marked one frame ahead: from the next commit on they have the
// highest mark, and every new transaction wants one of them.
//
// Mark 1 is never ahead. A user who may only read cannot set a mark. SQLite lets that user wait for a locked mark
// within the WAL, but fails with SQLITE_READONLY_CANTINIT if there is none.
Result<bool> WalPause::gather_read_locks(const WalProgress& before, std::chrono::milliseconds write_max) {
  const Runtime::TimePoint began = runtime_.now();
  Runtime::TimePoint until = began + kGatherMax;
  for (;;) {
    const std::optional<WalProgress> now = TRY(read_wal_progress(shm_));
    if (!now) return false;
    for (int i = kWalReaders - 1; i > 0; --i) {
      if (paused_[i]) continue;
      paused_[i] = shm_.try_lock(wal_read_lock(i), 1, LockKind::kExclusive).ok();
      if (!paused_[i]) static_cast<void>(shm_.try_lock(wal_read_lock(i), 1, LockKind::kShared).ok());
    }
    const WalCheckpointInfo info = index_.checkpoint_info();
    uint32_t ahead = before.header.max_frame + 1;
    for (int i = 1; i < kWalReaders; ++i) {
      if (!paused_[i] && info.read_marks[i] != kReadMarkUnused) ahead = std::max(ahead, info.read_marks[i] + 1);
    }
    for (int i = 1; i < kWalReaders; ++i) {
      if (paused_[i]) index_.set_read_mark(i, i == 1 ? 0 : ahead);
    }
    paused_[0] = paused_.count() == kWalReaders - 1 && shm_.try_lock(wal_read_lock(0), 1, LockKind::kExclusive).ok();
    if (paused_.all()) return true;
    const bool is_writing = now->header.max_frame < ahead && TRY(shm_.is_locked(kWalWriteLock, 1));
    if (is_writing && runtime_.now() < began + write_max) until = runtime_.now() + kGatherMax;
    if (runtime_.now() >= until) return false;
    runtime_.sleep_for(kGatherPause);
  }
}

// All read locks go at once, or a writer would find some still taken, and not restart the WAL. WAL_CKPT pins the WAL
// until READ0 is back.
Status WalPause::end() {
  for (int i = 1; i < kWalReaders; ++i) {
    if (paused_[i]) index_.set_read_mark(i, i == 1 ? 0 : kReadMarkUnused);
  }
  paused_.reset();
  TRY(shm_.try_lock(wal_read_lock(0), kWalReaders, LockKind::kNone));
  return shm_.try_lock(wal_read_lock(0), 1, LockKind::kShared);
}

}  // namespace litefs

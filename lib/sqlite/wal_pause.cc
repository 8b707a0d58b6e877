#include "sqlite/wal_pause.h"

#include <algorithm>

namespace litefs {
namespace {

// How long new transactions wait for the old ones to end.
constexpr std::chrono::milliseconds kGatherMax{20};
constexpr std::chrono::microseconds kGatherPause{20};
// One thread applies the brakes of all databases.
constexpr std::chrono::milliseconds kBrakeWriteMax{100};
// SQLite gives up after ten seconds without a read lock.
constexpr std::chrono::milliseconds kBrakeMax{5000};
constexpr std::chrono::milliseconds kExpectedWaitMax{7500};
constexpr std::chrono::milliseconds kWaitMax{8500};
// SQLite's sleep between two tries grows with its wait: 70 ms after one second, and 290 ms after 8.5.
constexpr int kWaitPerGap = 12;
constexpr std::chrono::milliseconds kGapMax{500};

}  // namespace

Result<bool> WalPause::begin(const Times& times) {
  std::chrono::nanoseconds gap{0};
  {
    MutexLock lock(mutex_);
    if (is_braking() && runtime_.now() - held_since_ + times.expected > kExpectedWaitMax) TRY(unlock());
    gap = gap_until_ - runtime_.now();
  }
  if (gap.count() > 0) runtime_.sleep_for(std::chrono::ceil<std::chrono::microseconds>(gap));
  MutexLock lock(mutex_);
  const std::optional<WalProgress> progress = TRY(read_wal_progress(shm_));
  if (!progress || TRY(has_long_reader(*progress))) return false;
  return take_locks(*progress, times.write_max, true);
}

bool WalPause::is_complete() {
  MutexLock lock(mutex_);
  return paused_.all();
}

Status WalPause::end() {
  MutexLock lock(mutex_);
  return paused_.any() ? unlock() : Status();
}

Result<WalPause::Braking> WalPause::apply_brake() {
  MutexLock lock(mutex_);
  if (paused_.any() || is_brake_forbidden_ || runtime_.now() < gap_until_) return Braking::kNotNow;
  const std::optional<WalProgress> progress = TRY(read_wal_progress(shm_));
  if (!progress || progress->frames_left() == 0) return Braking::kNotNow;
  // A reader with READ0 has begun before the WAL's first frame, and lets no checkpoint copy anything.
  if (TRY(has_long_reader(*progress)) || TRY(shm_.is_locked(wal_read_lock(0), 1))) return Braking::kLongReader;
  return TRY(take_locks(*progress, kBrakeWriteMax, false)) ? Braking::kApplied : Braking::kFailed;
}

Status WalPause::release_brake() {
  MutexLock lock(mutex_);
  return is_braking() ? unlock() : Status();
}

Status WalPause::forbid_brake() {
  MutexLock lock(mutex_);
  is_brake_forbidden_ = true;
  return is_braking() ? unlock() : Status();
}

void WalPause::allow_brake() {
  MutexLock lock(mutex_);
  is_brake_forbidden_ = false;
}

// The pass of a pause may go on: each transaction that begins now sees all frames that the pass copies.
Result<bool> WalPause::end_if_overdue() {
  MutexLock lock(mutex_);
  if (paused_.any() && runtime_.now() - held_since_ >= (is_braking() ? kBrakeMax : kWaitMax)) TRY(unlock());
  return paused_.any();
}

Result<uint32_t> WalPause::prepare_copy(LockClient& locks, uint32_t frame) {
  MutexLock lock(mutex_);
  TRY(index_.map_to(frame));
  return paused_.any() ? Result<uint32_t>(frame) : last_safe_frame(index_, locks, frame);
}

// Whether a reader is still there that the last pass has stopped at.
Result<bool> WalPause::has_long_reader(const WalProgress& progress) {
  const WalCheckpointInfo info = index_.checkpoint_info();
  for (int i = 1; i < kWalReaders; ++i) {
    const bool is_old = info.read_marks[i] <= progress.backfilled && info.read_marks[i] < progress.header.max_frame;
    if (is_old && TRY(shm_.is_locked(wal_read_lock(i), 1))) return true;
  }
  return false;
}

// Takes all of the locks, or none.
Result<bool> WalPause::take_locks(const WalProgress& before, std::chrono::milliseconds write_max, bool takes_read0) {
  if (paused_.none()) held_since_ = runtime_.now();
  Result<bool> gathered = gather_read_locks(before, write_max, takes_read0);
  if (!gathered.ok() || !gathered.value()) TRY(unlock());
  return gathered;
}

// A writer leaves its read lock only for microseconds. So all read locks are held shared, which keeps their marks as
// they are. Those that the node gets for itself are marked one frame ahead: from the next commit on they have the
// highest mark, and every new transaction wants one of them.
//
// Mark 1 is never ahead. A user who may only read cannot set a mark. SQLite lets that user wait for a locked mark
// within the WAL, but fails with SQLITE_READONLY_CANTINIT if there is none.
Result<bool> WalPause::gather_read_locks(const WalProgress& before, std::chrono::milliseconds write_max,
                                         bool takes_read0) {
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
    if (paused_.count() == kWalReaders - 1) {
      paused_[0] = takes_read0 && shm_.try_lock(wal_read_lock(0), 1, LockKind::kExclusive).ok();
      if (paused_[0] || !takes_read0) return true;
    }
    const bool is_writing = now->header.max_frame < ahead && TRY(shm_.is_locked(kWalWriteLock, 1));
    if (is_writing && runtime_.now() < began + write_max) until = runtime_.now() + kGatherMax;
    if (runtime_.now() >= until) return false;
    runtime_.sleep_for(kGatherPause);
  }
}

// All read locks go at once, or a writer would find some still taken, and not restart the WAL. WAL_CKPT pins the WAL
// until READ0 is back.
Status WalPause::unlock() {
  for (int i = 1; i < kWalReaders; ++i) {
    if (paused_[i]) index_.set_read_mark(i, i == 1 ? 0 : kReadMarkUnused);
  }
  const bool had_read0 = paused_[0];
  paused_.reset();
  const Runtime::TimePoint now = runtime_.now();
  gap_until_ = now + std::min<std::chrono::nanoseconds>((now - held_since_) / kWaitPerGap, kGapMax);
  if (!had_read0) return shm_.try_lock(wal_read_lock(1), kWalReaders - 1, LockKind::kNone);
  TRY(shm_.try_lock(wal_read_lock(0), kWalReaders, LockKind::kNone));
  return shm_.try_lock(wal_read_lock(0), 1, LockKind::kShared);
}

}  // namespace litefs

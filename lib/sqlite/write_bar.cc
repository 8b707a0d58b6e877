#include "sqlite/write_bar.h"

#include "preload/protocol.h"

namespace litefs {
namespace {

// They are locked exclusively, because under gVisor a test misses the node's shared locks.
constexpr uint64_t kPinnedBarByte = kWriteBarFirstByte;
constexpr uint64_t kParkedBarByte = kWriteBarFirstByte + 1;
static_assert(kWriteBarBytes == 2 && kWriteLockByte == kWalWriteLock);

// The sign first: a writer with the library must not find WAL_WRITE barred without it.
Status take_bar(File& shm, uint64_t sign_byte) {
  TRY(shm.try_lock(sign_byte, 1, LockKind::kExclusive));
  return shm.try_lock(kWalWriteLock, 1, LockKind::kShared);
}

}  // namespace

Status raise_parked_bar(File& shm) { return take_bar(shm, kParkedBarByte); }

Result<bool> has_write_turn(File& shm) { return shm.is_locked(kWriteTurnByte, 1); }

void WriteBar::raise() {
  MutexLock lock(mutex_);
  is_wanted_ = true;
  settle();
}

bool WriteBar::is_due() {
  MutexLock lock(mutex_);
  return is_wanted_ && !is_up_;
}

void WriteBar::lower() {
  MutexLock lock(mutex_);
  is_wanted_ = false;
  settle();
}

// Brings the locks to what is wanted, unless the node itself has WAL_WRITE.
void WriteBar::settle() {
  if (is_exclusive_) return;
  is_up_ = is_wanted_ && take_bar(shm_, kPinnedBarByte).ok();
  if (!is_wanted_) static_cast<void>(shm_.try_lock(kPinnedBarByte, 1, LockKind::kNone).ok());
  if (!is_up_) static_cast<void>(shm_.try_lock(kWalWriteLock, 1, LockKind::kNone).ok());
}

Status WriteBar::try_lock(LockFile /*file*/, uint64_t /*start*/, uint64_t /*length*/, LockKind kind) {
  MutexLock lock(mutex_);
  if (kind == LockKind::kNone) {
    is_exclusive_ = false;
    settle();
    return {};
  }
  if (is_exclusive_) return Error(ErrorCode::kBusy, "the node itself has the write lock of " + shm_.path());
  TRY(shm_.try_lock(kWalWriteLock, 1, LockKind::kExclusive));
  is_exclusive_ = true;
  return {};
}

// The lock passes from one open file to the other while both have it shared.
Status WriteBar::hand_over(LockClient& heir) {
  const HeldLock writers = TRY(lock_writers());
  MutexLock lock(mutex_);
  TRY(shm_.try_lock(kPinnedBarByte, 1, LockKind::kNone));
  TRY(shm_.try_lock(kWalWriteLock, 1, LockKind::kShared));
  TRY(heir.try_lock(LockFile::kShm, kWalWriteLock, 1, LockKind::kShared));
  Status taken = shm_.try_lock(kWalWriteLock, 1, LockKind::kNone);
  if (taken.ok()) taken = heir.try_lock(LockFile::kShm, kWalWriteLock, 1, LockKind::kExclusive);
  if (taken.ok()) {
    is_wanted_ = false;
    return {};
  }
  TRY(shm_.try_lock(kWalWriteLock, 1, LockKind::kShared));
  TRY(heir.try_lock(LockFile::kShm, kWalWriteLock, 1, LockKind::kNone));
  return taken;
}

}  // namespace litefs

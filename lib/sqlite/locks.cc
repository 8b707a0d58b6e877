#include "sqlite/locks.h"

#include <utility>

#include "env/lock_kinds.h"
#include "env/process.h"

namespace litefs {
namespace {

static_assert(TwinLock::kByte == kDmsByte);

class DirectLockClient final : public LockClient {
 public:
  DirectLockClient(FileSystem& files, const std::string& path, std::unique_ptr<File> database)
      : files_(files), path_(path), database_(std::move(database)) {}

  Status try_lock(LockFile file, uint64_t start, uint64_t length, LockKind kind) override {
    if (file == LockFile::kDatabase) return database_->try_lock(start, length, kind);
    if (!shm_) shm_ = TRY(files_.open(path_ + "-shm", OpenMode::kCreate));
    return shm_->try_lock(start, length, kind);
  }

 private:
  FileSystem& files_;
  const std::string path_;
  std::unique_ptr<File> database_;
  std::unique_ptr<File> shm_;
};

}  // namespace

Result<bool> is_written_by(File& database, pid_t process) { return has_exclusive_lock(database.fd(), process); }

Result<std::unique_ptr<LockClient>> direct_lock_client(FileSystem& files, const std::string& database_path) {
  return direct_lock_client(files, database_path, database_path);
}

Result<std::unique_ptr<LockClient>> direct_lock_client(FileSystem& files, const std::string& database_path,
                                                       const std::string& file_path) {
  std::unique_ptr<File> database = TRY(files.open(file_path, OpenMode::kReadWrite));
  return std::unique_ptr<LockClient>(new DirectLockClient(files, database_path, std::move(database)));
}

Result<HeldLock> HeldLock::take(LockClient& locks, LockFile file, uint64_t start, uint64_t length, LockKind kind) {
  TRY(locks.try_lock(file, start, length, kind));
  return HeldLock(locks, file, start, length);
}

HeldLock::HeldLock(HeldLock&& other) noexcept
    : locks_(std::exchange(other.locks_, nullptr)), file_(other.file_), start_(other.start_), length_(other.length_) {}

HeldLock& HeldLock::operator=(HeldLock&& other) noexcept {
  if (this != &other) {
    release();
    locks_ = std::exchange(other.locks_, nullptr);
    file_ = other.file_;
    start_ = other.start_;
    length_ = other.length_;
  }
  return *this;
}

HeldLock::~HeldLock() { release(); }

Status HeldLock::convert(LockKind kind) { return locks_->try_lock(file_, start_, length_, kind); }

void HeldLock::release() {
  // Giving back a lock that is held fails only for a descriptor that is gone, and its locks went
  // with it.
  if (locks_) (void)locks_->try_lock(file_, start_, length_, LockKind::kNone);
  locks_ = nullptr;
}

Result<HeldLock> take_shared(LockClient& locks) {
  HeldLock pending = TRY(HeldLock::take(locks, LockFile::kDatabase, kPendingByte, 1, LockKind::kShared));
  return HeldLock::take(locks, LockFile::kDatabase, kSharedFirst, kSharedSize, LockKind::kShared);
}

// An index that nobody uses is a killed process's, and old. A shared DMS would make the next connection take it for
// valid.
Result<WalWriteLocks> lock_out_wal_writers(LockClient& locks) {
  static_assert(kWalCheckpointLock == kWalWriteLock + 1);
  Result<HeldLock> dms = HeldLock::take(locks, LockFile::kShm, kDmsByte, 1, LockKind::kExclusive);
  const bool is_in_use = !dms.ok() && dms.error().code() == ErrorCode::kBusy;
  if (is_in_use) dms = HeldLock::take(locks, LockFile::kShm, kDmsByte, 1, LockKind::kShared);
  HeldLock held = TRY(std::move(dms));
  HeldLock writers = TRY(HeldLock::take(locks, LockFile::kShm, kWalWriteLock, 2, LockKind::kExclusive));
  return WalWriteLocks{std::move(held), std::move(writers), is_in_use};
}

}  // namespace litefs

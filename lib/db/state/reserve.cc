#include "db/state/reserve.h"

#include <algorithm>

namespace litefs {
namespace {

constexpr uint64_t kReserveBytes = 256u << 10;
// Twice the size at which SQLite checkpoints a WAL by default.
constexpr uint64_t kWalReserveBytes = 8u << 20;
constexpr uint64_t kWalReserveShare = 32;

// It leaves half of the free space alone, so the reserve itself fills no disk.
Status grow_wal_reserve(File& file) {
  const uint64_t capacity_bytes = TRY(file.capacity_bytes());
  const uint64_t room_bytes = TRY(file.free_bytes()) + TRY(file.info()).size_bytes;
  return file.allocate(0, std::min({kWalReserveBytes, capacity_bytes / kWalReserveShare, room_bytes / 2}));
}

}  // namespace

void Reserve::fill() {
  Result<std::unique_ptr<File>> file = files_.open(path_, OpenMode::kCreate);
  if (file.ok() && file.value()->allocate(0, kReserveBytes).ok() && holds_a_wal_)
    static_cast<void>(grow_wal_reserve(*file.value()).ok());
}

Status Reserve::release() { return TRY(files_.open(path_, OpenMode::kReadWrite))->truncate(0); }

Status Reserve::lend(const std::function<Status()>& write, bool refill) {
  Status written = write();
  if (written.ok() || written.error().code() != ErrorCode::kNoSpace || !release().ok()) return written;
  written = write();
  if (refill) fill();  // for the next one, as far as what was written has made room itself
  return written;
}

}  // namespace litefs

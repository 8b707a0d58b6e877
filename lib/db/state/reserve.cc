#include "db/state/reserve.h"

namespace litefs {
namespace {
constexpr uint64_t kReserveBytes = 256u << 10;
}

void Reserve::fill() {
  Result<std::unique_ptr<File>> file = files_.open(path_, OpenMode::kCreate);
  if (file.ok()) static_cast<void>(file.value()->allocate(0, kReserveBytes).ok());
}

Status Reserve::lend(const std::function<Status()>& write, bool refill) {
  Status written = write();
  if (written.ok() || written.error().code() != ErrorCode::kNoSpace) return written;
  std::unique_ptr<File> file = TRY(files_.open_if_there(path_, OpenMode::kReadWrite));
  if (!file) return written;
  TRY(file->truncate(0));
  written = write();
  if (refill) fill();  // for the next one, as far as what was written has made room itself
  return written;
}

}  // namespace litefs

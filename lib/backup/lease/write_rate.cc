#include "backup/lease/write_rate.h"

#include <chrono>

namespace litefs {

Status write_within_rate(Runtime& runtime, const ObjectWrite& write) {
  // The stores do not say whether a refused write counts, so the whole second passes after a refusal.
  constexpr std::chrono::milliseconds kWriteSpacing{1100};
  Status written = write();
  if (written.ok() || written.error().code() != ErrorCode::kUnavailable) return written;
  runtime.sleep_for(kWriteSpacing);
  return write();
}

}  // namespace litefs

#include "backup/lease/write_rate.h"

#include <chrono>

namespace litefs {
namespace {

// The stores do not say whether a refused write counts, so the whole second passes after one.
constexpr std::chrono::milliseconds kWriteSpacing{1100};
// A second, less the time in which a node learns of a write and has its own refused.
constexpr std::chrono::milliseconds kRaceBeginsAfter{600};
constexpr std::chrono::milliseconds kRacePause{20};

bool may_be_too_soon(const Status& written) {
  return !written.ok() && written.error().code() == ErrorCode::kUnavailable;
}

Status repeat_if_too_soon(Runtime& runtime, const Status& written, const ObjectWrite& write) {
  if (!may_be_too_soon(written)) return written;
  runtime.sleep_for(kWriteSpacing);
  return write();
}

}  // namespace

Status write_within_rate(Runtime& runtime, const ObjectWrite& write) {
  return repeat_if_too_soon(runtime, write(), write);
}

Status write_first_within_rate(Runtime& runtime, const ObjectWrite& write) {
  Status written = write();
  const Runtime::TimePoint race_end = runtime.now() + kWriteSpacing;
  for (auto pause = kRaceBeginsAfter; may_be_too_soon(written) && runtime.now() < race_end; pause = kRacePause) {
    runtime.sleep_for(pause);
    written = write();
  }
  return repeat_if_too_soon(runtime, written, write);
}

}  // namespace litefs

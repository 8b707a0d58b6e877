#include "serve/database/wal_brake.h"

#include <utility>

namespace litefs {
namespace {

// For so long after a commit the next one is expected, which the capture may tell of too late.
constexpr int64_t kWrittenLatelyNs = 200'000'000;
// In parts of the limit: what writers may add beyond it before the brake is applied, and before it is applied again.
constexpr uint64_t kFirstAllowanceParts = 4;
constexpr uint64_t kNextAllowanceParts = 16;

}  // namespace

Result<WalBrake::Pause> WalBrake::step(WalPin& pin, bool is_checkpointed) {
  const std::optional<WalProgress> progress = TRY(pin.index());
  const bool is_needless = !is_checkpointed || (progress && progress->frames_left() == 0);
  if (is_needless) TRY(pin.pause().release_brake());
  const bool is_held = TRY(pin.pause().end_if_overdue());
  if (is_held) return Pause(kBusyPause);
  if (is_needless) return Pause();
  const int64_t now_ns = clock_.monotonic_ns();
  if (progress && progress->header != seen_) {
    if (std::exchange(seen_, progress->header).salts != progress->header.salts) brake_at_bytes_ = 0;
    changed_ns_ = now_ns;
  }
  if (now_ns - changed_ns_ >= kWrittenLatelyNs) return Pause(kQuietPause);
  return brake_if_due(pin, seen_);
}

Result<WalBrake::Pause> WalBrake::brake_if_due(WalPin& pin, const WalIndexHeader& header) {
  const uint64_t size_bytes = uint64_t{header.max_frame} * (header.page_size + kWalFrameHeaderBytes);
  if (size_bytes < wal_bytes_max_) return Pause(kBusyPause);
  if (brake_at_bytes_ == 0) brake_at_bytes_ = size_bytes + wal_bytes_max_ / kFirstAllowanceParts;
  if (size_bytes < brake_at_bytes_) return Pause(kBusyPause);
  const WalPause::Braking braking = TRY(pin.pause().apply_brake());
  if (braking == WalPause::Braking::kNotNow) return Pause(kBusyPause);
  if (braking == WalPause::Braking::kFailed) return Pause(back_off_.next());
  back_off_.reset();
  const bool is_applied = braking == WalPause::Braking::kApplied;
  brake_at_bytes_ = size_bytes + wal_bytes_max_ / (is_applied ? kNextAllowanceParts : kFirstAllowanceParts);
  return Pause(kBusyPause);
}

}  // namespace litefs

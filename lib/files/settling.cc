#include "files/settling.h"

#include <poll.h>

#include <algorithm>
#include <utility>

#include "files/place.h"

namespace litefs {
namespace {

constexpr int64_t kFreeMaxMs = 250;
constexpr int64_t kFreeWithStoreMaxMs = 10;
constexpr int64_t kShortPassMs = 50;
constexpr int64_t kRunningPerPausedMs = 4;
constexpr int64_t kLateMaxMs = 1000;
constexpr int kLatePassesMin = 4;

}  // namespace

void Settling::begin() {
  enter(Phase::kFree);
  may_pause_ = application_ != nullptr;
}

void Settling::end() { enter(Phase::kOver); }

void Settling::enter(Phase phase) {
  const int64_t now_ms = steady_ms();
  if (std::exchange(phase_, phase) == Phase::kPaused) {
    application_->resume();
    next_pause_ms_ = now_ms + kRunningPerPausedMs * std::min(now_ms - phase_since_ms_ + 1, pause_max_ms_);
  }
  passes_ = 0;
  phase_since_ms_ = pass_since_ms_ = now_ms;
}

// Files that are only written whole do little harm in a late round, and so are worth no long pause.
bool Settling::wants_pause(bool has_store, int64_t pass_ms) const {
  const int64_t now_ms = steady_ms();
  if (!may_pause_ || now_ms < next_pause_ms_) return false;
  if (has_store) return now_ms - phase_since_ms_ >= kFreeWithStoreMaxMs;
  return now_ms - phase_since_ms_ >= kFreeMaxMs && pass_ms < kShortPassMs;
}

void Settling::go_on(bool has_store) {
  const int64_t now_ms = steady_ms(), pass_ms = now_ms - std::exchange(pass_since_ms_, now_ms);
  // The first pass has had all that has gathered, and tells nothing about the next.
  if (++passes_ == 1 && is_free()) phase_since_ms_ = now_ms;
  const int64_t phase_ms = now_ms - phase_since_ms_;
  if (phase_ == Phase::kPaused) {
    if (phase_ms >= pause_max_ms_ || (passes_ > kLatePassesMin && phase_ms >= kFreeMaxMs)) enter(Phase::kLate);
  } else if (is_late()) {
    if (phase_ms >= kLateMaxMs && passes_ >= kLatePassesMin) enter(Phase::kOver);
  } else if (wants_pause(has_store, pass_ms)) {
    may_pause_ = false;
    if (application_->pause(pause_max_ms_)) enter(Phase::kPaused);
  } else if (may_pause_ && has_store) {
    // Passes until the next pause would only fill the scratch file.
    if (phase_ms >= kFreeWithStoreMaxMs)
      poll(nullptr, 0, static_cast<int>(std::max<int64_t>(next_pause_ms_ - now_ms, 0)));
  } else if (phase_ms >= kFreeMaxMs) {
    enter(Phase::kLate);
  }
}

}  // namespace litefs

#include "operations/changes/retries.h"

#include <thread>

namespace litefs::following {

Status Retries::pause_after(const Error& failure) {
  const auto now = std::chrono::steady_clock::now();
  const bool is_first = pauses_.last().count() == 0;
  if (is_first) first_failure_ = now;
  const auto left = patience_.failing_max - std::chrono::duration_cast<Backoff::Pause>(now - first_failure_);
  if (left.count() <= 0) return failure;
  if (is_first || failure.message() != last_warning_) patience_.warn(failure.message() + "; trying again");
  last_warning_ = failure.message();
  for (auto pause = std::min(pauses_.next(), left); pause.count() > 0; pause -= kPauseMin) {
    std::this_thread::sleep_for(kPauseMin);
    TRY(patience_.check_stop());
  }
  return {};
}

}  // namespace litefs::following

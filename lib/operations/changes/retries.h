// Paces the attempts to reach a node or a webhook, and tells the user why they fail.
// Thread rule: one thread.
#pragma once

#include <chrono>
#include <functional>

#include "base/backoff.h"
#include "base/result.h"

namespace litefs::following {

struct Patience {
  std::function<void(const std::string&)> warn;
  std::function<Status()> check_stop;  // kCancelled: the work is to end
  std::chrono::milliseconds failing_max;
};

class Retries {
 public:
  Retries(const Patience& patience, Backoff::Pause pause_max) : patience_(patience), pauses_(kPauseMin, pause_max) {}

  // Waits for the next attempt. Returns `failure` if attempts have failed for too long, and kCancelled at a stop.
  Status pause_after(const Error& failure);
  void note_success() { pauses_.reset(); }

 private:
  static constexpr Backoff::Pause kPauseMin{100};

  const Patience& patience_;
  Backoff pauses_;
  std::chrono::steady_clock::time_point first_failure_;
  std::string last_warning_;
};

}  // namespace litefs::following

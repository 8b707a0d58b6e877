// How the serving threads wait for the next request (docs/internals/fuse.md section 5).
//
// An application that is alone sends its requests one after the other, microseconds apart. To wake a thread for each
// takes longer than to serve it, above all in a virtual machine, where the processor has to be woken first. So one
// thread serves such an application, and polls the device for a moment before it sleeps. These two classes say when.
//
// Thread rule: the owner serialises.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "fuse/kernel/quiet_thread.h"

namespace litefs {

// Whether the requests come from one caller at a time.
class Callers {
 public:
  static constexpr unsigned kRequestsInRow = 3;
  static constexpr std::chrono::milliseconds kCrowdedFor{100};

  // A request is taken whose answer `thread` waits for; 0: one outside of our pid namespace, which may be any.
  // `others_served`: other such requests are being served.
  void note(uint32_t thread, bool others_served, Deadline now) {
    const bool is_same = thread != 0 && thread == last_;
    if (!is_same && others_served) crowded_until_ = now + kCrowdedFor;
    in_row_ = is_same && now >= crowded_until_ ? std::min(in_row_ + 1, kRequestsInRow) : 1;
    last_ = thread;
  }
  bool is_one() const { return in_row_ == kRequestsInRow; }

 private:
  uint32_t last_ = 0;
  unsigned in_row_ = 0;
  Deadline crowded_until_;
};

// Whether to poll pays. It does not where requests are far apart, or where the caller needs the poller's processor.
// Then polls become rare, and take at most kPollMax for kSkipsMax requests.
class PollBackoff {
 public:
  static constexpr std::chrono::microseconds kPollMax{200};
  static constexpr unsigned kSkipsMax = 64;
  // A poll in vain is the end of a burst, and no failure, behind so many that have found a request.
  static constexpr unsigned kBurstMin = 3;

  // Asked once for each wait.
  bool may_poll() {
    if (skips_left_ == 0) return true;
    --skips_left_;
    return false;
  }
  void polled(bool found) {
    if (found) {
      found_in_row_ = std::min(found_in_row_ + 1, kBurstMin);
      return;
    }
    skips_ = found_in_row_ == kBurstMin ? 0 : std::clamp(2 * skips_, 1u, kSkipsMax);
    skips_left_ = skips_;
    found_in_row_ = 0;
  }

 private:
  unsigned found_in_row_ = 0;
  unsigned skips_ = 0;
  unsigned skips_left_ = 0;
};

}  // namespace litefs

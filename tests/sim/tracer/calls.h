// What the simulator offers to the story, and to the library that its processes preload.
#pragma once

#include <cstdint>

namespace litefs::sim {

// Takes a command as text (Kernel::control), and returns a number.
inline constexpr long kControlCall = 7000;
// Lets another thread run.
inline constexpr long kSwitchCall = 7001;

// What the running thread can read without a system call.
struct SharedPage {
  int64_t monotonic_ns;
  int64_t wall_ns;
  int64_t clock_reads_left;  // then it has to make a call, so that the time goes on
  int64_t locks_left;        // and unlocks; then it has to make kSwitchCall
};
inline constexpr const char* kSharedPagePath = "/dev/shm/page";

}  // namespace litefs::sim

// What the simulator offers to the story, and to the library that its processes preload.
#pragma once

#include <cstdint>

namespace litefs::sim {

// Takes a command as text (Kernel::control), and returns a number.
inline constexpr long kControlCall = 7000;
// Lets another thread run. Returns after how many locks and unlocks the process should call it again.
inline constexpr long kSwitchCall = 7001;

// The clocks of the running thread's machine, in nanoseconds, to be read without a system call.
struct SharedClocks {
  int64_t monotonic;
  int64_t wall;
  int64_t reads_left;  // then the thread has to make a call, so that the time goes on
};
inline constexpr const char* kSharedClocksPath = "/dev/shm/clocks";

}  // namespace litefs::sim

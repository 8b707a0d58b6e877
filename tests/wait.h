// How long a test waits: until what it waits for has come, under the limit of its case.
//
// No test depends on how fast the machine is. So a wait has no time limit of its own, and a case has a generous one. A
// wait that reaches it fails with its own words. A case that hangs elsewhere ends the program (doctest.cc).
// Thread rule: any thread.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdlib>

namespace litefs::test {

inline constexpr int kCaseSecondsMax = 300;
// Of a program that has no cases, such as a benchmark.
inline constexpr int kProgramSecondsMax = 1500;

inline std::chrono::seconds time_limit(int default_seconds) {
  const char* given = std::getenv("LITEFS_TEST_LIMIT_S");
  return std::chrono::seconds(given ? std::max(1, std::atoi(given)) : default_seconds);
}

// Each case sets it as it begins.
inline std::atomic<std::chrono::steady_clock::time_point> current_deadline =
    std::chrono::steady_clock::now() + time_limit(kProgramSecondsMax);

inline std::chrono::steady_clock::time_point case_deadline() { return current_deadline; }

// What is left for a wait; what comes after the limit still gets a moment to say what it was.
inline std::chrono::milliseconds wait_max() {
  auto left = std::chrono::duration_cast<std::chrono::milliseconds>(case_deadline() - std::chrono::steady_clock::now());
  return std::max(left, std::chrono::milliseconds(1000));
}

}  // namespace litefs::test

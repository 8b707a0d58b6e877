// How much runs of the tests that tell one story again and again, with a death or a change at another step each time:
// all of it, or one in LITEFS_TEST_SHARE, another one in each run. So do the sanitizers' runs, in which a story costs
// several times as much, and each finds the same kinds of faults.
// Thread rule: any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <vector>

#include "seed.h"

namespace litefs::test {

inline int test_share() {
  const char* given = std::getenv("LITEFS_TEST_SHARE");
  return given ? std::max(1, std::atoi(given)) : 1;
}

// How often a story is told: what the environment says under `name`, else the share of `all`.
inline uint64_t times_told(const char* name, uint64_t all) {
  const char* given = std::getenv(name);
  return given ? std::strtoull(given, nullptr, 0) : std::max<uint64_t>(1, all / static_cast<uint64_t>(test_share()));
}

// At how many of its operations a story dies.
inline uint64_t deaths() { return times_told("LITEFS_DEATHS", 150); }

// Numbers 1 … count, at most `most` of them, spread.
inline std::vector<uint64_t> spread(uint64_t count, uint64_t most) {
  std::vector<uint64_t> numbers;
  const uint64_t stride = std::max<uint64_t>(1, (count + most - 1) / most);
  for (uint64_t n = 1 + test_seed() % stride; n <= count; n += stride) numbers.push_back(n);
  return numbers;
}

// Of steps that are counted from 1, and taken test_share() apart.
inline int first_step() { return 1 + static_cast<int>(test_seed() % static_cast<uint64_t>(test_share())); }

}  // namespace litefs::test

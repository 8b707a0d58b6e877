// Bugs that a test can switch on, to show that it notices them. planted_test.py in tests/sim and
// tests/node lists them.
//
// Only a build with -Dplanted_bugs=true has them. There LITEFS_PLANTED_BUG names one. Thread rule: any thread.
#pragma once

#ifdef LITEFS_PLANTED_BUGS
#include <cstdlib>
#include <cstring>

namespace litefs {

inline bool is_planted(const char* bug) {
  static const char* const chosen = std::getenv("LITEFS_PLANTED_BUG");  // NOLINT(concurrency-mt-unsafe): never set
  return chosen && std::strcmp(chosen, bug) == 0;
}

}  // namespace litefs

#define PLANTED(bug) ::litefs::is_planted(bug)
#else
#define PLANTED(bug) false
#endif

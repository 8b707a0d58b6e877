// Patterns for names of databases, as a shell has them. `*` matches slashes, too. Thread rule: pure functions.
#pragma once

#include <fnmatch.h>

#include <algorithm>
#include <string>
#include <vector>

namespace litefs {

inline bool matches_glob(const std::string& glob, const std::string& name) {
  return fnmatch(glob.c_str(), name.c_str(), 0) == 0;
}

// Which databases a node replicates.
struct DatabaseFilter {
  static constexpr size_t kGlobsMax = 32;
  static constexpr size_t kGlobBytesMax = 128;

  std::vector<std::string> globs{};  // empty: all

  bool takes_all() const { return globs.empty(); }
  bool takes(const std::string& name) const {
    return takes_all() ||
           std::any_of(globs.begin(), globs.end(), [&](const std::string& glob) { return matches_glob(glob, name); });
  }
  bool operator==(const DatabaseFilter&) const = default;
};

}  // namespace litefs

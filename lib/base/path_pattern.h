// Matches a path against a pattern of serve.databases (file_choice.h). It allocates nothing, because the preloaded
// library uses it too. Thread rule: pure functions.
//
// A path or a pattern is given as its *parts*: each ends with a zero, and kEndOfParts follows the last one.
#pragma once

#include <fnmatch.h>

#include <cstddef>
#include <cstring>

namespace litefs {

inline constexpr char kEndOfParts = '/';

enum class PathMatch {
  kWhole,
  kOrBelow,  // the path may go on where the pattern ends
  kAbove,    // the pattern must go on where the path ends
};

// `parts` has room for size + 2 bytes.
inline void split_into_parts(const char* path, size_t size, char* parts) {
  for (size_t at = 0; at < size; ++at) parts[at] = path[at] == '/' ? '\0' : path[at];
  parts[size] = '\0';
  parts[size + 1] = kEndOfParts;
}

inline bool match_parts(const char* pattern, const char* path, PathMatch how) {
  if (*path == kEndOfParts) return (*pattern == kEndOfParts) != (how == PathMatch::kAbove);
  if (*pattern == kEndOfParts) return how == PathMatch::kOrBelow;
  const char* const pattern_rest = pattern + strlen(pattern) + 1;
  const char* const path_rest = path + strlen(path) + 1;
  const bool matches_first = fnmatch(pattern, path, FNM_PERIOD) == 0;
  if (strcmp(pattern, "**") != 0) return matches_first && match_parts(pattern_rest, path_rest, how);
  if (match_parts(pattern_rest, path, how)) return true;
  const bool ends_both = *pattern_rest == kEndOfParts && *path_rest == kEndOfParts;
  return matches_first && (ends_both || match_parts(pattern, path_rest, how));
}

}  // namespace litefs

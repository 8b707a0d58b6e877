#include "base/file_choice.h"

#include <fnmatch.h>

#include <algorithm>
#include <span>

namespace litefs {
namespace {

using PathParts = std::span<const std::string>;

enum class PathMatch {
  kWhole,
  kOrBelow,  // the path may go on where the pattern ends
  kAbove,    // the pattern must go on where the path ends
};

std::vector<std::string> parts_of_path(const std::string& path) {
  std::vector<std::string> parts(1);
  for (const char c : path) c == '/' ? void(parts.emplace_back()) : parts.back().push_back(c);
  return parts;
}

bool match_parts(PathParts pattern, PathParts path, PathMatch how) {
  if (path.empty()) return pattern.empty() != (how == PathMatch::kAbove);
  if (pattern.empty()) return how == PathMatch::kOrBelow;
  const bool matches_first = fnmatch(pattern[0].c_str(), path[0].c_str(), FNM_PERIOD) == 0;
  if (pattern[0] != "**") return matches_first && match_parts(pattern.subspan(1), path.subspan(1), how);
  if (match_parts(pattern.subspan(1), path, how)) return true;
  const bool ends_both = pattern.size() == 1 && path.size() == 1;
  return matches_first && (ends_both || match_parts(pattern, path.subspan(1), how));
}

bool match_any(const std::vector<std::string>& patterns, const std::string& path, PathMatch how) {
  if (patterns.empty()) return false;
  const std::vector<std::string> parts = parts_of_path(path);
  return std::any_of(patterns.begin(), patterns.end(),
                     [&](const std::string& pattern) { return match_parts(parts_of_path(pattern), parts, how); });
}

bool is_wildcard(char c) { return c == '*' || c == '?' || c == '['; }

// npos: it has none.
size_t first_wildcard(const std::string& pattern) {
  for (size_t at = 0; at < pattern.size(); at += pattern[at] == '\\' ? 2 : 1) {
    if (is_wildcard(pattern[at])) return at;
  }
  return std::string::npos;
}

}  // namespace

bool FileChoice::excludes(const std::string& name) const { return match_any(excluded, name, PathMatch::kOrBelow); }

bool FileChoice::takes(const std::string& name) const {
  return (patterns.empty() || match_any(patterns, name, PathMatch::kWhole)) && !excludes(name);
}

bool FileChoice::may_contain(const std::string& directory) const {
  return (patterns.empty() || match_any(patterns, directory, PathMatch::kAbove)) && !excludes(directory);
}

std::string literal_pattern(const std::string& path) {
  std::string pattern;
  for (const char c : path) {
    if (is_wildcard(c) || c == '\\') pattern += '\\';
    pattern += c;
  }
  return pattern;
}

bool has_wildcard(const std::string& pattern) { return first_wildcard(pattern) != std::string::npos; }

std::string fixed_path_of(const std::string& pattern) {
  size_t end = pattern.size();
  if (has_wildcard(pattern)) end = pattern.rfind('/', first_wildcard(pattern));
  std::string path;
  for (size_t at = 0; end != std::string::npos && at < end; ++at) {
    if (pattern[at] == '\\' && at + 1 < end) ++at;
    path += pattern[at];
  }
  return path;
}

}  // namespace litefs

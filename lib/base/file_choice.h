// Which files below a directory are databases: serve.databases and serve.exclude. Thread rule: plain values.
//
// Patterns are relative to the directory, and are read as a shell reads them: `*` matches neither a slash nor a name's
// first dot. A part `**` stands for any number of directories.
#pragma once

#include <string>
#include <vector>

namespace litefs {

struct FileChoice {
  std::vector<std::string> patterns{};  // empty: every file
  std::vector<std::string> excluded{};  // files, and directories with all that is below them

  bool takes_all() const { return patterns.empty() && excluded.empty(); }
  bool takes(const std::string& name) const;
  bool excludes(const std::string& name) const;
  // Whether a file somewhere below this directory could be taken.
  bool may_contain(const std::string& directory) const;
};

// A path or a pattern in the form that path_pattern.h matches.
std::string parts_of_path(const std::string& path);
// The pattern that matches only this path.
std::string literal_pattern(const std::string& path);
// The path that a pattern's first parts name, up to the first part with a wildcard. It has all of them if none has one.
std::string fixed_path_of(const std::string& pattern);
bool has_wildcard(const std::string& pattern);

}  // namespace litefs

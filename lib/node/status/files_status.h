// What a node tells of the application's files, and of what it does not replicate. Thread rule: plain values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "json/fields.h"

namespace litefs {

struct FilesStatus {
  static constexpr const char* kRemedy = "mend that, or name the path in files.exclude; the node goes on by itself";

  std::vector<std::string> directories{};
  uint64_t count = 0;  // of files, links and directories in the archive
  uint64_t size_bytes = 0;
  int64_t lag_ms = 0;               // for so long this node's directories and its archive have differed
  std::string error{};              // why they go on differing
  std::vector<std::string> open{};  // some of the open logs and uploads, which are copied late
  std::string warning{};            // what the owner should look at, although the copy is up to date
  std::string undone{};             // a file that a program has changed on this replica in the last minutes
};

void describe(fields::Is<FilesStatus> auto& files, auto field) {
  field("directories", files.directories);
  field("count", files.count);
  field("size_bytes", files.size_bytes);
  field("lag_ms", files.lag_ms);
  field("error", files.error, {"Why files are not copied; empty when they are."});
  field("warning", files.warning,
        {"Tells if one of root's files is left out, or a start has found many files removed."});
  field("open", files.open, {"Up to ten open logs and uploads, which are copied late."});
}

// What the application writes, and a failover or a restore would not bring back.
struct Uncovered {
  std::vector<std::string> databases{};
  bool has_no_database = false;            // although the proxy has confirmed writes
  std::vector<std::string> directories{};  // outside of files.dir
  std::string files_line{};                // of the configuration, that adds them

  bool is_empty() const { return databases.empty() && !has_no_database && directories.empty(); }
  // In place of what_can_be_lost().
  std::string sentence() const;
  // Empty if is_empty().
  std::string remedy() const;
};

void describe(fields::Is<Uncovered> auto& uncovered, auto field) {
  field("databases", uncovered.databases);
  field("directories", uncovered.directories, {"Those outside of files.dir in which it keeps files."});
  field("remedy", uncovered.remedy());
  field("has_no_database", uncovered.has_no_database);
}

// "files.dir: [...]", with the directories that it has and those that it is to get. The key refuses one that
// contains another, or has another's last name. Empty: it can take none.
std::string files_line_with(const std::vector<std::string>& present, const std::vector<std::string>& added);
std::string files_text(const FilesStatus& files);

}  // namespace litefs

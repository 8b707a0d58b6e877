// What the keys below `files` say (docs/develop/files.md). Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace litefs {

struct FilesOptions {
  struct Directory {
    std::string path;                     // absolute
    std::vector<std::string> excluded{};  // patterns, relative to it (base/file_choice.h)
    std::vector<std::string> own{};       // likewise: where the node itself writes
  };

  std::vector<Directory> directories{};  // none lies in another
  uint64_t bytes_max = 0;                // of all files together; 0: no limit
  uint64_t pause_max_ms = 1000;          // for the application, while a busy file is compared; 0: it is never paused
  // Absolute patterns of SQLite files that are meant to stay on one machine.
  std::vector<std::string> local_databases{};

  bool is_on() const { return !directories.empty(); }
};

}  // namespace litefs

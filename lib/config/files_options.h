// The keys about the application's files: those below `files`, and application.local-* (docs/develop/files.md).
// Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/key_parsers.h"

namespace litefs {

struct FilesOptions {
  struct Directory {
    std::string path;                     // absolute
    std::vector<std::string> excluded{};  // patterns, relative to `path` (base/file_choice.h)
    std::vector<std::string> own{};       // patterns of what the node itself writes there, such as data.dir
  };

  std::vector<Directory> directories{};  // none lies in another
  uint64_t bytes_max = 0;                // of all files together; 0: no limit
  uint64_t pause_max_ms = 1000;          // for the application, while a busy file is compared; 0: it is never paused
  // Absolute patterns of SQLite files that are meant to stay on one machine.
  std::vector<std::string> local_databases{};
  std::vector<std::string> given_exclusions{};  // files.exclude as it is written; Directory::excluded has the result

  bool is_on() const { return !directories.empty(); }
};

namespace parser {
Status file_directories(const KeyValue& value, std::vector<FilesOptions::Directory>& directories);
Status path_patterns(const KeyValue& value, std::vector<std::string>& patterns);
// Appends, because two keys share the field.
Status local_paths(const KeyValue& value, std::vector<std::string>& patterns);
}  // namespace parser

void add_files_keys(auto& keys, FilesOptions& files) {
  keys.add("application.local-databases", files.local_databases, parser::local_paths,
           "Paths or patterns of SQLite files that may be lost, so that the node does not warn of them.");
  keys.add("application.local-files", files.local_databases, parser::local_paths,
           "The same for other files and directories outside of `files.dir`.");
  keys.add("files.dir", files.directories, parser::file_directories,
           "A directory, or up to 32, whose files are replicated. If it overlaps `serve.dir` and `serve.databases` is "
           "not set, a SQLite file there is a database once SQLite writes it.")
      .needs_value();
  keys.add("files.exclude", files.given_exclusions, parser::path_patterns,
           "Up to 256 paths or patterns that stay on each machine. A relative one holds in each directory.");
  keys.add("files.max-pause", files.pause_max_ms,
           parser::Duration{.max_ms = 10'000, .key_error = "must be between 0s and 10s"},
           "The longest time for which the application is stopped, so that its busy files can be compared; at most "
           "`10s`. With `0s` it never is.");
  keys.add("files.max-size", files.bytes_max, parser::Size{},
           "The size limit of all files together. Beyond it, a file is not copied.");
}

// Works out what each directory excludes. Call it after all other keys have their final values.
Status finish_files_keys(const ValueReader& reader, Options& options);

}  // namespace litefs

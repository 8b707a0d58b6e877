// Looks at what this machine has of an application that runs on the primary alone, without starting it.
//
// Unless application.compare names other paths, these are compared between the nodes: the programs of its commands, the
// files that their arguments name, and for a script the source files in the working directory. Replicated files are
// not.
//
// Thread rule: one thread that may wait for the disk.
#pragma once

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "config/options.h"
#include "node/status/standby_status.h"

namespace litefs {

class InstallationSurvey {
 public:
  // With `is_cancelled` a survey ends early, and its result is of no use.
  InstallationSurvey(const Options& options, const std::string& working_directory,
                     const std::atomic<bool>& is_cancelled)
      : options_(options), here_(working_directory), is_cancelled_(is_cancelled) {}

  // Reads only the files that have changed since the last call.
  Installation take();

 private:
  // A directory with more entries is not compared.
  static constexpr size_t kEntriesMax = 20'000;

  struct Digest {
    std::vector<int64_t> stamp;
    uint64_t value = 0;
  };

  void look_at_command(const std::string& role, const std::vector<std::string>& argv);
  void look_at_program(const std::string& path);
  void look_at_libraries(const std::string& path);
  void add_part(const std::string& role, const std::string& name, uint64_t digest);
  void note_obstacle(const std::string& text);
  uint64_t digest_of_file(const std::string& path);
  uint64_t digest_of_directory(const std::filesystem::path& top, bool has_only_sources);

  const Options& options_;
  const std::filesystem::path here_;
  const std::atomic<bool>& is_cancelled_;
  Installation found_;
  bool has_script_ = false;
  bool sets_library_path_ = false;  // the command that is being looked at
  std::map<std::string, std::optional<uint64_t>> loadable_;
  std::map<std::string, Digest> digests_, former_digests_;
};

}  // namespace litefs

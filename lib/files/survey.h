// A first look at an application's directory, before any node has replicated it. Thread rule: plain functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "files/file_tree.h"

namespace litefs {

struct DirectorySurvey {
  uint64_t files = 0;  // and links
  uint64_t size_bytes = 0;
  bool has_empty_folder = false;
  std::vector<std::string> databases{};     // that the node will replicate as such, as this machine names them
  std::vector<std::string> sqlite_files{};  // others, which are ordinary files until SQLite writes them
  std::vector<std::string> left_out{};      // each with its reason
};

// A directory that is missing has nothing.
Result<DirectorySurvey> survey_directories(const FilesOptions& files, const DatabasePlace& databases);

// For FileChoice::found at the first start: the SQLite files at the top of `directory`, and those in a folder such as
// `db` whose names end as databases' do.
std::vector<std::string> guess_databases(const std::string& directory, const FileChoice& choice);

}  // namespace litefs

// From the C interface's options to the node's. The file that they name, their text, their members and their settings
// are the layers of one configuration (layers.h).
// Thread rule: plain values; the log's sink is called from any thread.
#pragma once

#include "base/log.h"
#include "config/options.h"

struct litefs_options;

namespace litefs {

inline constexpr const char* kStandardVfsName = "litefs";

struct OpenOptions {
  Options options;
  Log log;
  std::string vfs_name = kStandardVfsName;
  bool has_log = false;
  std::string witness_program{};  // empty: none
  std::string configuration{};    // for that program's read_sent_configuration()
};

// Logs what `litefs config` would warn of. kInvalid: a member or a key is wrong or missing; kNotFound: there is no such
// file.
Result<OpenOptions> read_open_options(const litefs_options& given);
// For a child with the same environment and working directory. kInvalid: also if it is of another release.
Result<Options> read_sent_configuration(const std::string& configuration);

}  // namespace litefs

// All that there is to say about a configuration file, for `litefs config`, the log and a reload.
//
// Thread rule: plain values, any thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "config/options.h"

namespace litefs {

struct ConfigFinding {
  enum class Severity {
    kError,    // no node starts with it
    kWarning,  // probably not what was meant
    kNote,
  };
  Severity severity = Severity::kError;
  int line = 0;     // 0: about a key that is missing, or the whole file
  std::string key;  // may be empty
  std::string message;

  // "FILE:LINE: KEY: message".
  std::string text(const std::string& file_name) const;
};

struct ConfigReport {
  std::string file_name;
  Options options;                            // of use only where status() is ok
  std::vector<ConfigFinding> findings;        // in the order of their lines
  std::map<std::string, std::string> values;  // of each key that is given, as text that is equal where the values are
  // A list of Litestream's that names several stores has a node for each. `options` then has all its databases in the
  // first store, as release 0.3.0 has backed them up (tools/daemon/store_nodes.h).
  std::vector<Options> of_stores{};

  // kInvalid with a line for each error.
  Status status() const;
  // Those without a line come last.
  void sort_findings();
};

ConfigReport check_options(const std::string& text, const std::string& file_name, const OptionsContext& context);

struct YamlNode;
// For a file that has been read already, with its variables replaced or held back (variables.h).
ConfigReport check_tree(const YamlNode& root, const std::string& file_name, const OptionsContext& context);
// Checks a file for any environment: `root` has all variables held back (variables.h), and values with one pass.
ConfigReport check_without_variables(const YamlNode& root, const std::string& file_name, const OptionsContext& context);

// The name of each key, as "data.dir".
std::vector<std::string> configuration_keys();

}  // namespace litefs

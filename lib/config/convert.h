// Makes a configuration file of any version of LiteFS one for liblitefs.
//
// Variables stay as they are written, and need not be set. A file that needs no change stays as it is; another is
// written anew, without its comments. Thread rule: a pure function, any thread.
#pragma once

#include "config/report.h"

namespace litefs {

struct ConvertedConfig {
  std::string text;
  // Notes: what was changed, or is different here. Warnings: what was left out. Errors: what is still wrong. Lines are
  // those of the old file.
  ConfigReport report;
};

// An error: the file is empty, or no YAML.
Result<ConvertedConfig> convert_config(const std::string& text, const std::string& file_name,
                                       const OptionsContext& context);

// Adds a key such as "a.b", and its sections. What is in its way stays, so that the check names both.
void put_key(YamlNode& map, std::string_view key, const YamlNode& value);

}  // namespace litefs

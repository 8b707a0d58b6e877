// A configuration that is made of several parts: YAML texts, and then single keys. A later part goes before an earlier
// one, key by key. A list is one value, and is replaced as a whole.
//
// Each part has line numbers of its own, so a finding tells which part it is about.
// Thread rule: plain values, any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/report.h"
#include "config/yaml_tree.h"

namespace litefs {

struct ConfigLayers {
  struct Text {
    std::string name;  // for messages
    std::string text;
  };
  struct Setting {
    std::string name;               // for messages
    std::string key;                // as "data.dir"; it may be a section
    std::optional<YamlNode> value;  // nothing: the key has its default again
  };
  // More than a text can have.
  static constexpr int kLinesEach = 2 * kYamlBytesMax;

  std::vector<Text> texts{};
  std::vector<Setting> settings{};

  // The first line of that text, or of the settings, is the one after this.
  static int lines_before(size_t text) { return static_cast<int>(text) * kLinesEach; }
  // "NAME:LINE: KEY: message", with the name and the line within the finding's part.
  std::string text_of(ConfigFinding finding) const;
  // Puts the settings into the tree of the texts.
  void apply_settings(YamlNode& root) const;
};

// Puts the keys of `top` into `root`, in place of those that it has.
void lay_over(YamlNode& root, const YamlNode& top);

// Whether the key has keys below it.
bool is_section_key(const std::string& key);

// As check_options(). The lines of the findings are for ConfigLayers::text_of(). `key_lines` gets those of the keys.
ConfigReport check_layers(const ConfigLayers& layers, const OptionsContext& context,
                          std::map<std::string, int>& key_lines);

}  // namespace litefs

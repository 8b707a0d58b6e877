// Reads single values of a configuration file, with errors that name file, line and key. Thread rule: one thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "config/options.h"
#include "config/yaml_tree.h"

namespace litefs {

class ValueReader {
 public:
  ValueReader(const std::string& file_name, const OptionsContext& context) : file_name_(file_name), context_(context) {}

  Error at(int line, const std::string& key, const std::string& message) const {
    std::string place = file_name_ + (line > 0 ? ":" + std::to_string(line) : "") + ": ";
    return Error(ErrorCode::kInvalid, place + (key.empty() ? "" : key + ": ") + message);
  }

  // A scalar with its variables replaced.
  Result<std::string> text(const std::string& key, const YamlNode& value) {
    if (value.kind != YamlNode::Kind::kScalar) {
      return at(value.line, key, "must be one value, not a list or a section");
    }
    if (!context_.variable) return value.text;
    Result<std::string> expanded = expand_variables(value.text, [this](const std::string& name) {
      std::optional<std::string> found = context_.variable(name);
      // As LiteFS: shells set HOSTNAME without exporting it.
      if (name == "HOSTNAME" && found.value_or("").empty()) return std::optional(context_.hostname);
      return found;
    });
    if (!expanded.ok()) return at(value.line, key, expanded.error().message());
    return expanded;
  }

  // A scalar read by one of values.h's functions.
  template <class T>
  Result<T> parsed(const std::string& key, const YamlNode& value, Result<T> (*parse)(const std::string&)) {
    std::string plain = TRY(text(key, value));
    Result<T> result = parse(plain);
    if (!result.ok()) return at(value.line, key, result.error().message());
    return result;
  }

  Result<size_t> one_of(const std::string& key, const YamlNode& value, const std::vector<std::string>& allowed) {
    std::string plain = TRY(text(key, value));
    std::string list;
    for (size_t i = 0; i < allowed.size(); ++i) {
      if (plain == allowed[i]) return i;
      list += (list.empty() ? "" : i + 1 == allowed.size() ? " or " : ", ") + allowed[i];
    }
    return at(value.line, key, "'" + plain + "' is not " + list);
  }

  // 0: the key has not been given.
  int line_of(const std::string& key) const {
    auto found = lines_.find(key);
    return found == lines_.end() ? 0 : found->second;
  }

 protected:
  const std::string& file_name_;
  const OptionsContext& context_;
  std::map<std::string, int> lines_;  // of each key given
};

}  // namespace litefs

// What the parsers and checks of keys work with: a key's value, the lines of the other keys, and the list of findings.
// Errors name the file, the line and the key. Thread rule: one thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/error_cause.h"
#include "config/report.h"
#include "config/yaml_tree.h"

namespace litefs {

// The one of `known` that `word` is a misspelling of; empty: none.
std::string probably_meant(std::string word, const std::vector<std::string>& known);

// Marks an error that says that a key is missing. It is not reported for a key whose value was refused.
inline Error as_missing(const Error& error) { return {error.code(), error.message(), ErrorCause::kMissingKey}; }

class ValueReader {
 public:
  ValueReader(const std::string& file_name, const OptionsContext& context) : file_name_(file_name), context_(context) {}

  Error at(int line, const std::string& key, const std::string& message) const;
  // Keeps an error of at() or of parse_yaml(), so that reading can go on and find the others.
  void report(const Status& status);
  // An error at the key's line.
  Error wrong(const std::string& key, const std::string& why) const { return at(line_of(key), key, why); }
  // The same, but a missing key gets the line of its section: that of `proxy` for proxy.addr.
  Error wrong_in_section(const std::string& key, const std::string& why) const;
  // Keeps the error of wrong().
  void refuse(const std::string& key, const std::string& why) { report(wrong(key, why)); }
  // Keeps the error of wrong_in_section(), unless the key has an error already.
  void refuse_once(const std::string& key, const std::string& why);
  void warn(const std::string& key, const std::string& message);
  void note(const std::string& key, const std::string& message);
  // Whether the key is given and its value is not known, so that nothing can be concluded from it.
  bool is_wrong(const std::string& key) const { return wrong_keys_.contains(key); }

  // A scalar with the variables replaced that were held back (variables.h).
  Result<std::string> text(const std::string& key, const YamlNode& value);

  // Without "." and "..", and without a slash at its end.
  std::string absolute(const std::string& path) const;

  const OptionsContext& context() const { return context_; }
  bool knows_variables() const { return knows_variables_; }

  // Whether the key is in the file, even without a value.
  bool has(const std::string& key) const { return line_of(key) != 0; }
  bool has_value(const std::string& key) const { return values_.contains(key); }
  // Whether any key of the section has a value, such as lease.etcd.url for "lease.etcd".
  bool has_value_below(const std::string& section) const;
  // As ConfigReport::values.
  const std::map<std::string, std::string>& values() const { return values_; }
  // For read_deferred_keys().
  const std::map<std::string, const YamlNode*>& deferred_values() const { return deferred_values_; }

  // 0: the key has not been given.
  int line_of(const std::string& key) const {
    auto found = lines_.find(key);
    return found == lines_.end() ? 0 : found->second;
  }

 protected:
  VariableLookup variables() const;

  const std::string& file_name_;
  const OptionsContext& context_;
  std::map<std::string, int> lines_;  // of each key given
  std::map<std::string, std::string> values_;
  std::map<std::string, const YamlNode*> deferred_values_;
  std::set<std::string> wrong_keys_;
  std::vector<ConfigFinding> findings_;
  bool knows_variables_ = true;  // else text() answers kUnavailable for a value with one, which is no finding

 private:
  void add(ConfigFinding finding);
};

// The value of one key, or a part of the value, as a parser gets it.
struct KeyValue {
  ValueReader& reader;
  std::string key;  // the whole name, as "data.dir"
  const YamlNode& node;

  bool is_list() const { return node.kind == YamlNode::Kind::kList; }
  // The items of a list. Any other value is its own only item.
  std::vector<KeyValue> items() const;
  // The value of one of the map's entries.
  KeyValue child(const YamlNode::Entry& entry) const { return {reader, key + "." + entry.key, entry.value}; }

  Result<std::string> text() const { return reader.text(key, node); }
  // The text of each of items().
  Result<std::vector<std::string>> texts() const;
  // As texts(), but "a, b" is two items, so that one variable can hold a list.
  Result<std::vector<std::string>> split_at_commas() const;
  // All of texts() as one text.
  Result<std::string> joined_by_commas() const;
  // The text, read by a function such as those of values.h.
  template <class T>
  Result<T> parsed(Result<T> (*parse)(const std::string&)) const {
    const std::string plain = TRY(text());
    return located(parse(plain));
  }

  // An error at the value's line, or at the key's line. The lines differ if a list begins below its key.
  Error wrong(const std::string& why) const { return reader.at(node.line, key, why); }
  Error wrong_key(const std::string& why) const { return reader.wrong(key, why); }
  // `result`, with its error made one of wrong() or of wrong_key().
  template <class T>
  Result<T> located(Result<T> result) const {
    if (!result.ok()) return wrong(result.error().message());
    return result;
  }
  template <class T>
  Result<T> located_at_key(Result<T> result) const {
    if (!result.ok()) return wrong_key(result.error().message());
    return result;
  }
  void note(const std::string& message) const { reader.note(key, message); }
};

}  // namespace litefs

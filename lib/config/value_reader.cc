#include "config/value_reader.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <numeric>
#include <sstream>

#include "base/text.h"
#include "config/variables.h"

namespace litefs {
namespace {

// A file with more is no configuration.
constexpr size_t kFindingsMax = 100;

// How many characters must be added, removed or replaced to make one word of the other.
size_t edit_distance(const std::string& from, const std::string& to) {
  std::vector<size_t> row(to.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (char c : from) {
    size_t diagonal = row[0]++;
    for (size_t i = 1; i < row.size(); ++i) {
      const size_t best = std::min({row[i] + 1, row[i - 1] + 1, diagonal + (c == to[i - 1] ? 0 : 1)});
      diagonal = row[i];
      row[i] = best;
    }
  }
  return row.back();
}

}  // namespace

std::string probably_meant(std::string word, const std::vector<std::string>& known) {
  word = lower_case(word);
  std::string meant;
  size_t least = 3;
  for (const std::string& each : known) {
    const bool begins_alike = word.size() >= 3 && (word.starts_with(each) || each.starts_with(word));
    const size_t distance = std::min(edit_distance(word, each), begins_alike ? 2 : least);
    if (distance >= least || (!begins_alike && 2 * distance > word.size())) continue;
    least = distance;
    meant = each;
  }
  return meant;
}

Error ValueReader::at(int line, const std::string& key, const std::string& message) const {
  return Error(ErrorCode::kInvalid, ConfigFinding{.line = line, .key = key, .message = message}.text(file_name_));
}

void ValueReader::report(const Status& status) {
  if (status.ok()) return;
  const std::string& text = status.error().message();
  ConfigFinding finding;
  size_t begin = 0;
  if (text.starts_with(file_name_ + ":")) {
    std::from_chars(text.data() + file_name_.size() + 1, text.data() + text.size(), finding.line);
    begin = text.find(' ', file_name_.size()) + 1;
  }
  const size_t space = text.find(' ', begin);
  if (space != std::string::npos && space > begin && text[space - 1] == ':') {
    finding.key = text.substr(begin, space - 1 - begin);
    begin = space + 1;
  }
  finding.message = text.substr(begin);
  // A key whose value was refused looks missing to later checks.
  const bool follows = !wrong_keys_.insert(finding.key).second && status.error().cause() == ErrorCause::kMissingKey;
  if (!follows && status.error().code() != ErrorCode::kUnavailable) add(std::move(finding));
}

Error ValueReader::wrong_in_section(const std::string& key, const std::string& why) const {
  return at(line_of(has(key) ? key : key.substr(0, key.find('.'))), key, why);
}

void ValueReader::refuse_once(const std::string& key, const std::string& why) {
  if (!is_wrong(key)) report(wrong_in_section(key, why));
}

void ValueReader::warn(const std::string& key, const std::string& message) {
  add({ConfigFinding::Severity::kWarning, line_of(key), key, message});
}

void ValueReader::note(const std::string& key, const std::string& message) {
  add({ConfigFinding::Severity::kNote, line_of(key), key, message});
}

bool ValueReader::has_value_below(const std::string& section) const {
  return std::ranges::any_of(values_, [&](const auto& value) { return value.first.starts_with(section + "."); });
}

void ValueReader::add(ConfigFinding finding) {
  const auto is_alike = [&](const ConfigFinding& other) { return other.severity == finding.severity; };
  if (static_cast<size_t>(std::count_if(findings_.begin(), findings_.end(), is_alike)) == kFindingsMax) return;
  findings_.push_back(std::move(finding));
}

VariableLookup ValueReader::variables() const {
  return [this](const std::string& name) {
    std::optional<std::string> found = context_.variable(name);
    // As LiteFS: shells set HOSTNAME without exporting it.
    if (name == "HOSTNAME" && found.value_or("").empty()) return std::optional(context_.hostname);
    return found;
  };
}

Result<std::string> ValueReader::text(const std::string& key, const YamlNode& value) {
  if (value.kind != YamlNode::Kind::kScalar) return at(value.line, key, "must be one value, not a list or a section");
  if (!context_.variable && knows_variables_) return value.text;
  return replace_held(value.text, [&](const std::string& written) -> Result<std::string> {
    if (!knows_variables_) return Error(ErrorCode::kUnavailable, at(value.line, key, "has a variable").message());
    std::vector<std::string> unset;
    Result<std::string> expanded = expand_variables(written, variables(), &unset);
    if (!expanded.ok()) return at(value.line, key, expanded.error().message());
    if (unset.empty()) return expanded;
    add({ConfigFinding::Severity::kWarning, value.line, key,
         unset[0] + (unset.size() == 1 ? " is" : " and " + unset[1] + " are") + " not set, so " + written + " is " +
             expanded.value() + " on every such machine; set " + (unset.size() == 1 ? "it" : "them") +
             ", or write true or false"});
    return expanded;
  });
}

std::string ValueReader::absolute(const std::string& path) const {
  std::string normal = (std::filesystem::path(context_.working_directory) / path).lexically_normal().string();
  while (normal.size() > 1 && normal.back() == '/') normal.pop_back();
  return normal;
}

std::vector<KeyValue> KeyValue::items() const {
  if (!is_list()) return {*this};
  std::vector<KeyValue> all;
  for (const YamlNode& item : node.items) all.push_back({reader, key, item});
  return all;
}

Result<std::vector<std::string>> KeyValue::texts() const {
  std::vector<std::string> all;
  for (const KeyValue& item : items()) all.push_back(TRY(item.text()));
  return all;
}

Result<std::vector<std::string>> KeyValue::split_at_commas() const {
  if (is_list()) return texts();
  std::vector<std::string> words;
  std::istringstream in(TRY(text()));
  for (std::string word; std::getline(in >> std::ws, word, ',');) words.push_back(word);
  return words;
}

Result<std::string> KeyValue::joined_by_commas() const {
  std::string joined;
  for (const KeyValue& item : items()) joined += TRY(item.text()) + ",";
  return joined;
}

}  // namespace litefs

#include "config/key_parsers.h"

#include <string_view>

#include "base/text.h"
#include "config/value_reader.h"

namespace litefs::parser {

Result<int64_t> Duration::read(const KeyValue& value) const {
  const int64_t ms = TRY(value.parsed(parse_duration_ms));
  if ((ms >= min_ms && ms <= max_ms) || (ms == 0 && allows_zero)) return ms;
  return error ? value.wrong(error) : value.wrong_key(key_error);
}

std::string Duration::print(int64_t ms) {
  constexpr int64_t kMinuteMs = 60'000, kHourMs = 60 * kMinuteMs, kDayMs = 24 * kHourMs;
  if (ms == 0) return "0";
  if (ms > kDayMs && ms % kDayMs == 0) return std::to_string(ms / kDayMs) + "d";
  if (ms % kHourMs == 0) return std::to_string(ms / kHourMs) + "h";
  if (ms % kMinuteMs == 0) return std::to_string(ms / kMinuteMs) + "m";
  return ms % 1000 == 0 ? std::to_string(ms / 1000) + "s" : std::to_string(ms) + "ms";
}

Result<uint64_t> Size::read(const KeyValue& value) const {
  const uint64_t bytes = TRY(value.parsed(parse_size_bytes));
  if (bytes >= min_bytes) return bytes;
  return error ? value.wrong(error) : value.wrong_key(key_error);
}

std::string Size::print(uint64_t bytes) const {
  if (bytes == 0) return "";
  std::string unit;
  for (const char prefix : std::string_view("KMGT")) {
    if (bytes % 1024 != 0) break;
    bytes /= 1024;
    unit = prefix + std::string(printed_suffix);
  }
  return std::to_string(bytes) + unit;
}

Result<size_t> Count::read(const KeyValue& value) {
  const std::string text = TRY(value.text());
  size_t count = 0;
  if (!read_number(text, 10, count) || count == 0) return value.wrong_key("must be a number above 0");
  return count;
}

std::string Count::print(size_t count) { return std::to_string(count); }

Result<bool> Switch::read(const KeyValue& value) { return value.parsed(parse_bool); }

std::string Switch::print(bool is_on) { return is_on ? "true" : "false"; }

Result<size_t> Choice::read(const KeyValue& value) const {
  const std::string word = TRY(value.text());
  std::string list;
  for (size_t i = 0; i < words.size(); ++i) {
    if (word == words[i]) return i;
    list += (list.empty() ? "" : i + 1 == words.size() ? " or " : ", ") + words[i];
  }
  return value.wrong("'" + word + "' is not " + list + did_you_mean(probably_meant(word, words)));
}

std::string Choice::print(size_t index) const { return words.at(index); }

Status OptionalText::operator()(const KeyValue& value, std::string& field) const {
  const std::string text = TRY(value.text());
  if (!text.empty()) field = TRY(value.located(parse(text)));
  return {};
}

Status any_text(const KeyValue& value, std::string& field) {
  field = TRY(value.text());
  return {};
}

Status optional_path(const KeyValue& value, std::string& field) {
  const std::string path = TRY(value.text());
  if (!path.empty()) field = value.reader.absolute(path);
  return {};
}

Status check_patterns(const std::vector<std::string>& patterns, PatternKind kind) {
  constexpr size_t kPatternsMax = 256;
  const auto invalid = [](const std::string& why) { return Error(ErrorCode::kInvalid, why); };
  if (patterns.size() > kPatternsMax)
    return invalid("has over " + std::to_string(kPatternsMax) + " items; use a pattern with '*'");
  for (const std::string& pattern : patterns) {
    if (pattern.empty()) return invalid("has an empty item, or one whose variable is empty");
    if (kind == PatternKind::kFile && pattern.ends_with('/'))
      return invalid(("'" + pattern + "' is a directory; its files are '").append(pattern) + "*'");
    const size_t first = pattern.find("**");
    if (kind != PatternKind::kName && first != std::string::npos && pattern.find("**", first + 2) != std::string::npos)
      return invalid("'" + pattern + "' has '**' twice");
  }
  return {};
}

}  // namespace litefs::parser

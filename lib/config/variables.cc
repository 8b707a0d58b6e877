#include "config/variables.h"

#include <algorithm>
#include <cctype>

#include "config/yaml_tree.h"

namespace litefs {
namespace {

// A character for private use. Between two of them stand two letters, a to p, for each byte that is held back.
constexpr std::string_view kHeldMark = "\uE000";

std::string held_back(const std::string& written) {
  std::string word(kHeldMark);
  for (unsigned char c : written) word += {static_cast<char>('a' + c / 16), static_cast<char>('a' + c % 16)};
  return word.append(kHeldMark);
}

// Where what begins with the dollar sign at `at` ends. A "${" that its line does not close is all of it.
size_t variable_end(const std::string& text, size_t at) {
  if (text.compare(at, 2, "$$") == 0) return at + 2;
  if (text.compare(at, 2, "${") == 0) {
    const size_t close = text.find_first_of("}\n", at);
    return close != std::string::npos && text[close] == '}' ? close + 1 : at + 2;
  }
  size_t end = at + 1;
  while (end < text.size() && (std::isalnum(static_cast<unsigned char>(text[end])) || text[end] == '_')) ++end;
  return end;
}

std::string value_or_held(const std::string& written, const VariableLookup& lookup, int line, ExpandedFile& file) {
  std::vector<std::string> unset;
  const Result<std::string> value = expand_variables(written, lookup, &unset);
  if (!value.ok()) file.failures.emplace_back(line, value.error().message());
  if (!value.ok() || !unset.empty()) return held_back(written);
  if (value.value().empty()) file.emptied_lines.insert(line);
  return value.value();
}

}  // namespace

ExpandedFile expand_file(const std::string& text, const VariableLookup& lookup) {
  ExpandedFile file;
  int line = 1;
  file.source_lines.push_back(line);
  bool may_be_comment = false;
  for (size_t at = 0; at < text.size() && file.text.size() <= kYamlBytesMax;) {
    if (text[at] == '$') {
      const std::string written = text.substr(at, variable_end(text, at) - at);
      const std::string value =
          may_be_comment || !lookup ? held_back(written) : value_or_held(written, lookup, line, file);
      file.source_lines.insert(file.source_lines.end(),
                               static_cast<size_t>(std::count(value.begin(), value.end(), '\n')), line);
      file.text += value;
      at += written.size();
      continue;
    }
    const char c = text[at++];
    file.text += c;
    may_be_comment = c == '#' || (may_be_comment && c != '\n');
    if (c == '\n') file.source_lines.push_back(++line);
  }
  return file;
}

Result<std::string> replace_held(const std::string& text,
                                 const std::function<Result<std::string>(const std::string& written)>& replace) {
  std::string out;
  for (size_t at = 0;;) {
    const size_t open = text.find(kHeldMark, at);
    const size_t close = open == std::string::npos ? open : text.find(kHeldMark, open + 1);
    if (close == std::string::npos) return out + text.substr(at);
    std::string written;
    for (size_t i = open + kHeldMark.size(); i + 1 < close; i += 2) {
      written += static_cast<char>((text[i] - 'a') * 16 + (text[i + 1] - 'a'));
    }
    out += text.substr(at, open - at);
    out += TRY(replace(written));
    at = close + kHeldMark.size();
  }
}

std::string as_written(const std::string& text) {
  return replace_held(text, [](const std::string& written) { return Result<std::string>(written); }).value();
}

}  // namespace litefs

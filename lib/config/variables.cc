#include "config/variables.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <sstream>
#include <utility>

#include "base/text.h"

namespace litefs {
namespace {

// A character for private use. Between two of them stand two letters, a to p, for each byte that is held back, or the
// number of a value that is set aside.
constexpr std::string_view kHeldMark = "\uE000";
constexpr const char* kBlanks = " \t\r\n";
// Finding a variable's place scans the file up to there. When so much has been scanned, further values are text.
constexpr size_t kScannedBytesMax = 64 * kYamlBytesMax;

std::string held_back(const std::string& written) {
  std::string word(kHeldMark);
  for (unsigned char c : written) word += {static_cast<char>('a' + c / 16), static_cast<char>('a' + c % 16)};
  return word.append(kHeldMark);
}

bool is_word_character(char c) { return std::isalnum(static_cast<unsigned char>(c)) || c == '_'; }

// Whether YAML reads `value` as it is, wherever it stands.
bool is_simple_word(const std::string& value) {
  const auto is_simple = [](char c) { return is_word_character(c) || c == '-' || c == '.' || c == '/'; };
  return std::all_of(value.begin(), value.end(), is_simple) &&
         std::any_of(value.begin(), value.end(), is_word_character);
}

// Whether the first word of `text` is "key:". So "echo a: b" is no map, though YAML would take it for one.
bool begins_with_key(const std::string& text) {
  const size_t colon = text.find(':');
  if (colon == std::string::npos ||
      (colon + 1 < text.size() && !std::isspace(static_cast<unsigned char>(text[colon + 1])))) {
    return false;
  }
  const std::string key = without_blanks(text.substr(0, colon));
  return !key.empty() && key.find_first_of(kBlanks) == std::string::npos && key[0] != '[' && key[0] != '{' &&
         parse_yaml(key + ":", "").ok();
}

// Whether `value` begins as the lines of a list or map without brackets do, or with a comment.
bool has_block(const std::string& value) {
  const std::string text = without_blanks(value);
  return text.starts_with('#') || text.starts_with("- ") || text.starts_with("-\n") || text.starts_with("---\n") ||
         begins_with_key(text);
}

bool is_in_brackets(const std::string& value) {
  const std::string text = without_blanks(value);
  return (text.starts_with('[') || text.starts_with('{')) && parse_yaml(text, "").ok();
}

// Whether `value` is YAML's business at `place`. `is_alone`: no more of the same value follows in the file.
bool is_structure(const std::string& value, const YamlPlace& place, bool is_alone) {
  if (!place.begins_node()) return false;
  if (is_alone && without_blanks(value).empty()) return true;
  switch (place.kind) {
    case YamlPlace::Kind::kLineStart: return has_block(value) || (is_alone && is_in_brackets(value));
    case YamlPlace::Kind::kValue:
      return is_alone &&
             (is_in_brackets(value) || (value.find('\n') < value.find_first_not_of(kBlanks) && has_block(value)));
    case YamlPlace::Kind::kListItem:
      // Items without quotes or brackets are parted by put_values_back(), so that "*.db" is no alias.
      return is_alone && (value.find_first_of("\"'[{") != std::string::npos || begins_with_key(value)) &&
             is_in_brackets("[" + value + "]");
    case YamlPlace::Kind::kMapKey: return is_alone || begins_with_key(value);
    default: return false;
  }
}

class Expansion {
 public:
  Expansion(const std::string& text, const VariableLookup& lookup) : text_(text), lookup_(lookup) {
    for (size_t at = 0; at < text.size(); ++at) {
      if (text[at] == '}' || text[at] == '\n') closers_.push_back(at);
    }
  }

  ExpandedFile run() {
    file_.source_lines.push_back(line_);
    while (at_ < text_.size() && file_.text.size() + set_aside_bytes_ <= kYamlBytesMax) {
      if (text_[at_] == '$') {
        const std::string written = text_.substr(at_, variable_end(at_) - at_);
        at_ += written.size();
        const std::string value = lookup_ ? replacement(written) : held_back(written);
        file_.source_lines.insert(file_.source_lines.end(),
                                  static_cast<size_t>(std::count(value.begin(), value.end(), '\n')), line_);
        file_.text += value;
        continue;
      }
      const char c = text_[at_++];
      file_.text += c;
      may_be_comment_ = c == '#' || (may_be_comment_ && c != '\n');
      if (c == '\n') file_.source_lines.push_back(++line_);
    }
    // Values that are set aside count for the limit, which parse_yaml() enforces.
    if (file_.text.size() + set_aside_bytes_ > kYamlBytesMax) file_.text.resize(kYamlBytesMax + 1, ' ');
    return std::move(file_);
  }

 private:
  // Where what begins with the dollar sign at `at` ends. A "${" that its line does not close is all of it.
  size_t variable_end(size_t at) {
    if (text_.compare(at, 2, "$$") == 0) return at + 2;
    if (text_.compare(at, 2, "${") == 0) {
      const auto close = std::ranges::lower_bound(closers_, at);
      return close != closers_.end() && text_[*close] == '}' ? *close + 1 : at + 2;
    }
    size_t end = at + 1;
    while (end < text_.size() && is_word_character(text_[end])) ++end;
    return end;
  }

  // What stands for the variable in the text that YAML reads.
  std::string replacement(const std::string& as_in_file) {
    const std::string written = without_escapes(as_in_file);
    std::vector<std::string> unset;
    const Result<std::string> expanded = expand_variables(written, lookup_, &unset);
    if (!expanded.ok() && !may_be_comment_) file_.failures.emplace_back(line_, expanded.error().message());
    if (!expanded.ok() || !unset.empty()) return held_back(written);
    const std::string& value = expanded.value();
    // In the tree, replace_held() would take the value's mark for its own.
    if (value.find(kHeldMark) != std::string::npos) return held_back(written);
    if (is_simple_word(value)) return value;

    const bool is_blank = without_blanks(value).empty();
    // "key:${NAME}" gets the blank behind its colon from the value, or from the line's end.
    const bool ends_key = (is_blank || value.starts_with('\n') || value.starts_with(' ')) && follows_bare_key();
    const YamlPlace place = place_after(ends_key ? " " : "");
    // An empty prefix, as in "${HASH}key: value", leaves the line as it is.
    const bool is_prefix = is_blank && place.kind == YamlPlace::Kind::kLineStart && text_.compare(at_, 1, " ") != 0;
    if (is_prefix || is_structure(value, place, ends_value(place.in_brackets))) {
      if (is_blank) note_emptied(place);
      return value;
    }
    set_aside_bytes_ += value.size();
    file_.set_aside.push_back(value);
    const std::string word = std::string(kHeldMark) + std::to_string(file_.set_aside.size() - 1).append(kHeldMark);
    return ends_key && place.kind == YamlPlace::Kind::kValue && !is_blank ? " " + word : word;
  }

  YamlPlace place_after(const char* more) {
    scanned_bytes_ += file_.text.size();
    return scanned_bytes_ > kScannedBytesMax ? YamlPlace() : yaml_place_after(file_.text + more);
  }

  // Between quotes the file's escapes hold inside of the braces too: "${NAME == \"text\"}".
  std::string without_escapes(const std::string& written) {
    if (written.find_first_of("\\'") == std::string::npos) return written;
    const YamlPlace::Kind kind = place_after("").kind;
    if (kind != YamlPlace::Kind::kSingleQuoted && kind != YamlPlace::Kind::kDoubleQuoted) return written;
    const char quote = kind == YamlPlace::Kind::kSingleQuoted ? '\'' : '"';
    const Result<YamlNode> read = parse_yaml(quote + written + quote, "");
    if (!read.ok() || read.value().kind != YamlNode::Kind::kScalar) return written;
    // '${NAME == ''}' compares with nothing, though YAML would make one quote of the two.
    const bool is_readable = expand_variables(read.value().text, lookup_).ok();
    return is_readable ? read.value().text : written;
  }

  bool follows_bare_key() const {
    if (!file_.text.ends_with(':') || scanned_bytes_ > kScannedBytesMax) return false;
    const std::string line = file_.text.substr(file_.text.rfind('\n') + 1);
    return is_simple_word(line.substr(0, line.size() - 1).erase(0, line.find_first_not_of("- ")));
  }

  // Whether only blanks, other variables and a comment follow, up to the end of the line or of an item in brackets.
  bool ends_value(bool in_brackets) {
    size_t at = at_;
    for (int words = 0; at < text_.size() && words < kFollowersMax; ++words) {
      const size_t next = text_.find_first_not_of(" \t\r", at);
      if (next == std::string::npos || text_[next] == '\n' || (text_[next] == '#' && next > at)) return true;
      if (text_[next] != '$') return in_brackets && (text_[next] == ',' || text_[next] == ']' || text_[next] == '}');
      at = variable_end(next);
    }
    return at == text_.size();
  }

  void note_emptied(const YamlPlace& place) {
    file_.emptied_lines.insert(line_);
    if (place.key_line == 0) return;
    file_.emptied_lines.insert(file_.source_lines[std::min<size_t>(place.key_line, file_.source_lines.size()) - 1]);
  }

  static constexpr int kFollowersMax = 64;

  const std::string& text_;
  const VariableLookup& lookup_;
  std::vector<size_t> closers_;  // the places of closing braces and line ends
  ExpandedFile file_;
  size_t at_ = 0;  // in `text_`, behind the variable that is being replaced
  int line_ = 1;
  bool may_be_comment_ = false;
  size_t set_aside_bytes_ = 0;
  size_t scanned_bytes_ = 0;
};

// Returns whether `text` had a value that was set aside.
bool put_back_in(std::string& text, const ExpandedFile& file) {
  std::string out;
  size_t done = 0;
  for (size_t open = text.find(kHeldMark); open != std::string::npos;) {
    const size_t close = text.find(kHeldMark, open + 1);
    if (close == std::string::npos) break;
    size_t number = file.set_aside.size();
    std::from_chars(text.data() + open + kHeldMark.size(), text.data() + close, number);
    if (number < file.set_aside.size()) {
      out.append(text, done, open - done).append(file.set_aside[number]);
      done = close + kHeldMark.size();
    }
    open = text.find(kHeldMark, close + 1);
  }
  if (done != 0) text = out + text.substr(done);
  return done != 0;
}

// A scalar without quotes ends as YAML would leave it: without the blanks around it, and without quotes around all of
// it. A command keeps those, as they make one word of a path with spaces.
void finish_plain(YamlNode& node, bool is_command) {
  node.text = without_blanks(node.text);
  if (node.text == "~") node.kind = YamlNode::Kind::kNull;
  if (is_command || node.text.size() < 2 || node.text.front() != node.text.back()) return;
  if (node.text.front() != '"' && node.text.front() != '\'') return;
  const Result<YamlNode> read = parse_yaml(node.text, "");
  if (read.ok() && read.value().kind == YamlNode::Kind::kScalar) node.text = read.value().text;
}

void put_back_below(YamlNode& node, const ExpandedFile& file, bool is_command) {
  if (put_back_in(node.text, file) && node.opener == 0) finish_plain(node, is_command);
  for (YamlNode::Entry& entry : node.entries) {
    if (put_back_in(entry.key, file)) entry.key = without_blanks(entry.key);
    put_back_below(entry.value, file, entry.key == "exec" || entry.key == "cmd");
  }
  std::vector<YamlNode> items;
  for (YamlNode& item : node.items) {
    if (node.opener != '[' || item.opener != 0 || !put_back_in(item.text, file)) {
      put_back_below(item, file, false);
      items.push_back(std::move(item));
      continue;
    }
    // Between brackets a value's commas part items.
    std::istringstream parts(std::exchange(item.text, ""));
    while (std::getline(parts, item.text, ',')) {
      item.text = without_blanks(item.text);
      if (!item.text.empty()) items.push_back(item);
    }
  }
  node.items = std::move(items);
}

}  // namespace

ExpandedFile expand_file(const std::string& text, const VariableLookup& lookup) {
  return Expansion(text, lookup).run();
}

void put_values_back(const ExpandedFile& file, YamlNode& root) {
  if (!file.set_aside.empty()) put_back_below(root, file, false);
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

#include "config/yaml_tree.h"

#include <yaml.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <set>

namespace litefs {
namespace {

class Event {
 public:
  Event() = default;
  Event(const Event&) = delete;
  Event& operator=(const Event&) = delete;
  ~Event() {
    if (filled_) yaml_event_delete(&event_);
  }
  bool read(yaml_parser_t* parser) {
    filled_ = yaml_parser_parse(parser, &event_) == 1;
    return filled_;
  }
  const yaml_event_t& operator*() const { return event_; }
  const yaml_event_t* operator->() const { return &event_; }

 private:
  yaml_event_t event_;
  bool filled_ = false;
};

class Parser {
 public:
  Parser(const std::string& text, const std::string& file_name, const std::vector<int>& source_lines)
      : file_name_(file_name), source_lines_(source_lines) {
    CHECK_EQ(yaml_parser_initialize(&parser_), 1);
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(text.data()), text.size());
  }
  ~Parser() { yaml_parser_delete(&parser_); }
  Parser(const Parser&) = delete;
  Parser& operator=(const Parser&) = delete;

  Result<YamlNode> document() {
    TRY(expect(YAML_STREAM_START_EVENT));
    YamlNode root;
    for (bool seen = false;; seen = true) {
      Event event;
      if (!event.read(&parser_)) return syntax_error();
      if (event->type == YAML_STREAM_END_EVENT) return root;
      Event content;
      if (!content.read(&parser_)) return syntax_error();
      // A closing "---" begins an empty one.
      if (seen && (content->type != YAML_SCALAR_EVENT || content->data.scalar.length != 0)) {
        return error(line_of(event->start_mark), "a second document begins; a file holds one");
      }
      if (!seen) root = TRY(node(content, 0));
      TRY(expect(YAML_DOCUMENT_END_EVENT));
    }
  }

 private:
  int line_of(const yaml_mark_t& mark) const {
    if (source_lines_.empty()) return static_cast<int>(mark.line) + 1;
    return source_lines_[std::min(mark.line, source_lines_.size() - 1)];
  }

  Error error(int line, const std::string& message) const {
    return Error(ErrorCode::kInvalid, file_name_ + ":" + std::to_string(line) + ": " + message);
  }

  Error syntax_error() const {
    std::string message = "not YAML: ";
    if (parser_.context) message += std::string(parser_.context) + ": ";
    message += parser_.problem ? parser_.problem : "cannot be read";
    // A reader error (bad UTF-8) has an offset and no mark.
    return error(line_of(parser_.problem_mark), message);
  }

  // The parser itself guarantees the shape; only a syntax error can come in between.
  Status expect(yaml_event_type_t type) {
    Event event;
    if (!event.read(&parser_)) return syntax_error();
    CHECK_EQ(static_cast<int>(event->type), static_cast<int>(type));
    return {};
  }

  Result<YamlNode> node(const Event& event, int depth) {
    if (depth > kYamlDepthMax) return error(line_of(event->start_mark), "nested too deeply");
    switch (event->type) {
      case YAML_SCALAR_EVENT: return anchored(event->data.scalar.anchor, TRY(scalar(event)));
      case YAML_SEQUENCE_START_EVENT: return anchored(event->data.sequence_start.anchor, TRY(list(event, depth)));
      case YAML_MAPPING_START_EVENT: return anchored(event->data.mapping_start.anchor, TRY(map(event, depth)));
      default: return alias(event, depth);
    }
  }

  // An anchor counts from the end of its node, so no node can hold itself.
  Result<YamlNode> anchored(const yaml_char_t* anchor, YamlNode value) {
    if (!anchor) return value;
    TRY(count_copy(value, 0, value.line));
    anchors_[reinterpret_cast<const char*>(anchor)] = value;
    return value;
  }

  Result<YamlNode> alias(const Event& event, int depth) {
    CHECK(event->type == YAML_ALIAS_EVENT);
    const std::string name = reinterpret_cast<const char*>(event->data.alias.anchor);
    const int line = line_of(event->start_mark);
    const auto found = anchors_.find(name);
    if (found == anchors_.end()) {
      return error(line, "the alias *" + name + " has no anchor before it; text that begins with * needs quotes");
    }
    TRY(count_copy(found->second, depth, line));
    return found->second;
  }

  // Aliases of aliases could make a small file fill all memory.
  Status count_copy(const YamlNode& value, int depth, int line) {
    if (depth > kYamlDepthMax) return error(line, "nested too deeply");
    copied_bytes_ += sizeof value + value.text.size();
    if (copied_bytes_ > kYamlBytesMax) return error(line, "anchors and aliases repeat too much");
    for (const YamlNode& item : value.items) TRY(count_copy(item, depth + 1, line));
    for (const YamlNode::Entry& entry : value.entries) {
      copied_bytes_ += entry.key.size();
      TRY(count_copy(entry.value, depth + 1, line));
    }
    return {};
  }

  Result<YamlNode> scalar(const Event& event) {
    const auto& data = event->data.scalar;
    YamlNode result;
    result.line = line_of(event->start_mark);
    result.text.assign(reinterpret_cast<const char*>(data.value), data.length);
    bool plain = data.style == YAML_PLAIN_SCALAR_STYLE;
    if (!plain) result.opener = data.style == YAML_SINGLE_QUOTED_SCALAR_STYLE ? '\'' : '"';
    const std::string& text = result.text;
    bool null = plain && (text.empty() || text == "~" || text == "null" || text == "Null" || text == "NULL");
    result.kind = null ? YamlNode::Kind::kNull : YamlNode::Kind::kScalar;
    return result;
  }

  Result<YamlNode> list(const Event& start, int depth) {
    YamlNode result;
    result.kind = YamlNode::Kind::kList;
    if (start->data.sequence_start.style == YAML_FLOW_SEQUENCE_STYLE) result.opener = '[';
    result.line = line_of(start->start_mark);
    for (;;) {
      Event event;
      if (!event.read(&parser_)) return syntax_error();
      if (event->type == YAML_SEQUENCE_END_EVENT) return result;
      YamlNode& item = result.items.emplace_back(TRY(node(event, depth + 1)));
      // What an alias brings between brackets may need quotes there.
      const bool is_bare_alias = event->type == YAML_ALIAS_EVENT && item.opener == 0;
      if (is_bare_alias && item.text.find_first_of(",[]{}") != std::string::npos) item.opener = '"';
    }
  }

  Result<YamlNode> map(const Event& start, int depth) {
    YamlNode result;
    result.kind = YamlNode::Kind::kMap;
    result.line = line_of(start->start_mark);
    std::vector<YamlNode> merged;
    for (;;) {
      Event event;
      if (!event.read(&parser_)) return syntax_error();
      if (event->type == YAML_MAPPING_END_EVENT) return with_merged(std::move(result), merged);
      if (event->type != YAML_SCALAR_EVENT) return error(line_of(event->start_mark), "a key must be a word");
      YamlNode::Entry entry;
      entry.key = TRY(scalar(event)).text;
      entry.line = line_of(event->start_mark);
      Event value;
      if (!value.read(&parser_)) return syntax_error();
      entry.value = TRY(node(value, depth + 1));
      if (entry.key != "<<" || event->data.scalar.style != YAML_PLAIN_SCALAR_STYLE) {
        result.entries.push_back(std::move(entry));
      } else if (entry.value.kind == YamlNode::Kind::kList) {
        merged.insert(merged.end(), entry.value.items.begin(), entry.value.items.end());
      } else {
        merged.push_back(std::move(entry.value));
      }
    }
  }

  // The merge key, "<<": the map's own keys go first, then those of the earlier source.
  Result<YamlNode> with_merged(YamlNode map, const std::vector<YamlNode>& sources) const {
    if (sources.empty()) return map;
    std::set<std::string> keys;
    for (const YamlNode::Entry& entry : map.entries) keys.insert(entry.key);
    for (const YamlNode& source : sources) {
      if (source.kind == YamlNode::Kind::kScalar || source.kind == YamlNode::Kind::kList) {
        return error(source.line, "'<<' takes a map, or a list of maps");
      }
      // A key that a source has twice stays twice, for the reader to refuse.
      for (const YamlNode::Entry& entry : source.entries) {
        if (!keys.contains(entry.key)) map.entries.push_back(entry);
      }
      for (const YamlNode::Entry& entry : source.entries) keys.insert(entry.key);
    }
    return map;
  }

  const std::string& file_name_;
  const std::vector<int>& source_lines_;
  yaml_parser_t parser_;
  std::map<std::string, YamlNode> anchors_;
  size_t copied_bytes_ = 0;
};

// The end of a text as libyaml's scanner sees it, which does not mind open brackets as the parser does.
struct ScannedEnd {
  std::string failure;    // what was being scanned at an error; empty: there was none
  std::string scalar;     // the last one
  bool is_plain = false;  // it has no quotes, and is no block
  std::string brackets;   // those that are open
  int key_line = 0;       // as in YamlPlace, for the last scalar
};

ScannedEnd scan_to_end(const std::string& text) {
  yaml_parser_t parser;
  CHECK_EQ(yaml_parser_initialize(&parser), 1);
  yaml_parser_set_input_string(&parser, reinterpret_cast<const unsigned char*>(text.data()), text.size());
  ScannedEnd end;
  int key_line = 0;
  for (yaml_token_type_t type = YAML_NO_TOKEN; type != YAML_STREAM_END_TOKEN;) {
    yaml_token_t token;
    if (yaml_parser_scan(&parser, &token) != 1) {
      end.failure = parser.context ? parser.context : "the text";
      break;
    }
    type = token.type;
    if (type == YAML_SCALAR_TOKEN) {
      end.scalar.assign(reinterpret_cast<const char*>(token.data.scalar.value), token.data.scalar.length);
      end.is_plain = token.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
      end.key_line = key_line;
    }
    if (type == YAML_FLOW_SEQUENCE_START_TOKEN) end.brackets += '[';
    if (type == YAML_FLOW_MAPPING_START_TOKEN) end.brackets += '{';
    const bool closes = type == YAML_FLOW_SEQUENCE_END_TOKEN || type == YAML_FLOW_MAPPING_END_TOKEN;
    if (closes && !end.brackets.empty()) end.brackets.pop_back();
    key_line = type == YAML_VALUE_TOKEN ? static_cast<int>(token.start_mark.line) + 1 : 0;
    yaml_token_delete(&token);
  }
  yaml_parser_delete(&parser);
  return end;
}

// Keeps the kind of quotes where it can, as they decide what a variable between them may hold.
std::string scalar_text(const std::string& text, char quote) {
  const auto is_control = [](char c) { return static_cast<unsigned char>(c) < ' ' || c == 127; };
  if (std::any_of(text.begin(), text.end(), is_control)) quote = '"';
  if (quote == 0) return text;
  std::string out(1, quote);
  for (char c : text) {
    char written[8] = {c};
    if (is_control(c)) std::snprintf(written, sizeof written, "\\x%02x", static_cast<unsigned char>(c));
    if (c == quote || (c == '\\' && quote == '"')) out += quote == '"' ? '\\' : quote;
    out += written;
  }
  return out + quote;
}

bool fits_one_line(const YamlNode& node) {
  return node.entries.empty() &&
         (node.items.empty() ||
          (node.opener == '[' && std::all_of(node.items.begin(), node.items.end(), fits_one_line)));
}

// Each line but the first begins with `indent`.
std::string node_text(const YamlNode& node, const std::string& indent) {
  if (node.kind == YamlNode::Kind::kNull) return "null";
  if (node.kind == YamlNode::Kind::kScalar) return scalar_text(node.text, node.opener);
  const bool is_short = fits_one_line(node);
  const std::string inner = indent + "  ";
  std::string out;
  const auto add = [&](const std::string& part) { out += (out.empty() ? "" : is_short ? ", " : "\n" + indent) + part; };
  for (const YamlNode& item : node.items) add((is_short ? "" : "- ") + node_text(item, inner));
  for (const YamlNode::Entry& entry : node.entries) {
    add(entry.key + (fits_one_line(entry.value) ? ": " : ":\n" + inner) + node_text(entry.value, inner));
  }
  return !is_short ? out : node.kind == YamlNode::Kind::kList ? "[" + out + "]" : "{}";
}

}  // namespace

const YamlNode* YamlNode::find(const std::string& key) const {
  for (const Entry& entry : entries) {
    if (key == entry.key) return &entry.value;
    if (key.starts_with(entry.key + ".")) return entry.value.find(key.substr(entry.key.size() + 1));
  }
  return nullptr;
}

YamlPlace yaml_place_after(const std::string& beginning) {
  using Kind = YamlPlace::Kind;
  const std::string word = "\uE001";  // a character for private use
  const ScannedEnd end = scan_to_end(beginning + word);
  if (end.failure.ends_with("quoted scalar")) {
    return {scan_to_end(beginning + word + '"').scalar.ends_with(word) ? Kind::kDoubleQuoted : Kind::kSingleQuoted};
  }
  const std::string line = beginning.substr(beginning.rfind('\n') + 1);
  const bool begins_line = line.find_first_not_of("- ") == std::string::npos && !line.ends_with('-');
  // The scanner misses the colon behind a word that is indented as the keys before it.
  if (end.failure.ends_with("simple key")) return {begins_line ? Kind::kLineStart : Kind::kText};
  if (!end.failure.empty() || !end.is_plain || end.scalar != word) return {};
  if (end.brackets.empty()) return {begins_line ? Kind::kLineStart : Kind::kValue, false, end.key_line};
  if (end.key_line != 0) return {Kind::kValue, true, end.key_line};
  return {end.brackets.back() == '[' ? Kind::kListItem : Kind::kMapKey, true};
}

std::string yaml_text(const YamlNode& root) { return node_text(root, "") + "\n"; }

Result<YamlNode> parse_yaml(const std::string& text, const std::string& file_name,
                            const std::vector<int>& source_lines) {
  if (text.size() > kYamlBytesMax) {
    return Error(ErrorCode::kInvalid, file_name + ":1: longer than " + std::to_string(kYamlBytesMax) + " bytes");
  }
  return Parser(text, file_name, source_lines).document();
}

}  // namespace litefs

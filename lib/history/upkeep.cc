#include "history/upkeep.h"

#include <algorithm>
#include <span>

#include "base/text.h"

namespace litefs::rows {
namespace {

using WordSpan = std::span<const std::string>;

bool is_of_name(char c) { return is_alphanumeric_or(c, "_$") || static_cast<uint8_t>(c) >= 0x80; }

// The place of the word outside of parentheses, or the size.
size_t place_of(WordSpan words, std::string_view word) {
  size_t at = 0;
  for (int depth = 0; at < words.size() && (depth != 0 || words[at] != word); ++at)
    depth += int{words[at] == "("} - int{words[at] == ")"};
  return at;
}

WordSpan words_before(WordSpan words, std::string_view word) { return words.first(place_of(words, word)); }
WordSpan words_behind(WordSpan words, std::string_view word) {
  return words.subspan(std::min(place_of(words, word) + 1, words.size()));
}

// With a space before and behind each word.
std::string spaced(WordSpan words) {
  std::string text = " ";
  for (const std::string& word : words) text.append(word) += ' ';
  return text;
}

void add_row_columns(WordSpan words, std::set<std::string>& columns) {
  for (size_t i = 2; i < words.size(); ++i) {
    if (words[i - 1] == "." && (words[i - 2] == "new" || words[i - 2] == "old")) columns.insert(words[i]);
  }
}

// Nothing: the new value depends neither on the old one nor on other rows.
std::optional<Upkeep::Kind> kind_of_value(const Upkeep& upkeep, WordSpan value) {
  const std::string text = spaced(value), &name = upkeep.column;
  if (text.starts_with(" ( select count ( * ) from ")) return Upkeep::Kind::kSum;
  bool reads_itself = false;
  for (const std::string& prefix : SqlWords{"", upkeep.target + " . ", "old . ", "new . "}) {
    if (upkeep.source != upkeep.target && (prefix == "old . " || prefix == "new . ")) break;
    const std::string own = prefix + name;
    for (const std::string& term : {own, "coalesce ( " + own + " , 0 )", "ifnull ( " + own + " , 0 )"}) {
      if (text.starts_with(" " + term + " + ") || text.starts_with(" " + term + " - ") || text == " 1 + " + term + " ")
        return Upkeep::Kind::kSum;
    }
  }
  for (size_t i = 0; i < value.size(); ++i) {
    const bool is_of_other = i >= 2 && value[i - 1] == "." && value[i - 2] != upkeep.target;
    reads_itself = reads_itself || (value[i] == name && !is_of_other) || value[i] == "select";
  }
  return reads_itself ? std::optional(Upkeep::Kind::kDerived) : std::nullopt;
}

void add_statement(const Schema& schema, Upkeep upkeep, WordSpan words, std::vector<Upkeep>& all) {
  if (words.size() < 4 || words[0] == "select") return;
  const size_t verb = words[1] == "or" ? 3 : 1;
  upkeep.target = words[std::min(words[0] == "update" ? verb : verb + 1, words.size() - 1)];
  const SchemaObject* const target = schema.find("table", upkeep.target);
  if (!target) return;
  add_row_columns(words_behind(words, "where"), upkeep.selectors);
  const auto has = [&](const char* word) { return std::ranges::count(words, word) != 0; };
  if (target->is_virtual_table()) {
    const std::optional<std::string> content = external_content(*target);
    upkeep.kind = Upkeep::Kind::kVirtualTable;
    upkeep.is_conditional = !upkeep.inputs.empty() || (has("select") && has("where"));
    upkeep.follows_rowid = target->module().starts_with("fts") && content != "" && (has("rowid") || has("docid"));
  }
  // The text of such an index is undone, or read anew, with its row. Only the condition is an input.
  if (upkeep.follows_rowid) upkeep.inputs.insert(upkeep.selectors.begin(), upkeep.selectors.end());
  if (!upkeep.follows_rowid) upkeep.inputs.insert(words.begin(), words.end());
  if (target->is_virtual_table()) return all.push_back(upkeep);
  if ((words[0] == "replace" || words[2] == "replace") && has("select")) {
    upkeep.kind = Upkeep::Kind::kDerived;
    return all.push_back(upkeep);
  }
  WordSpan rest = words_before(words_behind(words, "set"), "where");
  const bool has_join = place_of(rest, "from") != rest.size();
  for (; !rest.empty(); rest = words_behind(rest, ",")) {
    upkeep.column = rest[0] == "(" ? "" : rest[0];
    const auto kind = kind_of_value(upkeep, words_behind(words_before(rest, ","), "="));
    upkeep.kind = kind.value_or(Upkeep::Kind::kDerived);
    if (!kind && !has_join) continue;
    all.push_back(upkeep);
    if (upkeep.source == upkeep.target) all.back().inputs.erase(upkeep.column);
  }
}

}  // namespace

SqlWords sql_words(const std::string& sql) {
  SqlWords words;
  const std::string text = lower_case(sql);
  const auto behind = [&](const std::string& end, size_t from) {
    return std::min(text.find(end, from), text.size()) + end.size();
  };
  for (size_t at = 0, end = 0; at < text.size(); at = end) {
    const char c = text[at];
    end = at + 1;
    if (text.compare(at, 2, "--") == 0 || text.compare(at, 2, "/*") == 0) {
      end = behind(c == '-' ? "\n" : "*/", at + 2);
    } else if (c == '\'' || c == '"' || c == '`' || c == '[') {
      const std::string quote(1, c == '[' ? ']' : c);
      std::string word;
      for (size_t from = end;; from = end + 1, word += quote) {
        end = behind(quote, from);
        word += text.substr(from, end - 1 - from);
        if (end >= text.size() || text[end] != c) break;
      }
      words.push_back(is_of_name(word[0]) ? word : "'" + word);
    } else if (c > ' ' || is_of_name(c)) {
      while (is_of_name(c) && is_of_name(text[end])) ++end;
      words.push_back(text.substr(at, end - at));
    }
  }
  return words;
}

std::optional<std::string> external_content(const SchemaObject& search) {
  const SqlWords words = sql_words(search.sql);
  for (size_t i = 2; i < words.size(); ++i) {
    if (words[i - 2] != "content" || words[i - 1] != "=" || search.module() == "fts3") continue;
    return is_of_name(words[i][0]) ? words[i] : words[i].substr(1);
  }
  return std::nullopt;
}

bool Upkeep::depends_on(const TableLayout& table, const Row& one, const Row& other) const {
  if (one.empty() || other.empty()) return one.empty() != other.empty() && !follows_rowid;
  for (size_t i = 0; i < table.columns().size(); ++i) {
    if (one[i] != other[i] && inputs.contains(lower_case(table.columns()[i].name))) return true;
  }
  return false;
}

bool Upkeep::keeps(const std::string& table, const Column& of) const {
  return kind != Kind::kVirtualTable && table == target && (column.empty() || column == lower_case(of.name));
}

Row Upkeep::selection(const TableLayout& table, const Row& row) const {
  Row values;
  for (size_t i = 0; i < table.columns().size(); ++i) {
    if (selectors.contains(lower_case(table.columns()[i].name))) values.push_back(row[i]);
  }
  return values;
}

std::vector<Upkeep> upkeep_of(const Schema& schema) {
  std::vector<Upkeep> all;
  for (const auto& [rowid, object] : schema.objects) {
    const bool is_search = object.is_virtual_table() && object.module().starts_with("fts");
    if (const std::string content = is_search ? external_content(object).value_or("") : ""; !content.empty()) {
      all.push_back({.kind = Upkeep::Kind::kVirtualTable,
                     .source = content,
                     .target = lower_case(object.name),
                     .follows_rowid = true});
    }
    if (object.type != "trigger") continue;
    const SqlWords words = sql_words(object.sql);
    Upkeep upkeep{.source = lower_case(object.table)};
    const WordSpan condition = words_behind(words_before(words, "begin"), "when");
    upkeep.inputs.insert(condition.begin(), condition.end());
    for (WordSpan rest = words_behind(words, "begin"); !rest.empty(); rest = words_behind(rest, ";"))
      add_statement(schema, upkeep, words_before(rest, ";"), all);
  }
  return all;
}

}  // namespace litefs::rows

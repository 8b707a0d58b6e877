#include "history/upkeep.h"

#include <algorithm>

#include "base/text.h"

namespace litefs::rows {
namespace {

bool is_of_name(char c) { return is_alphanumeric_or(c, "_$") || static_cast<uint8_t>(c) >= 0x80; }

// The place of the word outside of parentheses, or the size.
size_t place_of(WordSpan words, std::string_view word) {
  size_t at = 0;
  for (int depth = 0; at < words.size() && (depth != 0 || words[at] != word); ++at)
    depth += int{words[at] == "("} - int{words[at] == ")"};
  return at;
}

// With a space before and behind each word.
std::string spaced(WordSpan words) {
  std::string text = " ";
  for (const std::string& word : words) text.append(word) += ' ';
  return text;
}

bool is_row_column(WordSpan words, size_t i) {
  return i >= 2 && words[i - 1] == "." && (words[i - 2] == "new" || words[i - 2] == "old");
}

void add_inputs(Upkeep& upkeep, WordSpan words) {
  upkeep.inputs.insert(words.begin(), words.end());
  for (size_t i = 0; i < words.size(); ++i) {
    if (!is_row_column(words, i)) upkeep.reads.insert(words[i]);
  }
}

Upkeep::Kind kind_of_value(const Upkeep& upkeep, WordSpan value) {
  const std::string text = spaced(value), &name = upkeep.column;
  for (const std::string& prefix : SqlWords{"", upkeep.target + " . ", "old . ", "new . "}) {
    if (!upkeep.is_local && (prefix == "old . " || prefix == "new . ")) break;
    const std::string own = prefix + name;
    for (const std::string& term : {own, "coalesce ( " + own + " , 0 )", "ifnull ( " + own + " , 0 )"}) {
      if (text.starts_with(" " + term + " + ") || text.starts_with(" " + term + " - ") || text == " 1 + " + term + " ")
        return Upkeep::Kind::kSum;
    }
  }
  for (size_t i = 0; i < value.size(); ++i) {
    const bool is_of_other = i >= 2 && value[i - 1] == "." && value[i - 2] != upkeep.target;
    if ((value[i] == name && !is_of_other) || value[i] == "select") return Upkeep::Kind::kDerived;
  }
  return Upkeep::Kind::kFormula;
}

void add_virtual_table(const SchemaObject& target, Upkeep upkeep, WordSpan words, std::vector<Upkeep>& all) {
  const auto has = [&](const char* word) { return std::ranges::count(words, word) != 0; };
  const std::optional<std::string> content = external_content(target);
  Upkeep text = upkeep;
  add_inputs(text, words);
  upkeep.kind = Upkeep::Kind::kVirtualTable;
  upkeep.is_conditional = !upkeep.inputs.empty() || (has("select") && has("where"));
  upkeep.follows_rowid = target.module().starts_with("fts") && content != "" && (has("rowid") || has("docid"));
  // The text of such an index is undone, or read anew, with its row. Only the condition is an input.
  const std::set<std::string>& inputs = upkeep.follows_rowid ? upkeep.selectors : text.inputs;
  upkeep.inputs.insert(inputs.begin(), inputs.end());
  all.push_back(upkeep);
  text.kind = Upkeep::Kind::kFormula;
  const bool is_plain_copy = !upkeep.is_conditional && !has("|") && !has("select");
  if (upkeep.follows_rowid && !content && !is_plain_copy) all.push_back(text);
}

void add_statement(const Schema& schema, Upkeep upkeep, WordSpan words, std::vector<Upkeep>& all) {
  upkeep.target = target_of_statement(words);
  if (words.size() < 4 || upkeep.target.empty()) return;
  upkeep.finds_row = words[0] == "update" || words[0] == "delete";
  const SchemaObject* const target = schema.find("table", upkeep.target);
  if (!target) return;
  const WordSpan where = words_behind(words, "where");
  for (size_t i = 0; i < where.size(); ++i) {
    if (is_row_column(where, i)) upkeep.selectors.insert(where[i]);
  }
  if (target->is_virtual_table()) return add_virtual_table(*target, upkeep, words, all);
  if ((words[0] == "replace" || words[2] == "replace") && std::ranges::count(words, "select") != 0) {
    upkeep.kind = Upkeep::Kind::kDerived;
    add_inputs(upkeep, words);
    return all.push_back(upkeep);
  }
  upkeep.is_local = upkeep.source == upkeep.target && where.size() >= 5 && is_row_column(where, 4) &&
                    where[0] == where[4] && where[1] == "=";
  const WordSpan sets = words_before(words_behind(words, "set"), "where"), join = words_behind(sets, "from");
  for (WordSpan rest = words_before(sets, "from"); !rest.empty(); rest = words_behind(rest, ",")) {
    const WordSpan value = words_behind(words_before(rest, ","), "=");
    Upkeep& one = all.emplace_back(upkeep);
    one.column = rest[0] == "(" ? "" : rest[0];
    one.kind = kind_of_value(one, value);
    if (one.kind == Upkeep::Kind::kFormula && !join.empty()) one.kind = Upkeep::Kind::kDerived;
    if (one.kind == Upkeep::Kind::kFormula) one.inputs.clear();
    add_inputs(one, value);
    if (!upkeep.reads.contains(one.column)) one.reads.erase(one.column);
    if (one.kind == Upkeep::Kind::kDerived) one.reads.insert(one.column);
    // The row that an upsert proposes has the values of `excluded`.
    if (one.kind != Upkeep::Kind::kFormula && !one.finds_row) {
      const WordSpan proposed = words_before(words, "set");
      one.inputs.insert(proposed.begin(), proposed.end());
    }
    for (const WordSpan more : {join, where}) {
      if (one.kind != Upkeep::Kind::kFormula) add_inputs(one, more);
    }
    if (one.source == one.target) one.inputs.erase(one.column);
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

WordSpan words_before(WordSpan words, std::string_view word) { return words.first(place_of(words, word)); }
WordSpan words_behind(WordSpan words, std::string_view word) {
  return words.subspan(std::min(place_of(words, word) + 1, words.size()));
}

std::string event_of_trigger(WordSpan words) {
  std::string event;
  for (const std::string& word : words_before(words, "on")) {
    if (word == "insert" || word == "update" || word == "delete") event = word;
  }
  return event;
}

std::string target_of_statement(WordSpan words) {
  if (words.size() < 3 || words[0] == "select") return "";
  const size_t verb = words[1] == "or" ? 3 : 1;
  return words[std::min(words[0] == "update" ? verb : verb + 1, words.size() - 1)];
}

bool is_named_as_update_time(const Column& column) {
  const std::string name = lower_case(column.name);
  return name.contains("update") || name.contains("modif");
}

bool columns_differ(const std::set<std::string>& names, const TableLayout& table, const Row& one, const Row& other) {
  for (size_t i = 0; i < table.columns().size(); ++i) {
    if (one[i] != other[i] && names.contains(lower_case(table.columns()[i].name))) return true;
  }
  return false;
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
  return columns_differ(inputs, table, one, other);
}

bool Upkeep::misreads(const TableLayout& table, const Row& wanted, const Row& live) const {
  return !wanted.empty() && (live.empty() || columns_differ(reads, table, wanted, live));
}

bool Upkeep::keeps(const std::string& table, const Column& of) const {
  return (kind == Kind::kSum || kind == Kind::kDerived) && table == target &&
         (column.empty() || column == lower_case(of.name));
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
    Upkeep upkeep{.source = lower_case(object.table), .event = event_of_trigger(words)};
    add_inputs(upkeep, words_behind(words_before(words, "begin"), "when"));
    for (WordSpan rest = words_behind(words, "begin"); !rest.empty(); rest = words_behind(rest, ";"))
      add_statement(schema, upkeep, words_before(rest, ";"), all);
  }
  return all;
}

}  // namespace litefs::rows

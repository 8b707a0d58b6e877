#include "history/lookups.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "base/text.h"
#include "history/upkeep.h"
#include "rows/table_layout.h"

namespace litefs::rows {
namespace {

// SQLite lets views name each other in a circle.
constexpr int kViewDepthMax = 8;

bool is_word_of(const std::string& word, std::initializer_list<std::string_view> all) {
  return std::ranges::count(all, word) != 0;
}

// The places of the words that may name a table to read.
std::vector<size_t> places_of_tables(WordSpan words) {
  std::vector<size_t> places;
  std::vector<bool> is_in_from{false};  // by the depth of parentheses
  for (size_t i = 0; i + 1 < words.size(); ++i) {
    const std::string& word = words[i];
    if (word == "(") is_in_from.push_back(bool{is_in_from.back()});
    if (word == ")" && is_in_from.size() > 1) is_in_from.pop_back();
    if (is_word_of(word, {"from", "select", "where", "group", "order", "set"})) is_in_from.back() = word == "from";
    if (!is_word_of(word, {"from", "join", "in"}) && !(is_in_from.back() && is_word_of(word, {",", "("}))) continue;
    places.push_back(i + (i + 3 < words.size() && words[i + 1] == "main" && words[i + 2] == "." ? 3 : 1));
  }
  return places;
}

// The condition of a query of one table, whose name `from` begins with. Empty: it has none, or is a join.
WordSpan sole_tables_condition(WordSpan from) {
  const WordSpan names = words_before(from, "where");
  if (names.size() > 3 || std::ranges::count(names, ",") + std::ranges::count(names, "join") != 0) return {};
  WordSpan where = words_behind(from, "where");
  for (const char* end : {"group", "order", "limit", "union", "except", "intersect"}) where = words_before(where, end);
  return where;
}

// Finds a term such as `id = new.author` that each row of the query must satisfy.
void narrow_lookup(Lookup& lookup, WordSpan from) {
  const WordSpan where = sole_tables_condition(from);
  for (const char* word : {"or", "between", "case"}) {
    if (words_before(where, word).size() != where.size()) return;
  }
  for (WordSpan rest = where; !rest.empty(); rest = words_behind(rest, "and")) {
    const WordSpan term = words_before(rest, "and"), left = words_before(term, "="), right = words_behind(term, "=");
    for (const auto& [own, sought] : {std::pair(left, right), std::pair(right, left)}) {
      const bool is_own = own.size() == 1 || (own.size() == 3 && own[0] == words_before(from, "where").back());
      if (!is_own || sought.size() != 3 || !is_word_of(sought[0], {"new", "old"})) continue;
      lookup.column = own.back();
      lookup.selector = sought[2];
      return;
    }
  }
}

// Up to the end of the enclosing parentheses.
WordSpan rest_of_query(WordSpan words) {
  size_t at = 0;
  for (int depth = 0; at < words.size() && (depth != 0 || words[at] != ")"); ++at)
    depth += int{words[at] == "("} - int{words[at] == ")"};
  return words.first(at);
}

const SchemaObject* find_view(const Schema& schema, const std::string& name) {
  for (const auto& [rowid, object] : schema.objects) {
    if (object.type == "view" && lower_case(object.name) == name) return &object;
  }
  return nullptr;
}

void add_queries(const Schema& schema, Lookup base, WordSpan words, int depth, std::vector<Lookup>& all) {
  for (size_t i = 1; i < words.size(); ++i) {
    if (words[i] != "*" || is_word_of(words[i - 1], {"select", "distinct", ",", "."})) base.words.insert(words[i]);
  }
  const SchemaObject* const target = schema.find("table", base.target);
  const bool is_for_virtual = target && target->is_virtual_table();
  for (const size_t at : places_of_tables(words)) {
    const SchemaObject* const view = depth < kViewDepthMax ? find_view(schema, words[at]) : nullptr;
    if (view) add_queries(schema, base, sql_words(view->sql), depth + 1, all);
    const SchemaObject* const table = schema.find("table", words[at]);
    // Nothing shows whether a view's trigger has run, so its DELETE counts as a statement of the application's.
    const bool is_views_deletion = base.event.empty() && at >= 2 && words[at - 2] == "delete";
    if (!table || is_views_deletion) continue;
    Lookup one = base;
    one.table = words[at];
    // A generated column stands for others.
    if (std::ranges::count(sql_words(table->sql), "as") != 0) one.words.insert("*");
    const WordSpan from = rest_of_query(words.subspan(at));
    if (words[at - 1] == "from" && !base.event.empty()) narrow_lookup(one, from);
    // An Upkeep knows better which rows these read.
    const bool is_recount = one.kind == Lookup::Kind::kUpdate && one.table == one.source && one.table != one.target &&
                            one.selector.empty() && !sole_tables_condition(from).empty();
    if (!is_recount && !(is_for_virtual && (one.table == one.source || one.table == one.target))) all.push_back(one);
  }
}

void add_trigger_lookups(const Schema& schema, const SchemaObject& trigger, std::vector<Lookup>& all) {
  const SqlWords words = sql_words(trigger.sql);
  const WordSpan head = words_before(words, "begin"), events = words_before(head, "on");
  for (WordSpan rest = words_behind(words, "begin"); !rest.empty(); rest = words_behind(rest, ";")) {
    const WordSpan statement = words_before(rest, ";");
    Lookup one{.source = lower_case(trigger.table), .target = target_of_statement(statement)};
    if (one.target.empty()) continue;
    if (!words_behind(statement, "set").empty()) one.kind = Lookup::Kind::kUpdate;
    one.event = event_of_trigger(words);
    one.is_for_all_edits = one.event == "update" && words_behind(events, "of").empty();
    // A view has no rows, so only the target shows that its trigger has run.
    if (find_view(schema, one.source))
      one = {.kind = one.kind, .source = one.target, .target = one.target, .is_for_all_edits = true};
    SqlWords both(head.begin(), head.end());
    both.insert(both.end(), statement.begin(), statement.end());
    add_queries(schema, one, both, 0, all);
  }
}

}  // namespace

std::vector<Lookup> lookups_of(const Schema& schema) {
  std::vector<Lookup> all;
  for (const auto& [rowid, object] : schema.objects) {
    if (object.type == "trigger") add_trigger_lookups(schema, object, all);
    if (!object.is_stored_table() || !lower_case(object.sql).contains("references")) continue;
    // The undo itself refuses an unreadable table that may refer to its rows.
    const auto layout = TableLayout::of(object.name, object.sql);
    if (!layout.ok()) continue;
    for (const ForeignKey& key : layout.value()->foreign_keys()) {
      all.push_back({.kind = Lookup::Kind::kReference,
                     .source = lower_case(object.name),
                     .table = key.parent,
                     .selector = lower_case(layout.value()->columns()[key.column].name),
                     .column = key.parent_column});
      all.push_back(all.back());
      all.back().is_doubt = true;
    }
  }
  return all;
}

}  // namespace litefs::rows

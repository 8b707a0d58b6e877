#include "history/later_reads.h"

#include <algorithm>

#include "base/text.h"

namespace litefs::rows {
namespace {

bool differ_for(const Lookup& lookup, const TableLayout& layout, const Row& one, const Row& other) {
  return one.empty() || other.empty() || lookup.words.contains("*") || columns_differ(lookup.words, layout, one, other);
}

// A transaction's net effect hides most events: an inserted row may have been updated, and an updated one replaced.
bool may_have_run(const Lookup& lookup, const TableLayout& layout, const Row& before, const Row& after) {
  if (lookup.event == (before.empty() ? "delete" : "insert") && (before.empty() || after.empty())) return false;
  return lookup.is_for_all_edits || differ_for(lookup, layout, before, after);
}

}  // namespace

bool LaterReads::learn(const Schema& schema) {
  const size_t known = watched_.size();
  for (const Lookup& one : lookups_of(schema)) {
    if (std::ranges::count(watched_, one, &Watched::lookup) == 0) watched_.push_back({one});
  }
  return watched_.size() != known;
}

void LaterReads::note_wrong(const Mistake::Table& table, const std::string& key, const Row& wanted, const Row& live) {
  for (Watched& one : watched_) {
    const Lookup& lookup = one.lookup;
    if (lookup.table != table.owner) continue;
    const std::vector<size_t> places = places_of_column(table.layout, lookup.column);
    if (lookup.kind == Lookup::Kind::kReference) {
      // A key that the undo takes away altogether is found by the check of the foreign keys.
      if (wanted.empty() || live.empty()) continue;
      for (const size_t i : places) {
        if (lookup.is_doubt ? mistake_.may_be_other_rows(table.layout, wanted, live)
                            : table.keys.is_tied(key) || wanted[i] != live[i])
          one.sought.insert(loose_hash(live[i]));
      }
    } else if (table.owner != table.name || differ_for(lookup, table.layout, wanted, live)) {
      if (lookup.selector.empty() || places.empty() || table.owner != table.name) one.is_always_wrong = true;
      for (const Row* row : {&wanted, &live}) {
        if (!row->empty() && !one.is_always_wrong) one.sought.insert(loose_hash((*row)[places[0]]));
      }
    }
  }
}

std::vector<const Lookup*> LaterReads::endangered(const std::string& source) const {
  std::vector<const Lookup*> found;
  for (const Watched& one : watched_) {
    if (one.lookup.source == source && one.is_endangered()) found.push_back(&one.lookup);
  }
  return found;
}

const Lookup* LaterReads::misled(const TableLayout& layout, const Row& before, const Row& after) const {
  const Lookup* found = nullptr;
  for (const Watched& one : watched_) {
    const Lookup& lookup = one.lookup;
    const auto is_wrong = [&](const auto& table) {
      return table.second.owner == lookup.table && table.second.wrong_rows;
    };
    if (!one.is_endangered() || lookup.source != lower_case(layout.name()) || before == after ||
        std::ranges::none_of(mistake_.tables, is_wrong))
      continue;
    const std::vector<size_t> places =
        lookup.selector.empty() ? std::vector<size_t>() : places_of_column(layout, lookup.selector);
    const auto finds_wrong = [&](const Row& row) {
      if (row.empty()) return false;
      if (one.is_always_wrong || places.empty()) return true;
      return !row[places[0]].is_null() && one.sought.contains(loose_hash(row[places[0]]));
    };
    const bool is_misled =
        lookup.kind == Lookup::Kind::kReference
            ? !places.empty() && finds_wrong(after) && (before.empty() || before[places[0]] != after[places[0]])
            : may_have_run(lookup, layout, before, after) && (finds_wrong(before) || finds_wrong(after));
    if (is_misled && (!found || found->kind == Lookup::Kind::kOther || found->is_doubt)) found = &lookup;
  }
  return found;
}

}  // namespace litefs::rows

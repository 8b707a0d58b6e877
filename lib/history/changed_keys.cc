#include "history/changed_keys.h"

#include <algorithm>
#include <functional>
#include <vector>

#include "history/mistake.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

// What a change of the key leaves as it is.
size_t mark_of_version(const TableLayout& table, Row version) {
  if (table.has_hidden_rowid()) return static_cast<size_t>(rowid_of(version));
  version.pop_back();
  for (const size_t i : table.key()) version[i] = Value();
  for (size_t i = 0; i < version.size(); ++i) {
    if (table.columns()[i].is_generated) version[i] = Value();
  }
  return std::hash<std::string>()(pack_row(version));
}

// A union-find structure of numbered keys. A set's surplus is its inserted keys less its deleted ones.
class TiedKeySets {
 public:
  size_t add(int64_t surplus) {
    surplus_.push_back(surplus);
    return parents_.emplace_back(parents_.size());
  }
  size_t set_of(size_t key) {
    while (parents_[key] != key) key = parents_[key] = parents_[parents_[key]];
    return key;
  }
  void tie(const std::vector<size_t>& keys) {
    for (const size_t key : keys) {
      const size_t from = set_of(key), into = set_of(keys[0]);
      if (from != into) surplus_[into] += std::exchange(surplus_[from], 0);
      parents_[from] = into;
    }
  }
  bool are_balanced() const { return std::ranges::count(surplus_, 0) == std::ssize(surplus_); }

 private:
  std::vector<size_t> parents_;
  std::vector<int64_t> surplus_;
};

}  // namespace

Status ChangedKeys::read(RowPairs& versions, int64_t group) {
  if (table_.key().empty()) return {};
  const auto for_each_candidate = [&](const auto& take) {
    return versions.for_each(group, [&](const std::string& key, const Row* before, const Row* after) {
      const bool stays = before && after &&
                         (std::equal(before->begin(), before->end() - 1, after->begin()) ||
                          (table_.has_hidden_rowid() && rowid_of(*before) == rowid_of(*after)));
      if (!stays) take(key, before, after);
      return Status();
    });
  };
  uint64_t deleted = 0, inserted = 0, replaced = 0;
  TRY(for_each_candidate([&](const std::string&, const Row* before, const Row* after) {
    ++(!after ? deleted : before ? replaced : inserted);
  }));
  if ((deleted == 0 || inserted == 0) && (replaced == 0 || !table_.has_hidden_rowid())) return {};

  struct Alike {
    std::vector<size_t> keys;
    size_t old_versions = 0;
  };
  std::unordered_map<size_t, Alike> by_mark;
  TiedKeySets tied;
  TRY(for_each_candidate([&](const std::string& key, const Row* before, const Row* after) {
    const size_t number = sets_[key] = tied.add(int{after != nullptr} - int{before != nullptr});
    for (const Row* version : {before, after}) {
      if (!version) continue;
      Alike& alike = by_mark[mark_of_version(table_, *version)];
      alike.keys.push_back(number);
      if (version == before) ++alike.old_versions;
    }
  }));
  std::vector<size_t> unexplained;
  for (const auto& [mark, alike] : by_mark) {
    if (alike.keys.size() == 2 && alike.old_versions == 1) {
      tied.tie(alike.keys);
    } else {
      unexplained.insert(unexplained.end(), alike.keys.begin(), alike.keys.end());
    }
  }
  if (deleted == inserted && !tied.are_balanced()) tied.tie(unexplained);
  for (auto& [key, number] : sets_) number = tied.set_of(number);
  return {};
}

void ChangedKeys::skip(const Row& version, const std::string& why) {
  const auto set = sets_.find(key_of_version(table_, version, rowid_of(version)));
  if (set == sets_.end() || skipped_.contains(set->second)) return;
  skipped_[set->second] = {set->first, why,
                           "the mistake may have changed keys, so it is skipped together with " + table_.name() + ":" +
                               key_text(table_, rowid_of(version), version)};
}

std::string ChangedKeys::obstacle(const Row& version) const {
  if (skipped_.empty()) return "";
  const auto set = sets_.find(key_of_version(table_, version, rowid_of(version)));
  const auto skipped = set == sets_.end() ? skipped_.end() : skipped_.find(set->second);
  if (skipped == skipped_.end()) return "";
  return skipped->second.key == set->first ? skipped->second.why : skipped->second.why_others;
}

}  // namespace litefs::rows

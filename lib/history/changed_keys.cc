#include "history/changed_keys.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "history/mistake.h"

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
  bool has_gain_and_loss() const { return std::ranges::max(surplus_) > 0 && std::ranges::min(surplus_) < 0; }

 private:
  std::vector<size_t> parents_;
  std::vector<int64_t> surplus_;
};

}  // namespace

Status ChangedKeys::read(const TableLayout& table, const std::function<Status(const TakeVersions&)>& for_each) {
  if (table.key().empty()) return {};
  const bool by_rowid = table.has_hidden_rowid();
  const auto for_each_candidate = [&](const TakeVersions& take) {
    return for_each([&](const std::string& key, const Row& before, const Row& after) {
      const bool stays = by_rowid && !before.empty() && !after.empty() && before.back() == after.back();
      return stays ? Status() : take(key, before, after);
    });
  };
  size_t deleted = 0, inserted = 0, replaced = 0, difference = 0;
  TRY(for_each_candidate([&](const std::string&, const Row& before, const Row& after) {
    ++(after.empty() ? deleted : before.empty() ? inserted : replaced);
    if (!before.empty() && !after.empty()) difference += mark_of_version(table, before) - mark_of_version(table, after);
    return Status();
  }));
  const bool may_have_swapped = replaced != 0 && (by_rowid || difference == 0);
  if (int{deleted != 0} + int{inserted != 0} + int{replaced != 0} < 2 && !may_have_swapped) return {};

  struct Alike {
    std::vector<size_t> keys;
    size_t old_versions = 0;
  };
  std::unordered_map<size_t, Alike> by_mark;
  std::vector<std::string> keys;
  TiedKeySets tied;
  TRY(for_each_candidate([&](const std::string& key, const Row& before, const Row& after) {
    const size_t number = tied.add(int{before.empty()} - int{after.empty()});
    keys.push_back(key);
    for (const Row* version : {&before, &after}) {
      if (version->empty()) continue;
      Alike& alike = by_mark[mark_of_version(table, *version)];
      alike.keys.push_back(number);
      if (version == &before) ++alike.old_versions;
    }
    return Status();
  }));
  std::vector<size_t> unexplained, sizes(keys.size());
  for (const auto& [mark, alike] : by_mark) {
    if (alike.keys.size() == 2 && alike.old_versions == 1) {
      tied.tie(alike.keys);
    } else {
      unexplained.insert(unexplained.end(), alike.keys.begin(), alike.keys.end());
    }
  }
  if ((!by_rowid || deleted == inserted) && tied.has_gain_and_loss()) tied.tie(unexplained);
  for (size_t i = 0; i < keys.size(); ++i) ++sizes[tied.set_of(i)];
  for (size_t i = 0; i < keys.size(); ++i) {
    if (sizes[tied.set_of(i)] < 2) continue;
    const size_t set = present_number(numbers_ + tied.set_of(i));
    const size_t former = present_number(sets_.emplace(std::move(keys[i]), set).first->second);
    if (former == set) continue;
    merged_[former] = set;
    if (skipped_.contains(former)) skipped_.emplace(set, skipped_.at(former));
  }
  numbers_ += keys.size();
  return {};
}

size_t ChangedKeys::present_number(size_t set) const {
  while (merged_.contains(set)) set = merged_.at(set);
  return set;
}

void ChangedKeys::skip(const std::string& key, const std::string& name) {
  if (const auto set = sets_.find(key); set != sets_.end()) skipped_.emplace(present_number(set->second), name);
}

std::string ChangedKeys::obstacle(const std::string& key) const {
  const auto set = skipped_.empty() ? sets_.end() : sets_.find(key);
  const auto skipped = set == sets_.end() ? skipped_.end() : skipped_.find(present_number(set->second));
  if (skipped == skipped_.end()) return "";
  return "the mistake may have changed keys, so it is skipped together with " + skipped->second;
}

}  // namespace litefs::rows

#include "history/later_writes.h"

#include <algorithm>

#include "base/text.h"
#include "history/past_walk.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

constexpr uint64_t kUndoneExamplesMax = 10;
// Julian days and Unix times are above it.
constexpr double kTimeNumberMin = 2e6;

std::optional<double> number_of(const Value& value) {
  if (value.type == Value::Type::kInteger) return static_cast<double>(value.number);
  return value.type == Value::Type::kReal ? std::optional(value.as_real()) : std::nullopt;
}

bool is_time_of_update(const Column& column, const Value& value) {
  const bool is_date = value.bytes.size() >= 10 && value.bytes[4] == '-' && value.bytes[7] == '-';
  return is_named_as_update_time(column) && (is_date || number_of(value) > kTimeNumberMin);
}

// False: they are no numbers, or too large ones.
bool move_sum(Value& sum, const Value& from, const Value& to) {
  const std::optional<double> a = number_of(sum), b = number_of(from), c = number_of(to);
  if (!a || !b || !c) return false;
  int64_t step = 0;
  if (sum.type == Value::Type::kInteger && from.type == sum.type && to.type == sum.type)
    return !__builtin_sub_overflow(to.number, from.number, &step) &&
           !__builtin_add_overflow(sum.number, step, &sum.number);
  sum = Value::real(*a + (*c - *b));
  return true;
}

bool selects_by_key(const Upkeep& upkeep, const Mistake::Table& target) {
  const std::vector<size_t>& key = target.layout.key();
  return target.name == upkeep.target && key.size() == 1 && upkeep.selectors.size() == 1 &&
         upkeep.inputs.contains(lower_case(target.layout.columns()[key[0]].name));
}

// An R*Tree's versions lack the values that a transaction has not changed.
void fill_in(Row& row, const Row& from) {
  for (size_t i = 0; i < std::min(row.size(), from.size()); ++i) {
    if (row[i].type == Value::Type::kOmitted) row[i] = from[i];
  }
}

}  // namespace

void LaterWrites::begin(TxId txid, bool is_mistake, bool may_renumber) {
  name_ = "transaction " + short_txid(txid);
  is_mistake_ = is_mistake;
  may_renumber_ = may_renumber;
  renumbered_.clear();
  activity_.assign(mistake_.upkeep.size(), {});
  // A mistake's rows go straight into an empty group, if their table has no wrong ones yet.
  for (auto& [name, table] : mistake_.tables) {
    if (is_mistake && table.wrong_rows == 0) table.group = ++mistake_.last_group;
    if (is_mistake && !table.is_reshaped) table.dropped_columns.clear();
  }
}

Status LaterWrites::add(Mistake::Table* table, const TableLayout& layout, const std::string& key, const Row& before,
                        const Row& after) {
  const Row *const old = before.empty() ? nullptr : &before, *const now = after.empty() ? nullptr : &after;
  if (table && is_mistake_ && table->wrong_rows == 0) return mistake_.versions.add(table->group, key, old, now);
  bool matters = table && is_mistake_;
  for (size_t i = 0; table && old && now && !matters && i < layout.columns().size(); ++i)
    matters = before[i] != after[i] && keeper_of(*table, i);
  if (table && !matters) matters = TRY(mistake_.find(*table, key)) != std::pair<Row, Row>();
  if (table && !matters && may_renumber_ && now && !has_key(layout, after)) renumbered_.insert(table->name);
  if (!matters) return note_activity(layout, {before, after, before, after});
  if (!step_) step_ = TRY(RowPairs::create());
  stepped_.insert(table->name);
  return step_->add(table->group, key, old, now);
}

// Sums can be moved only when it is known what the transaction has done to all their sources.
Status LaterWrites::finish() {
  for (auto& entry : mistake_.tables) {
    Mistake::Table& table = entry.second;
    if (!is_mistake_ || table.owner != table.name) continue;
    TRY(table.keys.read(table.layout, [&](const TakeVersions& take) {
      if (table.wrong_rows == 0) return mistake_.for_each(table, take);
      if (!step_) return Status();
      return step_->for_each(table.group, [&](const std::string& key, const Row* before, const Row* after) {
        return take(key, before ? *before : Row(), after ? *after : Row());
      });
    }));
  }
  if (stepped_.empty()) return {};
  const std::vector<std::string> names = sources_first();
  for (const bool applies : {false, true}) {
    if (!applies && is_mistake_) continue;
    for (const std::string& name : names) {
      Mistake::Table& table = mistake_.tables.at(name);
      TRY(step_->for_each(table.group, [&](const std::string& key, const Row* before, const Row* after) -> Status {
        Write write = TRY(write_of(table, key, before, after));
        if (write.before == write.after) return {};
        return applies ? apply(table, key, std::move(write)) : note_activity(table.layout, write);
      }));
    }
  }
  stepped_.clear();
  return step_->clear();
}

// A sum may be the input of another.
std::vector<std::string> LaterWrites::sources_first() const {
  std::vector<std::string> names(stepped_.begin(), stepped_.end());
  for (size_t round = 1; round < names.size(); ++round) {
    for (const Upkeep& one : mistake_.upkeep) {
      const auto source = std::ranges::find(names, one.source), target = std::ranges::find(names, one.target);
      if (one.kind == Upkeep::Kind::kSum && target < source && source != names.end())
        std::rotate(target, target + 1, source + 1);
    }
  }
  return names;
}

Status LaterWrites::survey(Mistake::Table& table) {
  table.wrong_rows = 0;
  return mistake_.for_each(table, [&](const std::string& key, const Row& wanted, const Row& live) {
    ++table.wrong_rows;
    reads_.note_wrong(table, key, wanted, live);
    for (size_t i = 0; i < mistake_.upkeep.size(); ++i) {
      const Upkeep& one = mistake_.upkeep[i];
      const bool is_target = one.target == table.owner && !one.goes_with_row();
      if (is_target && one.finds_row && table.kind != Mistake::Table::Kind::kMembers && !selects_by_key(one, table) &&
          one.misreads(table.layout, wanted, live))
        misread_[i] = table.name;
      if (one.kind != Upkeep::Kind::kDerived || one.source != table.name) continue;
      for (const Row* row : {&wanted, &live}) {
        if (!row->empty() && one.depends_on(table.layout, wanted, live))
          derived_.emplace(i, pack_row(one.selection(table.layout, *row)));
      }
    }
    return Status();
  });
}

Result<LaterWrites::Write> LaterWrites::write_of(Mistake::Table& table, const std::string& key, const Row* before,
                                                 const Row* after) {
  const auto [wanted, live] = TRY(mistake_.find(table, key));
  Write write{wanted, {}, before ? *before : Row(), after ? *after : Row(), wanted != live};
  fill_in(write.before, live);
  fill_in(write.after, live);
  fill_in(write.wanted, write.before);
  if (!write.was_wrong) write.wanted = write.before;
  write.is_by_column = before && after && !write.wanted.empty() && before->back() == after->back() &&
                       (!may_renumber_ || has_key(table.layout, *before)) &&
                       !(write.was_wrong && table.keys.is_tied(key));
  write.moved = write.is_by_column ? write.wanted : write.after;
  for (size_t i = 0; write.is_by_column && i < table.layout.columns().size(); ++i) {
    if (write.before[i] != write.after[i] && !follow_sum(table, i, write)) write.moved[i] = write.after[i];
  }
  // A row that returns may have another rowid.
  if (table.are_same(write.wanted, write.moved)) write.moved = write.wanted;
  return write;
}

const Upkeep* LaterWrites::keeper_of(const Mistake::Table& table, size_t column) const {
  return mistake_.keeper_of(table.name, table.layout.columns()[column]);
}

// Of all sources of a sum.
LaterWrites::Activity LaterWrites::activity_of(const Mistake::Table& table, size_t column) const {
  const Upkeep* const keeper = keeper_of(table, column);
  Activity all;
  for (size_t k = 0; keeper && keeper->kind == Upkeep::Kind::kSum && k < activity_.size(); ++k) {
    const Activity& one = activity_[k];
    if (mistake_.upkeep[k].keeps(table.name, table.layout.columns()[column]))
      all = {all.repairs || one.repairs, all.changes || one.changes, all.writes || one.writes};
  }
  return all;
}

// Moves the wanted value of a written column. False: it is no sum, or its sources do not explain the write.
bool LaterWrites::follow_sum(const Mistake::Table& table, size_t column, Write& write) const {
  const Activity all = activity_of(table, column);
  if (all.repairs) return !all.changes;
  Value sum = write.wanted[column];
  if (!all.writes || sum == write.before[column] || !move_sum(sum, write.before[column], write.after[column]))
    return false;
  write.moved[column] = sum;
  return true;
}

Status LaterWrites::note_activity(const TableLayout& layout, const Write& write) {
  const std::string name = lower_case(layout.name());
  const Upkeep *mixed = nullptr, *misled = nullptr;
  for (size_t i = 0; i < activity_.size(); ++i) {
    const Upkeep& one = mistake_.upkeep[i];
    if (one.source != name) continue;
    const bool changes = one.depends_on(layout, write.wanted, write.moved), edits = write.wanted != write.moved;
    Activity& activity = activity_[i];
    activity.changes = activity.changes || changes;
    activity.repairs = activity.repairs || (!changes && one.depends_on(layout, write.before, write.after));
    // A trigger may count edits of any column. Between the rows of one table, a recount by hand looks the same.
    const bool counts_edits = one.event == "update" && (one.is_local || one.source != one.target);
    activity.writes = activity.writes || changes || (edits && counts_edits);
    // The new value of a formula does not depend on an input that the transaction has overwritten.
    const bool is_formula = one.kind == Upkeep::Kind::kFormula;
    if (changes && write.is_by_column &&
        one.depends_on(layout, is_formula ? write.moved : write.wanted, is_formula ? write.after : write.before))
      mixed = &one;
    const bool passes_insertion = one.event == "delete" || (one.follows_rowid && one.finds_row);
    if (!(changes || (edits && one.follows_rowid)) || (write.before.empty() && passes_insertion)) continue;
    for (const Row* row : {&write.before, &write.after}) {
      if (!row->empty() && TRY(has_misread(i, layout, *row))) misled = &one;
    }
  }
  const Row& row = write.after.empty() ? write.before : write.after;
  if (misled) conflict(layout, row, "has run its triggers while other rows were wrong", misled);
  if (mixed) conflict(layout, row, "has run triggers on its wrong values", mixed);
  if (!misled && !mixed) check_lookups(layout, write);
  return {};
}

void LaterWrites::check_lookups(const TableLayout& layout, const Write& write) {
  const Lookup* const lookup = reads_.misled(layout, write.wanted, write.moved);
  if (!lookup) return;
  std::string why =
      " has run a trigger that writes " + lookup->target + " and may have read wrong rows of " + lookup->table;
  std::string spoils =
      lookup->kind == Lookup::Kind::kUpdate ? lookup->target + ", which is kept from " + lookup->table : "";
  if (lookup->kind == Lookup::Kind::kReference) {
    why = " has set its " + lookup->selector + " to a key of " + lookup->table + " that may have been another row's";
    spoils = "a foreign key";
  }
  const Row& row = write.after.empty() ? write.before : write.after;
  const UndoOutcome::Conflict found{layout.name(), key_text(layout, rowid_of(row), row), name_ + why};
  lookup->is_doubt ? mistake_.found.add_doubt(found) : mistake_.found.add(found, spoils);
}

bool LaterWrites::has_wrong_rows(const std::string& table) const {
  const auto found = mistake_.tables.find(table);
  return found != mistake_.tables.end() && found->second.wrong_rows != 0;
}

// Whether a trigger that has run for this row of its source may have read wrong rows, or have missed a deleted one.
Result<bool> LaterWrites::has_misread(size_t index, const TableLayout& layout, const Row& row) {
  const Upkeep& one = mistake_.upkeep[index];
  const std::string selection = pack_row(one.selection(layout, row));
  if (has_wrong_rows(one.source) && derived_.erase({index, selection}) != 0) return true;
  // If the source is wrong too, the target's wrong rows are taken to be those that the source's wrong rows select.
  const auto target = misread_.find(index);
  if (target != misread_.end() && has_wrong_rows(target->second) &&
      (one.selectors.empty() || !has_wrong_rows(one.source)))
    return true;
  if (one.goes_with_row() || !has_wrong_rows(one.target)) return false;
  const Mistake::Table& table = mistake_.tables.at(one.target);
  const auto [wanted, live] = TRY(mistake_.find(table, selection));
  return one.misreads(table.layout, wanted, live);
}

Status LaterWrites::apply(Mistake::Table& table, const std::string& key, Write write) {
  const Row& version = write.before.empty() ? write.after : write.before;
  UndoOutcome& found = mistake_.found;
  const uint64_t conflicts = found.conflict_count;
  if (!is_mistake_ && write.is_by_column) {
    check_columns(table, write);
    // The later values would go to the old row.
    if (conflicts == found.conflict_count && write.moved != write.wanted &&
        mistake_.may_be_other_rows(table.layout, write.wanted, write.before)) {
      found.add_doubt({table.layout.name(), key_text(table.layout, rowid_of(version), version),
                       name_ + " has written it, and it may be another row since the mistake"});
    }
  } else if (!is_mistake_) {
    // A wrong row that seems deleted may live on under another rowid.
    const bool is_renumbered = write.after.empty() && renumbered_.contains(table.name);
    const char* const what = is_renumbered          ? " has renumbered the table's rows"
                             : write.after.empty()  ? " has deleted it since"
                             : write.before.empty() ? " has used its key again"
                                                    : " has written it since";
    if (write.was_wrong && (is_renumbered || write.moved != write.wanted))
      mistake_.skip(table, write.wanted, write.before, name_ + what, found);
    if (write.was_wrong) table.keys.skip(key, table.name_of(version));
  }
  if (!is_mistake_) write.wanted = write.is_by_column ? write.moved : write.after;
  const bool is_wrong = !table.are_same(write.wanted, write.after);
  if (!is_wrong && !write.was_wrong) return {};
  if (!is_wrong && !is_mistake_ && conflicts == found.conflict_count && ++found.already_undone <= kUndoneExamplesMax)
    found.undone_examples.push_back(table.name_of(version));
  table.wrong_rows += int{is_wrong} - int{write.was_wrong};
  if (is_wrong) reads_.note_wrong(table, key, write.wanted, write.after);
  const Row none;
  return mistake_.versions.add(table.group, key, is_wrong ? &write.wanted : &none, is_wrong ? &write.after : &none);
}

void LaterWrites::check_columns(const Mistake::Table& table, Write& write) {
  for (size_t i = 0; i < table.layout.columns().size(); ++i) {
    const Column& column = table.layout.columns()[i];
    const Value &before = write.before[i], &after = write.after[i], &wanted = write.wanted[i];
    if (before == after || follow_sum(table, i, write)) continue;
    const bool is_clear =
        wanted == before || wanted == after || column.is_generated || is_time_of_update(column, after);
    if (activity_of(table, i).repairs || !is_clear)
      conflict(table.layout, write.after, "has written its column " + column.name, keeper_of(table, i));
  }
}

void LaterWrites::conflict(const TableLayout& layout, const Row& row, const std::string& why, const Upkeep* spoils) {
  mistake_.found.add({layout.name(), key_text(layout, rowid_of(row), row), name_ + " " + why},
                     spoils ? kept_text(*spoils) : "");
}

}  // namespace litefs::rows

#include "history/mistake.h"

#include <algorithm>
#include <cstdlib>
#include <functional>

#include "base/text.h"
#include "history/past_walk.h"
#include "rows/row_text.h"

namespace litefs::rows {
namespace {

// Columns may have been appended since the versions were stored.
RowPairs::Take wrong_ones(const Mistake::Table& table, const TakeVersions& take) {
  return [&table, &take](const std::string& key, const Row* wanted, const Row* live) -> Status {
    Row pair[2] = {wanted ? *wanted : Row(), live ? *live : Row()};
    for (Row& row : pair) {
      while (!row.empty() && row.size() <= table.layout.columns().size()) {
        Value appended = TRY(table.layout.default_of(row.size() - 1));
        row.insert(row.end() - 1, std::move(appended));
      }
    }
    return table.are_same(pair[0], pair[1]) ? Status() : take(key, pair[0], pair[1]);
  };
}

}  // namespace

bool has_key(const TableLayout& table, const Row& version) {
  return !table.key().empty() && std::ranges::none_of(table.key(), [&](size_t i) { return version[i].is_null(); });
}

std::string key_of_version(const TableLayout& table, const Row& version) {
  return pack_row(has_key(table, version) ? table.key_of(version) : Row{Value(), version.back()});
}

Result<Row> version_in(const TableLayout& other, const TableLayout& table, const Row& row, int64_t rowid) {
  const std::vector<Column>& own = table.columns();
  Row version(other.columns().size() + 1, Value::integer(rowid));
  for (size_t i = 0; i < other.columns().size(); ++i) {
    const std::string& name = other.columns()[i].name;
    const size_t at =
        i < own.size() && own[i].name == name ? i : std::ranges::find(own, name, &Column::name) - own.begin();
    version[i] = at < own.size() ? row[at] : TRY(other.default_of(i));
  }
  return version;
}

size_t loose_hash(const Value& value) {
  if (value.type == Value::Type::kInteger) return std::hash<double>()(static_cast<double>(value.number));
  if (value.type == Value::Type::kReal) return std::hash<double>()(value.as_real());
  std::string text = lower_case(value.bytes);
  text.erase(text.find_last_not_of(' ') + 1);
  char* end = nullptr;
  const double number = std::strtod(text.c_str(), &end);
  return !text.empty() && *end == '\0' ? std::hash<double>()(number) : std::hash<std::string>()(text);
}

std::vector<size_t> places_of_column(const TableLayout& layout, const std::string& name) {
  if (name.empty()) return layout.key();
  for (size_t i = 0; i < layout.columns().size(); ++i) {
    if (lower_case(layout.columns()[i].name) == name) return {i};
  }
  if (name == "rowid" && layout.has_rowid()) return {layout.columns().size()};
  return {};
}

bool Mistake::Table::are_same(const Row& one, const Row& other) const {
  if (one.empty() || other.empty()) return one.empty() == other.empty();
  for (size_t i = 0; i < layout.columns().size(); ++i) {
    if (!layout.columns()[i].is_generated && one[i] != other[i]) return false;
  }
  return !keeps_rowids || one.back() == other.back();
}

std::string Mistake::Table::name_of(const Row& version) const {
  return layout.name() + ":" + key_text(layout, rowid_of(version), version);
}

void Mistake::raise_sequence(const Row& row) {
  int64_t& least = sequences[row[0].bytes];
  least = std::max(least, row[1].number);
}

Status Mistake::for_each(const Table& table, const TakeVersions& take) {
  return versions.for_each(table.group, wrong_ones(table, take));
}

Result<std::pair<Row, Row>> Mistake::find(const Table& table, const std::string& key) {
  std::pair<Row, Row> pair;
  const TakeVersions take = [&](const std::string&, const Row& wanted, const Row& live) {
    pair = {wanted, live};
    return Status();
  };
  if (table.wrong_rows != 0) TRY(versions.find(table.group, key, wrong_ones(table, take)));
  return pair;
}

std::string Mistake::obstacle(const Table& table, const std::string& key, const Row& wanted, const Row& live) const {
  const auto skipped = table.owner == table.name ? left.end() : left.find(table.owner);
  if (skipped != left.end() && skipped->second.contains(rowid_of(wanted.empty() ? live : wanted)))
    return "the row that it indexes is skipped";
  for (const ForeignKey& foreign : table.layout.foreign_keys()) {
    const auto parent = parents.find(foreign.parent);
    if (wanted.empty() || parent == parents.end()) continue;
    const Value& id = wanted[foreign.column];
    if (id.type != Value::Type::kInteger || (!live.empty() && live[foreign.column] == id)) continue;
    const auto freed = parent->second.freed.find(id.number);
    const bool names_id = foreign.parent_column.empty() || foreign.parent_column == parent->second.key_name;
    if (!names_id || freed == parent->second.freed.end() || freed->second.taken_by == TxId()) continue;
    return "its parent " + foreign.parent + ":" + std::to_string(id.number) + " is another row since transaction " +
           short_txid(freed->second.taken_by);
  }
  return table.keys.obstacle(key);
}

bool Mistake::may_be_other_rows(const TableLayout& layout, const Row& one, const Row& other) const {
  const std::string name = lower_case(layout.name());
  const auto table = tables.find(name);
  for (size_t i = 0; i < layout.columns().size(); ++i) {
    const Column& column = layout.columns()[i];
    if (one[i] == other[i] || column.is_generated) continue;
    const Upkeep* const keeper = keeper_of(name, column);
    const bool is_dropped = table != tables.end() && table->second.dropped_columns.contains(column.name);
    if (!is_dropped && !(keeper && keeper->kind == Upkeep::Kind::kSum)) return true;
  }
  return false;
}

const Upkeep* Mistake::keeper_of(const std::string& table, const Column& column) const {
  const Upkeep* found = nullptr;
  for (const Upkeep& one : upkeep) {
    if (one.keeps(table, column) && (!found || one.kind != Upkeep::Kind::kSum)) found = &one;
  }
  return found;
}

void Mistake::check_parents(const Table& table, const Row& wanted, const Row& live, UndoOutcome& outcome) const {
  for (const ForeignKey& foreign : table.layout.foreign_keys()) {
    const auto parent = parents.find(foreign.parent);
    if (wanted.empty() || parent == parents.end()) continue;
    const Value& id = wanted[foreign.column];
    const auto written = parent->second.written.find(foreign.parent_column);
    if (id.is_null() || (!live.empty() && live[foreign.column] == id) || written == parent->second.written.end())
      continue;
    const auto writer = written->second.find(loose_hash(id));
    if (writer == written->second.end()) continue;
    return outcome.add_doubt(
        {table.layout.name(), key_text(table.layout, rowid_of(wanted), wanted),
         "its parent in " + foreign.parent + " may be another row since transaction " + short_txid(writer->second)});
  }
}

void Mistake::skip(Table& table, const Row& wanted, const Row& live, const std::string& why, UndoOutcome& outcome) {
  const Row& version = wanted.empty() ? live : wanted;
  const std::vector<Column>& columns = table.layout.columns();
  std::string spoils = table.kind == Table::Kind::kOpaque ? table.owner : "";
  for (const Upkeep& one : upkeep) {
    if (one.goes_with_row()) continue;
    const bool is_source = one.source == table.name;
    for (const Row* row : {&wanted, &live}) {
      if (is_source && one.follows_rowid && !row->empty()) left[one.target].insert(rowid_of(*row));
    }
    bool is_tied = is_source && !one.follows_rowid && one.depends_on(table.layout, wanted, live);
    is_tied = is_tied || (one.target == table.owner && one.kind == Upkeep::Kind::kVirtualTable && !one.follows_rowid);
    for (size_t i = 0; i < columns.size() && !is_tied; ++i)
      is_tied = one.keeps(table.name, columns[i]) && (wanted.empty() || live.empty() || wanted[i] != live[i]);
    if (is_tied) spoils = kept_text(one);
  }
  const std::string key = key_of_version(table.layout, version);
  // The rows that return would refer to the row that has their parent's key now.
  for (const auto& [name, child] : tables) {
    if (child.wrong_rows != 0 && table.keys.is_tied(key) &&
        std::ranges::count(child.layout.foreign_keys(), table.name, &ForeignKey::parent) != 0)
      spoils = "a foreign key";
  }
  table.keys.skip(key, table.name_of(version));
  outcome.add({table.layout.name(), key_text(table.layout, rowid_of(version), version), why}, spoils);
}

std::string kept_text(const Upkeep& upkeep) {
  return upkeep.target + (upkeep.column.empty() ? "" : ".") + upkeep.column + ", which is kept from " + upkeep.source;
}

Error refuse_table(const std::string& table, const std::string& why) {
  return {ErrorCode::kUnsupported, table + " cannot be undone, as " + why +
                                       ". Nothing was changed. 'litefs diff' shows the old rows, and -table undoes "
                                       "tables that do not depend on it"};
}

}  // namespace litefs::rows

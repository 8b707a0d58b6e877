#include "history/rtree_rows.h"

#include "history/upkeep.h"
#include "rows/sql_statement.h"

namespace litefs::rows {
namespace {

constexpr std::string_view kParentSuffix = "_parent";

}  // namespace

Status RtreeRows::add(const SchemaObject& rtree, const RowChange& change) {
  Tree& tree = trees_[rtree.name];
  if (!tree.layout) {
    const SqlWords words = sql_words(rtree.sql);
    std::string columns;
    for (size_t i = 1; i + 1 < words.size(); ++i) {
      if (words[i - 1] != (columns.empty() ? "(" : ",")) continue;
      const bool is_auxiliary = words[i] == "+";
      if (!columns.empty() && !is_auxiliary) ++tree.coordinates;
      columns +=
          columns.empty() ? sql_name(words[i]) + " INTEGER PRIMARY KEY" : "," + sql_name(words[i + is_auxiliary]);
    }
    tree.has_integers = rtree.module() == "rtree_i32";
    tree.layout = TRY(TableLayout::of(rtree.name, "CREATE TABLE " + sql_name(rtree.name) + "(" + columns + ")"));
  }
  if (change.table.name().ends_with(kParentSuffix)) return {};
  if (change.before) tree.changed[0].push_back(*change.before);
  if (change.after) tree.changed[1].push_back(*change.after);
  return {};
}

// A row of `_node` has a number and cells. One of `_rowid` has an id, its node, and the auxiliary columns.
Status RtreeRows::read_rows(Tree& tree, int side) {
  const size_t columns = tree.layout->columns().size(), cell_bytes = 8 + 4 * tree.coordinates;
  const auto row_of = [&](int64_t id) -> Row& {
    Row& row = tree.rows[side][id];
    row.resize(columns, Value{Value::Type::kOmitted});
    row[0] = Value::integer(id);
    return row;
  };
  for (const Row& stored : std::exchange(tree.changed[side], {})) {
    const ByteView node = as_bytes(stored.size() < 2 ? std::string_view() : stored[1].bytes);
    if (stored.size() + tree.coordinates == columns + 1 && node.empty()) {
      std::copy(stored.begin() + 2, stored.end(), row_of(stored[0].number).data() + 1 + tree.coordinates);
      continue;
    }
    if (node.size() < 4 || node.size() < 4 + load_be16(&node[2]) * cell_bytes)
      return Error(ErrorCode::kCorrupt, "a node of " + tree.layout->name() + " is damaged");
    for (size_t i = 0; i < load_be16(&node[2]); ++i) {
      const uint8_t* const cell = &node[4 + i * cell_bytes];
      const auto id = static_cast<int64_t>(uint64_t{load_be32(cell)} << 32 | load_be32(cell + 4));
      if (const auto child = tree.parents.find(id); child != tree.parents.end() && child->second == stored[0].number)
        break;
      Row& row = row_of(id);
      for (size_t k = 1; k <= tree.coordinates; ++k) {
        const uint32_t bits = load_be32(cell + 4 + 4 * k);
        row[k] =
            tree.has_integers ? Value::integer(static_cast<int32_t>(bits)) : Value::real(std::bit_cast<float>(bits));
      }
    }
  }
  return {};
}

Status RtreeRows::finish(const PageChange& change, const TakeRow& take) {
  if (trees_.empty()) return {};
  // Only the table of parents tells the leaves from the other nodes.
  const ChangeSink sink{.row = [this](const RowChange& row) {
    const std::string& name = row.table.name();
    std::map<int64_t, int64_t>& parents = trees_[name.substr(0, name.size() - kParentSuffix.size())].parents;
    parents.erase(row.rowid);
    if (row.after) parents[row.rowid] = row.after->back().number;
    return Status();
  }};
  if (!parents_) {
    parents_.emplace(Decoder::Settings{[](const Schema& schema, const std::string& table) {
      return table.ends_with(kParentSuffix) && schema.owner_of(table);
    }});
    TRY(parents_->decode({.after = change.before}, sink));
  }
  for (const int side : {0, 1}) {
    if (side == 1) TRY(parents_->decode(change, sink));
    for (auto& [name, tree] : trees_) {
      if (tree.layout) TRY(read_rows(tree, side));
    }
  }
  for (auto& [name, tree] : trees_) {
    auto before = std::exchange(tree.rows[0], {}), after = std::exchange(tree.rows[1], {});
    for (const auto& [id, row] : before) after[id];
    for (const auto& [id, row] : after) {
      const Row& old = before[id];
      if (old != row) TRY(take({*tree.layout, id, old.empty() ? nullptr : &old, row.empty() ? nullptr : &row}));
    }
  }
  return {};
}

}  // namespace litefs::rows

#include "rows/tree_difference.h"

#include <algorithm>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

namespace litefs::rows {
namespace {

class CellCursor {
 public:
  explicit CellCursor(const WalkedPages& pages) : pages_(pages) {}

  // Null before the first advance(), and at the end.
  const Cell* cell() const { return cell_; }

  Status advance() {
    const bool has_last = cell_ && pages_.has_rowid;
    const int64_t last = has_last ? cell_->rowid : 0;
    if (cell_ && cell_ != &page_->cells.back()) {
      ++cell_;
    } else if (next_ == pages_.numbers.size()) {
      cell_ = nullptr;
    } else {
      page_ = TRY(pages_.page(next_++));
      cell_ = page_->cells.data();
    }
    if (has_last && cell_ && cell_->rowid <= last) return malformed_page(pgno(), "has a rowid that is out of order");
    return {};
  }

  Result<Row> row(const TreeComparison& trees) const {
    Result<Row> record = pages_.reader->record(*cell_, trees.value_bytes_max);
    if (!record.ok()) return record.error().with_context("page " + std::to_string(pgno()));
    return trees.table.row_of(cell_->rowid, std::move(record).value());
  }

 private:
  Pgno pgno() const { return pages_.numbers[next_ - 1]; }

  const WalkedPages& pages_;
  size_t next_ = 0;
  std::shared_ptr<const TreePage> page_;
  const Cell* cell_ = nullptr;
};

std::string_view local_text(const Cell& cell) {
  return {reinterpret_cast<const char*>(cell.local.data()), cell.local.size()};
}

bool cancel_each_other(const TreeComparison& trees, const Cell& old, const Cell& now) {
  return old.payload_bytes == now.payload_bytes && old.overflow == now.overflow && local_text(old) == local_text(now) &&
         (old.overflow == 0 || trees.map.is_shared(old.overflow)) &&
         trees.before.reader->has_format_of(*trees.after.reader);
}

// Gives either the deletions or the rest.
Status merge_in_order(const TreeComparison& trees, bool gives_deletions, const TakeRow& take) {
  CellCursor old(trees.before), now(trees.after);
  TRY(old.advance());
  TRY(now.advance());
  CellCursor &leading = gives_deletions ? old : now, &other = gives_deletions ? now : old;
  const bool watches_keys = trees.keeps_keys && trees.table.has_hidden_rowid() && !trees.table.key().empty();
  while (const Cell* const cell = leading.cell()) {
    while (other.cell() && other.cell()->rowid < cell->rowid) TRY(other.advance());
    if (!other.cell() || other.cell()->rowid != cell->rowid) {
      const Row row = trees.needs_values ? TRY(leading.row(trees)) : Row();
      TRY(take({trees.table, cell->rowid, gives_deletions ? &row : nullptr, gives_deletions ? nullptr : &row}));
    } else if ((!gives_deletions || watches_keys) && !cancel_each_other(trees, *old.cell(), *now.cell())) {
      const Row before = TRY(old.row(trees)), after = TRY(now.row(trees));
      if (watches_keys && trees.table.key_of(before) != trees.table.key_of(after)) {
        TRY(take({trees.table, cell->rowid, gives_deletions ? &before : nullptr, gives_deletions ? nullptr : &after}));
      } else if (!gives_deletions && before != after) {
        TRY(take({trees.table, cell->rowid, &before, &after}));
      }
    }
    TRY(leading.advance());
  }
  return {};
}

// Among the pages that are in memory. Equal rows in the others are found by their keys.
std::unordered_set<const Cell*> cancelled_cells(const TreeComparison& trees) {
  std::unordered_map<std::string_view, const Cell*> olds;
  std::unordered_set<const Cell*> cancelled;
  for (const auto& page : trees.before.kept) {
    for (const Cell& cell : page->cells) olds[local_text(cell)] = &cell;
  }
  for (const auto& page : trees.after.kept) {
    for (const Cell& cell : page->cells) {
      const auto old = olds.find(local_text(cell));
      if (old != olds.end() && cancel_each_other(trees, *old->second, cell)) cancelled.insert({old->second, &cell});
    }
  }
  return cancelled;
}

Status pair_by_key(const TreeComparison& trees, const TakeRow& take) {
  if (!trees.scratch) trees.scratch = TRY(RowPairs::create());
  RowPairs& pairs = *trees.scratch;
  const std::unordered_set<const Cell*> cancelled = cancelled_cells(trees);
  for (const bool is_old : {true, false}) {
    for (CellCursor cursor(is_old ? trees.before : trees.after);;) {
      TRY(cursor.advance());
      if (!cursor.cell()) break;
      if (cancelled.contains(cursor.cell())) continue;
      const Row row = TRY(cursor.row(trees));
      Row key = trees.table.key_of(row);
      for (Value& value : key) value.bytes.resize(value.content().size());
      TRY(pairs.add(0, pack_row(key), is_old ? &row : nullptr, is_old ? nullptr : &row));
    }
  }
  for (const bool gives_deletions : {true, false}) {
    TRY(pairs.for_each(0, [&](const std::string&, const Row* before, const Row* after) {
      const bool is_given = gives_deletions ? !after : after && (!before || *before != *after);
      return is_given ? take({trees.table, 0, before, after}) : Status();
    }));
  }
  return pairs.clear();
}

}  // namespace

Status compare_trees(const TreeComparison& trees, const TakeRow& take) {
  const bool has_both = !trees.before.numbers.empty() && !trees.after.numbers.empty();
  if (has_both && !trees.table.has_rowid()) return pair_by_key(trees, take);
  TRY(merge_in_order(trees, true, take));
  return merge_in_order(trees, false, take);
}

}  // namespace litefs::rows

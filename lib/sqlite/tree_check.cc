#include "sqlite/tree_check.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sqlite/free_list.h"
#include "sqlite/header.h"
#include "sqlite/page_numbers.h"

namespace litefs {
namespace {

using namespace page_numbers;

// A longer row of the schema loses the end of its SQL.
constexpr size_t kSchemaRowBytesMax = 1U << 20U;

struct SchemaRow {
  Pgno root = 0;  // 0: it is a view, a trigger or a virtual table
  std::string table{};
  bool has_all_rows = false;  // of that table: it is the table itself, or an index that cannot be partial
};

// In any encoding.
bool has_word_where(std::string sql) {
  constexpr char kLowerCaseBit = 0x20;
  std::erase(sql, '\0');
  for (char& letter : sql) letter |= kLowerCaseBit;
  return sql.contains("where");
}

// The columns are type, name, tbl_name, rootpage and sql.
SchemaRow parse_schema_row(ByteView row) {
  constexpr uint64_t kFirstStringType = 12;
  constexpr uint64_t kInt48Type = 5;
  size_t at = 0;
  size_t value_at = std::min<uint64_t>(take_varint(row, at), row.size());
  const auto take_text = [&] {
    const uint64_t bytes = (std::max(take_varint(row, at), kFirstStringType) - kFirstStringType) / 2;
    const ByteView text = row.subspan(value_at, std::min<uint64_t>(bytes, row.size() - value_at));
    value_at += text.size();
    return std::string(text.begin(), text.end());
  };
  take_text();
  const std::string name = take_text();
  SchemaRow parsed{.table = take_text()};
  const uint64_t type = take_varint(row, at);
  if (type > kInt48Type) return {};
  const size_t root_bytes = type == kInt48Type ? 6 : type;
  parsed.root = number_at(row, value_at, root_bytes);
  value_at = std::min(value_at + root_bytes, row.size());
  parsed.has_all_rows = name == parsed.table || (row.size() < kSchemaRowBytesMax && !has_word_where(take_text()));
  return parsed;
}

class TreeCheck {
 public:
  TreeCheck(uint32_t page_size, Pgno size_pages, const ReadSchemaPage& read)
      : read_(read), size_pages_(size_pages), page_(page_size), overflow_(page_size), used_(size_t{size_pages} + 1) {}

  Result<TreeState> run() {
    for (add({.pgno = 1, .is_schema = true, .is_table = true}); !left_.empty() && !is_damaged_;) {
      const Pending next = left_.back();
      left_.pop_back();
      TRY(visit(next));
    }
    TRY(visit_free_leaves(static_cast<uint32_t>(page_.size()), size_pages_, read_, [this](Pgno pgno) { use(pgno); }));
    for (const auto& [table, roots] : roots_of_table_) {
      for (const Pgno root : roots) require(entries_[root] == entries_[roots.front()]);
    }
    if (is_damaged_) return TreeState::kDamaged;
    return has_rows_ ? TreeState::kHasRows : TreeState::kNoRows;
  }

  Pgno destroyed_page() const { return destroyed_page_; }

 private:
  struct Pending {
    Pgno pgno = 0;
    bool is_schema = false;
    std::optional<bool> is_table{};  // nothing: it is a root, and may be of either kind
    Pgno root = 1;
    std::optional<int64_t> rowids_after{};
    int64_t rowid_max = INT64_MAX;
  };

  bool require(bool holds) {
    is_damaged_ = is_damaged_ || !holds;
    return !is_damaged_;
  }

  bool use(Pgno pgno) {
    if (require(pgno != 0 && pgno <= size_pages_ && !used_[pgno])) used_[pgno] = true;
    return !is_damaged_;
  }

  void add(const Pending& page) {
    if (use(page.pgno)) left_.push_back(page);
  }

  Status visit(const Pending& tree) {
    TRY(read_(tree.pgno, page_));
    if (tree.pgno == 1) usable_bytes_ = page_.size() - page_[kReservedBytesOffset];
    const ByteView page = ByteView(page_).first(usable_bytes_);
    const size_t header = tree.pgno == 1 ? kDatabaseHeaderBytes : 0;
    const uint8_t kind = page[header];
    const bool is_leaf = kind == kLeafTable || kind == kLeafIndex;
    const bool is_table = kind == kLeafTable || kind == kInteriorTable;
    if (!has_tree_header(page.subspan(header))) destroyed_page_ = tree.pgno;
    require(destroyed_page_ == 0 && tree.is_table.value_or(is_table) == is_table);
    const size_t cells = number_at(page, header + 3, 2);
    const size_t pointers = header + (is_leaf ? 8 : 12);
    has_rows_ = has_rows_ || (cells != 0 && !tree.is_schema);
    if (kind != kInteriorTable) entries_[tree.root] += cells;
    std::optional<int64_t> after = tree.rowids_after;
    for (size_t cell = 0; cell < cells; ++cell) {
      const size_t at = number_at(page, pointers + 2 * cell, 2);
      if (!require(at >= pointers + 2 * cells && at < page.size())) break;
      const int64_t rowid = is_table ? rowid_at(at, is_leaf) : 0;
      require(!is_table || !is_leaf || ((!after || rowid > *after) && rowid <= tree.rowid_max));
      if (!is_leaf) add({number_at(page, at, 4), tree.is_schema, is_table, tree.root, after, rowid});
      after = rowid;
      if (kind != kInteriorTable) TRY(visit_payload(tree, is_leaf ? at : at + 4, is_table));
    }
    if (!is_leaf) add({number_at(page, header + 8, 4), tree.is_schema, is_table, tree.root, after, tree.rowid_max});
    return {};
  }

  int64_t rowid_at(size_t cell, bool is_leaf) const {
    size_t at = is_leaf ? cell : cell + 4;
    if (is_leaf) take_varint(page_, at);  // the payload's size
    return static_cast<int64_t>(take_varint(page_, at));
  }

  Status visit_payload(const Pending& tree, size_t at, bool is_table) {
    const ByteView page = ByteView(page_).first(usable_bytes_);
    const uint64_t payload_bytes = take_varint(page, at);
    if (is_table) take_varint(page, at);  // the rowid
    const size_t local = local_bytes(page, is_table, payload_bytes);
    if (!require(at + local <= page.size())) return {};
    Bytes row;
    const auto take = [&](ByteView part) {
      if (tree.is_schema && row.size() < kSchemaRowBytesMax) ByteWriter(row).bytes(part);
    };
    take(page.subspan(at, local));
    Pgno next = number_at(page, at + local, 4);
    for (uint64_t seen_bytes = local; seen_bytes < payload_bytes && use(next); seen_bytes += usable_bytes_ - 4) {
      TRY(read_(next, overflow_));
      take(ByteView(overflow_).subspan(4, usable_bytes_ - 4));
      next = number_at(overflow_, 0, 4);
    }
    const SchemaRow named = tree.is_schema ? parse_schema_row(row) : SchemaRow();
    if (named.root == 0) return {};
    add({.pgno = named.root, .root = named.root});
    if (named.has_all_rows) roots_of_table_[named.table].push_back(named.root);
    return {};
  }

  const ReadSchemaPage& read_;
  const Pgno size_pages_;
  Bytes page_;
  Bytes overflow_;
  std::vector<bool> used_;
  std::vector<Pending> left_;
  std::map<Pgno, uint64_t> entries_;                         // by the tree's root
  std::map<std::string, std::vector<Pgno>> roots_of_table_;  // of the trees that have an entry for each row
  size_t usable_bytes_ = 0;
  Pgno destroyed_page_ = 0;
  bool is_damaged_ = false;
  bool has_rows_ = false;
};

}  // namespace

Result<TreeState> check_trees(uint32_t page_size, Pgno size_pages, const ReadSchemaPage& read) {
  return TreeCheck(page_size, size_pages, read).run();
}

Result<Pgno> find_destroyed_page(uint32_t page_size, Pgno size_pages, const ReadSchemaPage& read) {
  TreeCheck check(page_size, size_pages, read);
  TRY(check.run());
  return check.destroyed_page();
}

bool has_tree_header(ByteView page) {
  return page[0] == kLeafTable || page[0] == kLeafIndex || page[0] == kInteriorTable || page[0] == kInteriorIndex;
}

}  // namespace litefs

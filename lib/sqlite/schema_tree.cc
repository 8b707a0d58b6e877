#include "sqlite/schema_tree.h"

#include <algorithm>
#include <vector>

#include "sqlite/header.h"
#include "sqlite/page_numbers.h"

namespace litefs {
namespace {

using namespace page_numbers;

struct TreePage {
  Pgno pgno;
  bool is_overflow;
};

// `page`: without its reserved bytes. False: it is no page of a table.
bool add_children(ByteView page, size_t header, std::vector<TreePage>& children) {
  const bool is_leaf = page[header] == kLeafTable;
  if (!is_leaf && page[header] != kInteriorTable) return false;
  if (!is_leaf) children.push_back({number_at(page, header + 8, 4), false});
  for (size_t cell = 0; cell < number_at(page, header + 3, 2); ++cell) {
    size_t at = number_at(page, header + (is_leaf ? 8 : 12) + 2 * cell, 2);
    if (is_leaf) {
      const uint64_t payload_bytes = take_varint(page, at);
      const size_t local = local_bytes(page, true, payload_bytes);
      if (local == payload_bytes) continue;
      take_varint(page, at);  // the rowid
      at += local;
    }
    children.push_back({number_at(page, at, 4), is_leaf});
  }
  return true;
}

}  // namespace

uint32_t schema_cookie(ByteView page1) {
  constexpr size_t kCookieOffset = 40;
  return load_be32(page1.data() + kCookieOffset);
}

Result<bool> is_same_schema(uint32_t page_size, Pgno size_pages, const ReadSchemaPage& one,
                            const ReadSchemaPage& other) {
  Bytes page(page_size), its(page_size);
  size_t usable_bytes = 0;
  std::vector<TreePage> left = {{1, false}};
  for (size_t seen = 0; !left.empty(); ++seen) {
    const auto [pgno, is_overflow] = left.back();
    if (pgno == 0 || pgno > size_pages || seen + left.size() > size_pages) return false;
    left.pop_back();
    TRY(one(pgno, page));
    TRY(other(pgno, its));
    if (pgno == 1) usable_bytes = page_size - page[kReservedBytesOffset];
    const size_t header = pgno == 1 ? kDatabaseHeaderBytes : 0;
    if (!std::equal(page.data() + header, page.data() + usable_bytes, its.data() + header)) return false;
    if (is_overflow && number_at(page, 0, 4) != 0) left.push_back({number_at(page, 0, 4), true});
    if (!is_overflow && !add_children(ByteView(page).first(usable_bytes), header, left)) return false;
  }
  return true;
}

}  // namespace litefs

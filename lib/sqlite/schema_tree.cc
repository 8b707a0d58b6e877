#include "sqlite/schema_tree.h"

#include <algorithm>
#include <vector>

#include "sqlite/header.h"

namespace litefs {
namespace {

constexpr uint8_t kInteriorTable = 0x05;
constexpr uint8_t kLeafTable = 0x0d;
constexpr size_t kReservedBytesOffset = 20;

struct TreePage {
  Pgno pgno;
  bool is_overflow;
};

// Big-endian. Beyond the page's end bytes count as zero.
uint32_t number_at(ByteView page, size_t at, size_t bytes) {
  uint32_t value = 0;
  for (size_t end = at + bytes; at < end; ++at) value = value << 8 | (at < page.size() ? page[at] : 0u);
  return value;
}

uint64_t take_varint(ByteView page, size_t& at) {
  uint64_t value = 0;
  for (int i = 0; i < 8; ++i) {
    const uint32_t byte = number_at(page, at++, 1);
    value = value << 7 | (byte & 0x7f);
    if (byte < 0x80) return value;
  }
  return value << 8 | number_at(page, at++, 1);
}

// `page`: without its reserved bytes. False: it is no page of a table.
bool add_children(ByteView page, size_t header, std::vector<TreePage>& children) {
  const bool is_leaf = page[header] == kLeafTable;
  if (!is_leaf && page[header] != kInteriorTable) return false;
  if (!is_leaf) children.push_back({number_at(page, header + 8, 4), false});
  const size_t local_max = page.size() - 35, local_min = (page.size() - 12) * 32 / 255 - 23;
  for (size_t cell = 0; cell < number_at(page, header + 3, 2); ++cell) {
    size_t at = number_at(page, header + (is_leaf ? 8 : 12) + 2 * cell, 2);
    if (is_leaf) {
      const uint64_t payload_bytes = take_varint(page, at);
      if (payload_bytes <= local_max) continue;
      take_varint(page, at);  // the rowid
      const size_t local = local_min + (payload_bytes - local_min) % (page.size() - 4);
      at += local <= local_max ? local : local_min;
    }
    children.push_back({number_at(page, at, 4), is_leaf});
  }
  return true;
}

}  // namespace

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

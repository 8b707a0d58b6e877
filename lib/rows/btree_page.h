// Reads the b-tree pages and overflow chains of one state of a database (SQLite's file format document, sections 1.6
// and 1.7). No byte is trusted: what is out of bounds is kCorrupt, and names the page.
//
// Thread rule: that of the Pages.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/types.h"
#include "rows/value.h"

namespace litefs::rows {

// One state of a database. Without pages it is an empty one.
struct Pages {
  uint32_t page_size = 0;
  Pgno size_pages = 0;
  std::function<Status(Pgno, MutableByteView)> read{};
};

struct Cell {
  int64_t rowid = 0;  // 0 in a WITHOUT ROWID table
  uint64_t payload_bytes = 0;
  ByteView local;     // the part of the payload that is in the page
  Pgno overflow = 0;  // where the rest begins
};

struct TreePage {
  Bytes bytes;
  std::vector<Pgno> children;
  std::vector<Cell> cells;  // those that hold a row
};

Error malformed_page(Pgno pgno, const std::string& what);

class TreeReader {
 public:
  // The pages outlive the reader.
  static Result<TreeReader> open(const Pages& pages);

  Pgno size_pages() const { return pages_->size_pages; }
  // As the PRAGMA of that name gives it.
  int32_t user_version() const { return user_version_; }
  // Whether equal bytes mean the same in both.
  bool has_format_of(const TreeReader& other) const;

  Result<std::shared_ptr<const TreePage>> page(Pgno pgno, bool has_rowid) const;
  uint64_t overflow_pages(const Cell& cell) const;
  Result<Pgno> next_overflow(Pgno pgno) const;
  // A value over `value_bytes_max`, which is at least a page, stays in the pages as kOmitted.
  Result<Row> record(const Cell& cell, uint64_t value_bytes_max = INT32_MAX) const;
  // Gives the bytes of such a value in parts, which do not end within a character.
  Status read_omitted(const Value& value, const TakeText& take) const;

 private:
  class Chain;

  explicit TreeReader(const Pages& pages) : pages_(&pages) {}
  Status read(Pgno pgno, Bytes& bytes) const;
  bool parse_cell(ByteView bytes, bool has_rowid, Cell& cell) const;

  const Pages* pages_;
  uint32_t usable_bytes_ = 0;
  int32_t user_version_ = 0;
  TextEncoding encoding_ = TextEncoding::kUtf8;
};

}  // namespace litefs::rows

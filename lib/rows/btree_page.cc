#include "rows/btree_page.h"

#include <algorithm>

#include "sqlite/header.h"

namespace litefs::rows {
namespace {

constexpr size_t kReservedBytesAt = 20;
constexpr size_t kEncodingAt = 56;
constexpr size_t kUserVersionAt = 60;
constexpr uint32_t kUsableBytesMin = 480;
constexpr size_t kPointerBytes = 4;
// The first byte of a b-tree page.
constexpr uint8_t kIndexKind = 2, kTableKind = 5, kLeafBit = 8;

}  // namespace

Error malformed_page(Pgno pgno, const std::string& what) {
  return {ErrorCode::kCorrupt, "page " + std::to_string(pgno) + " " + what};
}

Result<TreeReader> TreeReader::open(const Pages& pages) {
  TreeReader reader(pages);
  if (pages.size_pages == 0) return reader;
  CHECK(valid_page_size(pages.page_size));
  Bytes first;
  TRY(reader.read(1, first));
  reader.usable_bytes_ = pages.page_size - first[kReservedBytesAt];
  const uint32_t encoding = load_be32(&first[kEncodingAt]);
  if (reader.usable_bytes_ < kUsableBytesMin || encoding > 3) return malformed_page(1, "has no header of SQLite's");
  reader.user_version_ = static_cast<int32_t>(load_be32(&first[kUserVersionAt]));
  if (encoding != 0) reader.encoding_ = static_cast<TextEncoding>(encoding);
  return reader;
}

bool TreeReader::has_format_of(const TreeReader& other) const {
  return pages_->page_size == other.pages_->page_size && usable_bytes_ == other.usable_bytes_ &&
         encoding_ == other.encoding_;
}

Status TreeReader::read(Pgno pgno, Bytes& bytes) const {
  if (pgno == 0 || pgno > size_pages()) return malformed_page(pgno, "is not in the database");
  bytes.resize(pages_->page_size);
  return pages_->read(pgno, bytes);
}

bool TreeReader::parse_cell(ByteView bytes, bool has_rowid, Cell& cell) const {
  uint64_t rowid = 0;
  if (!take_varint(bytes, cell.payload_bytes) || (has_rowid && !take_varint(bytes, rowid))) return false;
  cell.rowid = static_cast<int64_t>(rowid);
  const uint64_t local_max = has_rowid ? usable_bytes_ - 35 : (usable_bytes_ - 12) * 64 / 255 - 23;
  uint64_t local = cell.payload_bytes;
  if (local > local_max) {
    const uint64_t local_min = (usable_bytes_ - 12) * 32 / 255 - 23;
    local = local_min + (cell.payload_bytes - local_min) % (usable_bytes_ - kPointerBytes);
    if (local > local_max) local = local_min;
    if (cell.payload_bytes > INT32_MAX || local + kPointerBytes > bytes.size()) return false;
    cell.overflow = load_be32(&bytes[local]);
    if (cell.overflow == 0) return false;
  }
  if (local > bytes.size()) return false;
  cell.local = bytes.first(local);
  return cell.overflow == 0 || overflow_pages(cell) < size_pages();
}

Result<std::shared_ptr<const TreePage>> TreeReader::page(Pgno pgno, bool has_rowid) const {
  const auto page = std::make_shared<TreePage>();
  TRY(read(pgno, page->bytes));
  const ByteView bytes = ByteView(page->bytes).first(usable_bytes_);
  const size_t header = pgno == 1 ? kDatabaseHeaderBytes : 0;
  if ((bytes[header] & ~kLeafBit) != (has_rowid ? kTableKind : kIndexKind))
    return malformed_page(pgno, "is no page of this table");
  const bool is_leaf = (bytes[header] & kLeafBit) != 0, has_rows = is_leaf || !has_rowid;
  const size_t count = load_be16(&bytes[header + 3]), pointers = header + (is_leaf ? 8 : 12);
  if (pointers + 2 * count > bytes.size()) return malformed_page(pgno, "has too many cells");
  if (has_rows) page->cells.resize(count);
  if (!is_leaf) page->children.resize(count + 1, load_be32(&bytes[header + 8]));
  for (size_t i = 0; i < count; ++i) {
    const size_t at = load_be16(&bytes[pointers + 2 * i]);
    if (at + kPointerBytes > bytes.size() ||
        (has_rows && !parse_cell(bytes.subspan(at + (is_leaf ? 0 : kPointerBytes)), has_rowid, page->cells[i]))) {
      return malformed_page(pgno, "has a cell that is out of bounds");
    }
    if (!is_leaf) page->children[i] = load_be32(&bytes[at]);
  }
  return std::shared_ptr<const TreePage>(page);
}

uint64_t TreeReader::overflow_pages(const Cell& cell) const {
  const uint64_t each = usable_bytes_ - kPointerBytes;
  return (cell.payload_bytes - cell.local.size() + each - 1) / each;
}

Result<Pgno> TreeReader::next_overflow(Pgno pgno) const {
  Bytes bytes;
  TRY(read(pgno, bytes));
  return load_be32(bytes.data());
}

// A payload, from some bytes in memory on through its overflow pages.
class TreeReader::Chain final : public RecordStream {
 public:
  Chain(const TreeReader& reader, ByteView first, Pgno following, uint64_t size_bytes)
      : reader_(reader), rest_(first), following_(following), left_bytes_(size_bytes) {}

  Result<Bytes> next(size_t count) override {
    if (count > left_bytes_) return malformed_record();
    left_bytes_ -= count;
    Bytes part;
    for (part.reserve(count); part.size() < count;) {
      if (rest_.empty()) {
        TRY(reader_.read(following_, page_));
        following_ = load_be32(page_.data());
        rest_ = ByteView(page_).first(reader_.usable_bytes_).subspan(kPointerBytes);
      }
      const size_t taken = std::min(count - part.size(), rest_.size());
      ByteWriter(part).bytes(rest_.first(taken));
      rest_ = rest_.subspan(taken);
    }
    return part;
  }

  // In the form of an overflow page.
  void add_place(std::string& to) const override {
    for (const int shift : {24, 16, 8, 0}) to += static_cast<char>(following_ >> shift);
    to.append(rest_.begin(), rest_.end());
  }

 private:
  const TreeReader& reader_;
  Bytes page_;
  ByteView rest_;
  Pgno following_;
  uint64_t left_bytes_;
};

Result<Row> TreeReader::record(const Cell& cell, uint64_t value_bytes_max) const {
  if (cell.overflow == 0) return parse_record(cell.local, encoding_);
  Chain chain(*this, cell.local, cell.overflow, cell.payload_bytes);
  return parse_large_record(chain, encoding_, value_bytes_max);
}

Status TreeReader::read_omitted(const Value& value, const TakeText& take) const {
  const Omission omitted = Omission::of(value);
  Chain chain(*this, omitted.place.subspan(kPointerBytes), load_be32(omitted.place.data()), omitted.size_bytes());
  return read_omitted_value(chain, omitted, encoding_, pages_->page_size, take);
}

}  // namespace litefs::rows

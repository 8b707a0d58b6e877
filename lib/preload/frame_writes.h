// Follows one connection's writes to a WAL, to tell when a commit frame is whole.
//
// SQLite writes a frame in two calls (walWriteOneFrame of wal.c). Up to 3.54 the header comes first. Since 3.55 the
// page does, except in a frame that pads a commit up to a sector. A connection's first frame shows which order it has.
// Later writes alone would not, as SQLite also overwrites single pages and headers, and repeats a frame that has
// failed.
//
// It needs nothing of the C++ runtime, and all zero is its first state. Thread rule: the WAL's one writer at a time.
#pragma once

#include <cstddef>
#include <cstdint>

namespace litefs {

enum class FrameWrite : uint8_t {
  kOther,
  kPage,             // any other page, or a piece of one
  kCommitPage,       // the page behind a commit frame's header, which makes that frame whole
  kCommitHeader,     // a commit frame's header, whose page was written just before
  kRewrittenHeader,  // the header of a whole commit frame once more, by a SQLite that writes pages first
};

constexpr bool is_page_size(size_t size) { return size >= 512 && size <= 65536 && (size & (size - 1)) == 0; }

class FrameWrites {
 public:
  static constexpr size_t kHeaderBytes = 24;

  // Whether a write there may be the next piece of a frame, whatever its size.
  bool is_continued_at(uint64_t offset_bytes) const { return last_ != Part::kNone && offset_bytes == last_end_bytes_; }

  // Takes each write of a frame's part, in order.
  FrameWrite take(uint64_t offset_bytes, const uint8_t* data, size_t size) {
    const Part last = last_;
    const uint64_t last_offset_bytes = last_offset_bytes_;
    // What follows a header is its page. A sync cuts the last page of padding in two, and either piece may be as long
    // as a header.
    const bool is_of_page = is_continued_at(offset_bytes) && last != Part::kPage;
    last_offset_bytes_ = offset_bytes;
    last_end_bytes_ = offset_bytes + size;
    if (is_of_page || size != kHeaderBytes) {
      last_ = Part::kPage;
      if (!is_of_page || last == Part::kCutPage) return FrameWrite::kPage;
      if (is_page_size(size + kHeaderBytes)) last_ = Part::kCutPage;
      if (order_ == Order::kUnknown) order_ = Order::kHeaderFirst;
      const bool ends_commit = last == (order_ == Order::kHeaderFirst ? Part::kCommitHeader : Part::kPadding);
      return ends_commit ? FrameWrite::kCommitPage : FrameWrite::kPage;
    }
    const bool is_before_page = last == Part::kPage && last_offset_bytes == offset_bytes + kHeaderBytes;
    if (order_ == Order::kUnknown && is_before_page) order_ = Order::kPageFirst;
    // A commit frame's header has the database's size.
    const bool is_commit = (data[4] | data[5] | data[6] | data[7]) != 0;
    last_ = is_commit ? Part::kCommitHeader : Part::kHeader;
    if (!is_commit || order_ != Order::kPageFirst) return FrameWrite::kOther;
    if (last == Part::kPage || last == Part::kCutPage)
      return is_before_page ? FrameWrite::kCommitHeader : FrameWrite::kOther;
    if (last != Part::kCommitHeader || last_offset_bytes == offset_bytes) return FrameWrite::kRewrittenHeader;
    last_ = Part::kPadding;
    return FrameWrite::kOther;
  }

 private:
  enum class Order : uint8_t { kUnknown, kHeaderFirst, kPageFirst };
  // kCutPage: all but a page's last 24 bytes. kPadding: a header that comes before its page although the order is
  // kPageFirst.
  enum class Part : uint8_t { kNone, kPage, kCutPage, kHeader, kCommitHeader, kPadding };

  Order order_ = Order::kUnknown;
  Part last_ = Part::kNone;
  uint64_t last_offset_bytes_ = 0;
  uint64_t last_end_bytes_ = 0;
};

}  // namespace litefs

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
  kCommitPage,       // the page behind a commit frame's header, which makes that frame whole
  kCommitHeader,     // a commit frame's header, whose page was written just before
  kRewrittenHeader,  // the header of a whole commit frame once more, by a SQLite that writes pages first
};

class FrameWrites {
 public:
  static constexpr size_t kHeaderBytes = 24;

  // Takes each write of a frame's part, in order.
  FrameWrite take(uint64_t offset_bytes, const uint8_t* data, size_t size) {
    const Part last = last_;
    const uint64_t last_offset_bytes = last_offset_bytes_;
    last_offset_bytes_ = offset_bytes;
    // A sync cuts the last page of padding in two, and either piece may be as long as a header.
    const bool is_behind_header =
        last != Part::kNone && last != Part::kPage && offset_bytes == last_offset_bytes + kHeaderBytes;
    if (is_behind_header || size != kHeaderBytes) {
      last_ = Part::kPage;
      if (!is_behind_header) return FrameWrite::kOther;
      if (order_ == Order::kUnknown) order_ = Order::kHeaderFirst;
      const bool ends_commit = last == (order_ == Order::kHeaderFirst ? Part::kCommitHeader : Part::kPadding);
      return ends_commit ? FrameWrite::kCommitPage : FrameWrite::kOther;
    }
    const bool is_before_page = last == Part::kPage && last_offset_bytes == offset_bytes + kHeaderBytes;
    if (order_ == Order::kUnknown && is_before_page) order_ = Order::kPageFirst;
    // A commit frame's header has the database's size.
    const bool is_commit = (data[4] | data[5] | data[6] | data[7]) != 0;
    last_ = is_commit ? Part::kCommitHeader : Part::kHeader;
    if (!is_commit || order_ != Order::kPageFirst) return FrameWrite::kOther;
    if (last == Part::kPage) return is_before_page ? FrameWrite::kCommitHeader : FrameWrite::kOther;
    if (last != Part::kCommitHeader || last_offset_bytes == offset_bytes) return FrameWrite::kRewrittenHeader;
    last_ = Part::kPadding;
    return FrameWrite::kOther;
  }

 private:
  enum class Order : uint8_t { kUnknown, kHeaderFirst, kPageFirst };
  // kPadding: a header that comes before its page although the order is kPageFirst.
  enum class Part : uint8_t { kNone, kPage, kHeader, kCommitHeader, kPadding };

  Order order_ = Order::kUnknown;
  Part last_ = Part::kNone;
  uint64_t last_offset_bytes_ = 0;
};

}  // namespace litefs

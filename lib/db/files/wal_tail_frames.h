// The tail's window of frames, as it reads them from the WAL. Only wal_tail.cc and
// wal_tail_chain.cc include this. Thread rule: the tail's.
#pragma once

#include <algorithm>
#include <cstring>
#include <memory>
#include <optional>

#include "db/files/wal_tail.h"

namespace litefs {

// A window of frames read from the WAL, and the generation they are of. It lives for one drain, so that a database
// keeps no memory between two.
class WalTail::Frames {
 public:
  // A transaction that does not fit is read twice, the second time page by page.
  static constexpr size_t kWindowBytesMax = 1u << 20;
  // Where it is not known how many frames there are, what is read beyond the last one is read in vain.
  static constexpr size_t kGuessedBytes = 256u << 10;

  // `expected`: how many frames will be asked for; nothing: it is not known.
  Frames(File& wal, const WalHeader& header, std::optional<uint32_t> expected)
      : wal_(wal),
        header_(header),
        capacity_(capacity_for(header, expected)),
        buffer_(std::make_unique_for_overwrite<uint8_t[]>(capacity_ * header.frame_bytes())) {}

  // The frame, read with those behind it up to `last`; nothing where the file ends before its end.
  // Frames from `keep_from` on stay in the window where they take no more than half of it.
  Result<std::optional<ByteView>> get(uint32_t frame, uint32_t last, uint32_t keep_from) {
    if (frame < first_ || frame >= first_ + count_) {
      uint32_t kept = 0;
      if (frame == first_ + count_ && keep_from >= first_ && keep_from < frame && frame - keep_from <= capacity_ / 2) {
        kept = frame - keep_from;
        std::memmove(buffer_.get(), at(keep_from), kept * header_.frame_bytes());
      }
      uint32_t want = std::min(capacity_ - kept, last - frame + 1);
      MutableByteView out(buffer_.get() + kept * header_.frame_bytes(), want * header_.frame_bytes());
      size_t got = TRY(wal_.read_at(header_.frame_offset(frame), out));
      first_ = frame - kept;
      count_ = kept + static_cast<uint32_t>(got / header_.frame_bytes());
      if (frame >= first_ + count_) return std::optional<ByteView>();
    }
    return std::optional<ByteView>(ByteView(at(frame), header_.frame_bytes()));
  }

  File& wal() { return wal_; }
  const WalHeader& header() const { return header_; }
  uint32_t first() const { return first_; }
  ByteView window() const { return ByteView(buffer_.get(), count_ * header_.frame_bytes()); }

 private:
  static uint32_t capacity_for(const WalHeader& header, std::optional<uint32_t> expected) {
    const auto fitting = static_cast<uint32_t>((expected ? kWindowBytesMax : kGuessedBytes) / header.frame_bytes());
    return std::clamp(expected.value_or(fitting), 1u, fitting);
  }
  uint8_t* at(uint32_t frame) { return buffer_.get() + (frame - first_) * header_.frame_bytes(); }

  File& wal_;
  const WalHeader& header_;
  const uint32_t capacity_;
  const std::unique_ptr<uint8_t[]> buffer_;
  uint32_t first_ = 1;
  uint32_t count_ = 0;
};

}  // namespace litefs

// Remembers the pages that one replica has got ahead of one record, and finds them in that record's pieces.
//
// A page is known by its hash, its encoding and its length. Its bytes follow from those, as all pages are encoded
// against the same state of the database. The record's hash would show an exception.
//
// Memory: some 40 bytes for each page, up to kPagesMax. Thread rule: the owner serialises.
#pragma once

#include <unordered_map>

#include "repl/wire.h"

namespace litefs {

class SentAhead {
 public:
  static constexpr size_t kPagesMax = 1u << 20;

  // How many bytes the replica has.
  uint64_t size_bytes() const { return size_bytes_; }
  bool is_full() const {
    return offsets_.size() >= kPagesMax || size_bytes_ + wire::kLogPieceMax > wire::kAheadBytesMax;
  }
  // Takes SpilledPages::pages. Answers those that the replica does not have, which the caller has to send.
  Bytes add(ByteView pages);
  // Takes every piece of the record, in order. The answer has no parts if the replica has nothing of this piece.
  wire::LogSplice splice(ByteView piece);

 private:
  // Bytes of the record that the replica has.
  struct Stretch {
    uint64_t begin = 0;
    uint64_t end = 0;
    uint64_t ahead_offset_bytes = 0;
  };

  bool look_up_next_page(ByteView piece);

  std::unordered_map<uint64_t, uint64_t> offsets_;  // of the pages, among the replica's bytes
  uint64_t size_bytes_ = 0;
  uint64_t piece_at_ = 0;  // in the record
  uint64_t page_at_ = 0;   // likewise, of the next page
  Bytes head_;             // of that page, as far as it has come
  Stretch found_;          // of the page before
};

}  // namespace litefs

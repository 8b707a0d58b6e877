#include "tools/ltx/lz4_frame.h"

#include <algorithm>
#include <cstring>

namespace litefs {
namespace {

constexpr uint32_t kMagic = 0x184D2204;
constexpr uint32_t kStored = 1u << 31;
constexpr size_t kBlockBytesMax = 4u << 20;
constexpr size_t kWindowBytes = 64u << 10;
constexpr size_t kMatchBytesMin = 4;

Error damaged(const std::string& what) { return Error(ErrorCode::kCorrupt, "LZ4 data is damaged: " + what); }

// What a token's four bits begin: each following byte is added, up to the first that is not 255.
Result<size_t> read_length(ByteView& in, size_t length) {
  if (length != 15) return length;
  for (;;) {
    if (in.empty()) return damaged("a length has no end");
    const uint8_t more = in[0];
    in = in.subspan(1);
    length += more;
    if (more != 255) return length;
  }
}

}  // namespace

Status Lz4FrameReader::take(MutableByteView out) {
  TRY(file_.read_exactly(at_, out));
  at_ += out.size();
  return {};
}

Status Lz4FrameReader::begin() {
  uint8_t head[6];
  TRY(take(head));
  if (load_le32(head) != kMagic || head[4] >> 6 != 1) return damaged("it does not begin as a frame");
  if (head[4] & 1) return Error(ErrorCode::kUnsupported, "LZ4 data needs a dictionary");
  block_checksums_ = head[4] & 1 << 4;
  at_ += (head[4] & 1 << 3 ? 8 : 0) + 1;
  begun_ = true;
  return {};
}

Status Lz4FrameReader::next_block() {
  uint8_t head[4];
  TRY(take(head));
  const uint32_t size = load_le32(head);
  if (size == 0) return damaged("it ends too early");
  if ((size & ~kStored) > kBlockBytesMax) return damaged("a block is too large");
  block_.resize(size & ~kStored);
  TRY(take(block_));
  if (block_checksums_) at_ += 4;
  const size_t old = unpacked_.size() - std::min(unpacked_.size(), kWindowBytes);
  unpacked_.erase(unpacked_.begin(), unpacked_.begin() + static_cast<ptrdiff_t>(old));
  given_ = unpacked_.size();
  if (!(size & kStored)) return unpack(block_);
  unpacked_.insert(unpacked_.end(), block_.begin(), block_.end());
  return {};
}

// Sequences of literals and a match, the last without one.
Status Lz4FrameReader::unpack(ByteView in) {
  while (!in.empty()) {
    const uint8_t token = in[0];
    in = in.subspan(1);
    const size_t literals = TRY(read_length(in, token >> 4));
    if (literals > in.size()) return damaged("literals are missing");
    unpacked_.insert(unpacked_.end(), in.begin(), in.begin() + static_cast<ptrdiff_t>(literals));
    in = in.subspan(literals);
    if (in.empty()) return {};
    if (in.size() < 2) return damaged("a match has no distance");
    const size_t distance = in[0] | static_cast<size_t>(in[1]) << 8;
    in = in.subspan(2);
    TRY(copy_match(distance, TRY(read_length(in, token & 15)) + kMatchBytesMin));
  }
  return {};
}

Status Lz4FrameReader::copy_match(size_t distance, size_t length) {
  if (distance == 0 || distance > unpacked_.size()) return damaged("a match lies before the data");
  if (unpacked_.size() - given_ + length > kBlockBytesMax) return damaged("a block becomes too large");
  // It may reach into what it makes.
  for (size_t from = unpacked_.size() - distance; length > 0; --length) unpacked_.push_back(unpacked_[from++]);
  return {};
}

Status Lz4FrameReader::read(MutableByteView out) {
  if (!begun_) TRY(begin());
  while (!out.empty()) {
    if (given_ == unpacked_.size()) TRY(next_block());
    const size_t n = std::min(out.size(), unpacked_.size() - given_);
    std::memcpy(out.data(), unpacked_.data() + given_, n);
    given_ += n;
    out = out.subspan(n);
  }
  return {};
}

}  // namespace litefs

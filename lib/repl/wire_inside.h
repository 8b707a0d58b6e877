// Inside of the protocol's codec, shared by its .cc files; everybody else includes repl/wire.h.
#pragma once

#include <string>
#include <string_view>

#include "repl/wire.h"

namespace litefs::wire {

// Writes one frame: its header first, and its length when the writer ends.
class FrameWriter : public ByteWriter {
 public:
  // `following` bytes of payload come after what is written here.
  FrameWriter(Bytes& out, FrameType type, size_t following = 0)
      : ByteWriter(out), out_(out), start_(out.size()), following_(following) {
    out_.resize(start_ + kFrameHeaderBytes);
    out_[start_ + 4] = static_cast<uint8_t>(type);
  }
  FrameWriter(const FrameWriter&) = delete;
  ~FrameWriter() {
    const size_t length = out_.size() - start_ - kFrameHeaderBytes + following_;
    LITEFS_CHECK_OP(length, <=, frame_payload_max(out_[start_ + 4]).value());
    store_le32(out_.data() + start_, static_cast<uint32_t>(length));
  }

 private:
  Bytes& out_;
  const size_t start_;
  const size_t following_;
};

inline Error bad(const char* frame, const char* what) {
  return Error(ErrorCode::kCorrupt, std::string(frame) + ": " + what);
}

inline constexpr size_t kPositionBytesMax = 28;

inline void put_position(ByteWriter& w, const Position& p) {
  w.varint(p.epoch.value);
  w.varint(p.txid.value);
  w.le64(p.checksum.value);
}

inline Result<Epoch> get_epoch(ByteReader& r, const char* frame) {
  const uint64_t v = TRY(r.varint());
  if (v > kEpochMax) return bad(frame, "an epoch is out of range");
  return Epoch{v};
}

inline Result<Position> get_position(ByteReader& r) {
  Position p;
  p.epoch = TRY(get_epoch(r, "a position"));
  p.txid.value = TRY(r.varint());
  p.checksum.value = TRY(r.le64());
  return p;
}

inline Result<uint32_t> get_stream_id(ByteReader& r, const char* frame) {
  uint64_t v = TRY(r.varint());
  if (v == 0 || v > UINT32_MAX) return bad(frame, "a stream id is out of range");
  return static_cast<uint32_t>(v);
}

inline Result<int64_t> get_time(ByteReader& r, const char* frame) {
  uint64_t v = TRY(r.varint());
  if (v > INT64_MAX) return bad(frame, "a time is out of range");
  return static_cast<int64_t>(v);
}

inline uint64_t time_bits(int64_t ms) { return ms < 0 ? 0 : static_cast<uint64_t>(ms); }

inline Status at_end(const ByteReader& r, const char* frame) {
  if (!r.at_end()) return bad(frame, "has bytes behind its end");
  return {};
}

// Cuts at the limit, so that a long message of ours never makes a frame that the peer must refuse.
inline std::string_view bounded(std::string_view text) { return text.substr(0, kTextBytesMax); }

}  // namespace litefs::wire

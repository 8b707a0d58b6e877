// WalTail: a transaction that is written whole, and not published yet. Its writer waits, with the lock, so its frames
// stay as they are. They may have no checksums yet (sqlite/commit_frame.h).
#include "db/files/wal_tail_frames.h"

namespace litefs {

Result<WalAnchor> WalTail::commit_at(uint64_t offset_bytes) {
  const std::optional<WalHeader> header = TRY(read_wal_header());
  if (!header || offset_bytes < kWalHeaderBytes || (offset_bytes - kWalHeaderBytes) % header->frame_bytes() != 0) {
    return Error(ErrorCode::kInvalid, paths_.wal() + " has no frame at byte " + std::to_string(offset_bytes));
  }
  uint8_t bytes[kWalFrameHeaderBytes];
  TRY(wal_->read_exactly(offset_bytes, bytes));
  const auto frame = static_cast<uint32_t>((offset_bytes - kWalHeaderBytes) / header->frame_bytes() + 1);
  return WalAnchor{header->salts, frame, WalChecksum{load_be32(bytes + 16), load_be32(bytes + 20)}};
}

Result<bool> WalTail::is_padding(const WalAnchor& commit, const WalAnchor& end) {
  const std::optional<WalHeader> header = TRY(read_wal_header());
  if (!header || commit.salts != end.salts || commit.frame == 0 || end.frame <= commit.frame) return false;
  uint8_t first[8], other[8];  // page number and commit size
  TRY(wal_->read_exactly(header->frame_offset(commit.frame), first));
  for (uint32_t frame = commit.frame + 1; frame <= end.frame; ++frame) {
    TRY(wal_->read_exactly(header->frame_offset(frame), other));
    if (std::memcmp(first, other, sizeof first) != 0) return false;
  }
  return true;
}

Status WalTail::peek(const WalAnchor& end, const Deliver& deliver) {
  const std::optional<WalHeader> header = TRY(read_wal_header());
  const auto gone = [&] { return Error(ErrorCode::kBusy, paths_.wal() + " has changed under a commit"); };
  if (!header || header->salts != end.salts) return gone();
  const bool is_new = end.salts != anchor_.salts;
  if (is_new) forget_frames();
  const uint32_t first = is_new ? 1 : anchor_.frame + 1;
  if (first > end.frame) return {};  // the chain of checksums has delivered it
  Frames frames(*wal_, *header, end.frame - first + 1);
  std::vector<Transaction::Page> pages;
  Pgno size_after = 0;
  for (uint32_t at = first; at <= end.frame; ++at) {
    const std::optional<ByteView> bytes = TRY(frames.get(at, end.frame, first));
    if (!bytes || load_be32(bytes->data()) == 0) return gone();
    pages.push_back({load_be32(bytes->data()), at});
    size_after = load_be32(bytes->data() + 4);
  }
  if (size_after == 0) return gone();
  return deliver(transaction_of(frames, std::move(pages), size_after, end));
}

}  // namespace litefs

#include "sqlite/wal_checksum_repair.h"

#include <memory>

namespace litefs {
namespace {

// The header of a frame begins with its page number and commit size, which the checksum covers.
constexpr size_t kSummedHeaderBytes = 8;

// The last frame up to `frame_max` that SQLite's recovery accepts, whether or not it is a commit's.
Result<WalAnchor> end_of_chain(File& wal, const WalHeader& header, uint32_t frame_max) {
  WalAnchor end{header.salts, 0, header.checksum};
  TRY(scan_wal(wal, header, end, [&](uint32_t frame, const WalFrame&, ByteView) {
    end.frame = frame;
    return frame < frame_max;
  }));
  if (end.frame == 0) return end;
  uint8_t stored[kWalFrameHeaderBytes];
  TRY(wal.read_exactly(header.frame_offset(end.frame), stored));
  end.checksum = {load_be32(stored + 16), load_be32(stored + 20)};
  return end;
}

// Gives the frame after `end` its salts and checksum, and moves `end` there.
Status extend_chain(File& wal, const WalHeader& header, MutableByteView frame, WalAnchor& end) {
  const uint64_t offset_bytes = header.frame_offset(++end.frame);
  TRY(wal.read_exactly(offset_bytes, frame));
  end.checksum = wal_checksum(header.big_endian, frame.first(kSummedHeaderBytes), end.checksum);
  end.checksum = wal_checksum(header.big_endian, frame.subspan(kWalFrameHeaderBytes), end.checksum);
  store_be32(frame.data() + 8, header.salts.salt1);
  store_be32(frame.data() + 12, header.salts.salt2);
  store_be32(frame.data() + 16, end.checksum.a);
  store_be32(frame.data() + 20, end.checksum.b);
  return wal.write_at(offset_bytes, frame.first(kWalFrameHeaderBytes));
}

}  // namespace

Result<uint32_t> repair_wal_checksums(FileSystem& files, const std::string& path, const WalIndexHeader& index,
                                      WalAnchor& anchor) {
  if (index.max_frame == 0) return 0U;
  const std::unique_ptr<File> wal = TRY(files.open_if_there(path, OpenMode::kReadWrite));
  if (!wal) return 0U;
  uint8_t bytes[kWalHeaderBytes];
  const size_t read_bytes = TRY(wal->read_at(0, bytes));
  const std::optional<WalHeader> header = TRY(WalHeader::parse(ByteView(bytes, read_bytes)));
  if (!header || header->salts != index.salts) return 0U;
  WalAnchor end = TRY(end_of_chain(*wal, *header, index.max_frame));
  const uint32_t broken_frames = index.max_frame - end.frame;
  if (broken_frames == 0 || TRY(read_frame_salts(*wal, header->page_size, end.frame + 1)) != WalSalts()) return 0U;
  Bytes frame(header->frame_bytes());
  while (end.frame < index.max_frame) {
    TRY(extend_chain(*wal, *header, frame, end));
    if (anchor.salts == end.salts && anchor.frame == end.frame) anchor = end;
  }
  TRY(wal->sync());
  return broken_frames;
}

}  // namespace litefs

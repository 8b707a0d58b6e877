// Reads LZ4's frame format (its document lz4_Frame_format), in which LiteFS's transaction files are compressed.
//
//   magic 0x184D2204, then flags: u8 FLG (bit 3: content size, 4: block checksums, 2: content checksum, 0: dictionary),
//   u8 BD, [u64 content size], u8 header checksum; then blocks: le32 size (bit 31: not compressed), data, [u32
//   checksum]; a block of size 0 ends them; then [u32 checksum]
//
// Checksums are not verified: the content has one of its own. Thread rule: one thread.
#pragma once

#include "base/bytes.h"
#include "base/result.h"
#include "env/file.h"

namespace litefs {

class Lz4FrameReader {
 public:
  // The frame begins there.
  Lz4FrameReader(File& file, uint64_t offset_bytes) : file_(file), at_(offset_bytes) {}

  // Fills `out`. kCorrupt: the frame is damaged, or has no more.
  Status read(MutableByteView out);

 private:
  Status begin();
  Status next_block();
  Status unpack(ByteView block);
  Status copy_match(size_t distance, size_t length);
  Status take(MutableByteView out);

  File& file_;
  uint64_t at_;
  bool begun_ = false;
  bool block_checksums_ = false;
  Bytes block_;
  Bytes unpacked_;  // up to 64 KiB of before, which matches refer to, then the last block
  size_t given_ = 0;
};

}  // namespace litefs

// Reads one LZ4 frame from a file, with liblz4. LiteFS's transaction files are compressed in this format.
//
// Memory is bounded by the frame's block size, at most 4 MiB. The checksums that the frame has are verified: that of
// the content by finish(). Thread rule: one thread.
#pragma once

#include <memory>

#include "base/bytes.h"
#include "base/result.h"
#include "env/file.h"

struct LZ4F_dctx_s;

namespace litefs {

class Lz4FrameReader {
 public:
  // The frame begins there.
  Lz4FrameReader(File& file, uint64_t offset_bytes);

  // Fills `out`. kCorrupt: the frame is damaged, or has no more.
  Status read(MutableByteView out);
  // Reads the frame's end. kCorrupt: the frame is damaged, or has more.
  Status finish();

 private:
  // Answers how many bytes it has put into `out`, which may be none.
  Result<size_t> decompress(MutableByteView out);

  File& file_;
  uint64_t at_;
  std::unique_ptr<LZ4F_dctx_s, size_t (*)(LZ4F_dctx_s*)> context_;
  Bytes buffer_;
  ByteView input_;  // the part of buffer_ that liblz4 has not taken yet
  bool has_ended_ = false;
};

}  // namespace litefs

// Finds the end of a transaction among the writes to a WAL, before SQLite publishes it in the wal-index.
//
// SQLite writes a frame in two calls: its header, then its page (walWriteOneFrame of wal.c). When the page of a commit
// frame is written, all pages of the transaction are final. Checksums may be written behind that (walRewriteChecksums):
// these are headers that no page follows. Thread rule: the WAL's one writer at a time.
#pragma once

#include <array>
#include <atomic>
#include <optional>

#include "sqlite/wal.h"

namespace litefs {

class CommitFrameWatch {
 public:
  // Takes each write, in order. Answers the offset of the commit frame that this one completes.
  std::optional<uint64_t> written(uint64_t offset_bytes, ByteView data) {
    const bool begins_commit = data.size() == kWalFrameHeaderBytes && load_be32(data.data() + 4) != 0;
    const uint64_t header = header_offset_.exchange(begins_commit ? offset_bytes : 0);
    if (header == 0 || offset_bytes != header + kWalFrameHeaderBytes) return std::nullopt;
    return header;
  }

 private:
  std::atomic<uint64_t> header_offset_{0};  // 0: the last write was no commit frame's header
};

// The header of a commit frame that its writer keeps in memory until the commit is accepted. So no crash leaves a
// commit in the WAL that the node has not taken.
struct WithheldHeader {
  uint64_t offset_bytes = 0;  // 0: there is none
  std::array<uint8_t, kWalFrameHeaderBytes> bytes{};
};

// Written over the header of a commit frame that is refused, while its writer has the lock. Else the next recovery of
// the WAL would find the transaction.
inline constexpr std::array<uint8_t, kWalFrameHeaderBytes> kSpoiledFrameHeader{};

}  // namespace litefs

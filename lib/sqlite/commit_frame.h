// Finds the end of a transaction among the writes to a WAL, before SQLite publishes it in the wal-index.
//
// When a commit frame is whole, all pages of the transaction are final. Checksums may be written behind that
// (walRewriteChecksums of wal.c). Thread rule: any thread.
#pragma once

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "preload/frame_writes.h"
#include "sqlite/wal.h"

namespace litefs {

// The header of a commit frame that its writer keeps in memory until the commit is accepted. So no crash leaves a
// commit in the WAL that the node has not taken.
struct WithheldHeader {
  uint64_t offset_bytes = 0;  // 0: there is none
  std::array<uint8_t, kWalFrameHeaderBytes> bytes{};
};

class CommitFrameWatch {
 public:
  // Takes each write, in order. Answers the offset of the commit frame that this one completes. `writer` tells apart
  // the connections that share this watch, as each may have another SQLite.
  std::optional<uint64_t> written(uint64_t offset_bytes, ByteView data, uint64_t writer = 0) {
    const MutexLock lock(mutex_);
    if (writer != writer_.id) writer_ = {.id = writer};
    const WithheldHeader asked = std::exchange(writer_.asked, {});
    const ByteView start = ByteView(asked.bytes).first(std::min(data.size(), asked.bytes.size()));
    if (offset_bytes != 0 && offset_bytes == asked.offset_bytes && std::ranges::equal(data, start))
      writer_.has_library = true;
    if (writer_.has_library) return std::nullopt;
    switch (writer_.writes.take(offset_bytes, data.data(), data.size())) {
      case FrameWrite::kCommitPage: return offset_bytes - kWalFrameHeaderBytes;
      case FrameWrite::kCommitHeader: return offset_bytes;
      default: return std::nullopt;
    }
  }

  // The preloaded library asks the node about this commit. If the next write begins with that header, its writer has
  // the library, and none of its writes completes a frame here: the library asks for each commit itself, and changes
  // the order of the writes.
  void note_asked(const WithheldHeader& header) {
    const MutexLock lock(mutex_);
    writer_.asked = header;
  }

 private:
  struct Writer {
    uint64_t id = 0;
    FrameWrites writes{};
    WithheldHeader asked{};  // since its last write
    bool has_library = false;
  };

  Mutex mutex_;
  Writer writer_ GUARDED_BY(mutex_);
};

// Written over the header of a commit frame that is refused, while its writer has the lock. Else the next recovery of
// the WAL would find the transaction.
inline constexpr std::array<uint8_t, kWalFrameHeaderBytes> kSpoiledFrameHeader{};

}  // namespace litefs

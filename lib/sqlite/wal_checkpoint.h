// The steps of SQLite's checkpoint and of its recovery of the wal-index, for the node's two ways to share a WAL with
// applications (wal_writer.h, wal_pin.h).
//
// Source: walCheckpoint and walIndexRecover in wal.c of SQLite 3.40. Thread rule: that of the index.
#pragma once

#include <optional>

#include "sqlite/locks.h"
#include "sqlite/wal_index.h"

namespace litefs {

// The wal-index's header, and nBackfill of the same generation.
struct WalProgress {
  WalIndexHeader header;
  uint32_t backfilled = 0;

  uint32_t frames_left() const { return header.max_frame > backfilled ? header.max_frame - backfilled : 0; }
};

// Nothing: the header is being written or recovered.
Result<std::optional<WalProgress>> read_wal_progress(File& shm);

// Empties the index, and enters the WAL's committed frames. `wal_header`: nothing if the WAL has no valid one. Answers
// the header that it has published. Nobody else may use the index meanwhile.
Result<WalIndexHeader> rebuild_wal_index(WalIndexWriter& index, File& wal, const std::optional<WalHeader>& wal_header);

// A reader that cannot write -shm cannot set a read mark. It takes the highest mark that is not beyond the header that
// it has read, and fails if there is none (walTryBeginRead). So the node keeps this mark at 0. A mark below the
// reader's snapshot is safe: it only holds checkpoints back.
inline constexpr int kSpareReader = 3;

// Sets the spare mark if it is unused, and nobody holds it.
Status keep_spare_mark(WalIndexWriter& index, LockClient& locks);

// Sets a mark that nobody holds to `max_frame`. Otherwise such readers would follow each other on an old mark, and no
// checkpoint could pass it.
Status offer_read_mark(WalIndexWriter& index, LockClient& locks, uint32_t max_frame);

// The last frame up to `max_frame` that no reader's snapshot forbids to copy. Moves marks that nobody holds out of the
// way. The caller holds WAL_CKPT.
Result<uint32_t> last_safe_frame(WalIndexWriter& index, LockClient& locks, uint32_t max_frame);

struct Backfill {
  uint32_t page_size = 0;
  uint32_t max_frame = 0;  // a commit frame; the index is mapped up to it
  Pgno size_pages = 0;     // of the database at that commit
  uint32_t from = 0;       // nBackfill
  uint32_t to = 0;
};

// Copies the pages whose newest frame lies in (from, to] into the database. A page with a newer frame is left: whoever
// reads it finds that frame, or one that its own snapshot keeps in the WAL. The caller holds WAL_CKPT, and READ0
// exclusively. kCorrupt: the frames cannot make a database of this size.
Status copy_frames(const WalIndexWriter& index, File& wal, File& database, const Backfill& backfill);

}  // namespace litefs

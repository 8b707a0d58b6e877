// Keeps the WAL-reset bug of SQLite before 3.51.3 from losing pages on a primary.
//
// A checkpoint reads the wal-index's header, a writer restarts the WAL, and the checkpoint goes on with the old header.
// This *stale checkpoint* stores an nBackfill that covers frames which it has not copied. Readers and later checkpoints
// pass over those frames, and the next restart overwrites them. It is always the first checkpoint of its generation.
//
// It is refused where it shows itself before it stores nBackfill. A wrong nBackfill that has been stored is set to 0:
// SQLite then reads the frames again, and its next checkpoint copies them. docs/internals/fuse.md section 3 has what is
// left.
//
// Thread rule: under the capture mutex.
#pragma once

#include <atomic>
#include <optional>

#include "db/files/open_files.h"

namespace litefs {

class BackfillCheck {
 public:
  BackfillCheck(CommittedState& state, OpenFiles& files) : state_(state), files_(files) {}

  // Refuses the sync of the WAL with which a stale checkpoint begins, where that is about to go beyond the WAL's end.
  // One commit that syncs at that moment may be refused as well.
  Status before_wal_sync() REQUIRES(capture_mutex);
  // Refuses the truncation of the file with which a complete checkpoint ends, where frames have not been copied. To be
  // called after a drain.
  Status before_truncation(uint64_t size_bytes) REQUIRES(capture_mutex);
  // Resets a wrong nBackfill, and answers whether it was one. To be called after a drain. It reads pages once in a
  // generation, and only where the first checkpoint was a partial one.
  Result<bool> mend() REQUIRES(capture_mutex);
  // Whether a checkpoint was under way at the last of these calls. From any thread.
  bool saw_checkpoint() const { return saw_checkpoint_; }

 private:
  Result<std::optional<WalTail::Index>> look() REQUIRES(capture_mutex);
  Result<bool> mend(const WalTail::Index& index, uint32_t through_frame) REQUIRES(capture_mutex);
  Result<bool> is_beyond_end(const WalTail::Index& index, uint32_t frame) REQUIRES(capture_mutex);
  Result<bool> has_unpublished_frame(const WalTail::Index& index) REQUIRES(capture_mutex);
  Result<bool> lacks_frames(uint32_t from_frame, uint32_t through_frame) REQUIRES(capture_mutex);
  Result<bool> lacks_page(Pgno pgno) REQUIRES(capture_mutex);
  Status reset(const WalTail::Index& index) REQUIRES(capture_mutex);
  Error refusal() const;

  // What is known of the WAL's present generation.
  struct Generation {
    WalSalts salts{};
    bool is_restart = false;  // of the one that was seen before it
    bool is_sound = false;    // its first checkpoint is over, and has copied what it says
    bool was_reset = false;   // a checkpoint may be under way that has begun at the wrong nBackfill
    bool kept_sign = false;   // a sync was refused that may have been a commit's
  };

  CommittedState& state_;
  OpenFiles& files_;
  Generation generation_ GUARDED_BY(capture_mutex);
  std::atomic<bool> saw_checkpoint_{false};
};

}  // namespace litefs

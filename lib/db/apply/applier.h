// Brings what the change log has beyond a database's files into them, as SQLite itself would: one WAL transaction for
// as many records as are there; a creation or deletion replaces the whole file.
//
// applier.cc has the steps, and what a crash after each leaves.
//
// Thread rule: under the capture mutex.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "changelog/page_codec.h"
#include "changelog/record.h"
#include "db/apply/replica_files.h"
#include "db/state/history.h"

namespace litefs {

class Applier {
 public:
  Applier(CommittedState& state, History& history, OpenFiles& files, ReplicaFiles& replica)
      : state_(state), env_(state.env), paths_(state.paths), history_(history), files_(files), replica_(replica) {}

  // Becomes the WAL's writer and applies what the log has beyond the files. Until then there must be no readers. kBusy:
  // an application holds a lock that is needed; call again.
  Status attach() REQUIRES(capture_mutex);
  // Makes the database's file anew where a user has removed it, from what the writer still has open. Connections to the
  // removed one get an error. Not while a copy is being loaded.
  Status restore_removed_file() REQUIRES(capture_mutex);
  Status catch_up() REQUIRES(capture_mutex);
  // Whether records wait in the log for the end of a loan (writer_loan.h).
  bool is_paused() const { return replica_.is_on_loan(); }
  // Applies all that is committed of what the log has beyond the files, through the writer.
  Status redo_from_log() REQUIRES(capture_mutex);
  Status check_follows(const RecordReader& reader, const Position& position) REQUIRES(capture_mutex);
  // Hands a masked page to the writer, page 1 with this node's own bytes.
  Status add_page(Pgno pgno, MutableByteView page, Pgno size_after) REQUIRES(capture_mutex);
  // For lost states, before a transaction is published that gives pages these hashes (db/state/shared_pages.h).
  void save_shared_pages(std::vector<std::pair<Pgno, Checksum>> pages, Pgno size_after) REQUIRES(capture_mutex);
  // Of the writer's WAL. The log reaches the device first, so that the database file is never ahead of it: a power cut
  // would leave a state that is no position.
  Result<CheckpointOutcome> checkpoint() REQUIRES(capture_mutex);
  void checkpoint_when_due() REQUIRES(capture_mutex);
  // Whether the WAL has frames that are not in the database's file, and none has come since the last call. Any thread.
  bool is_quiet();
  // Moves all that readers allow into the file.
  void try_checkpoint() REQUIRES(capture_mutex);

  // Takes records out of the log that are not committed, and that the primary does not have. Whether there were any.
  Result<bool> drop_uncommitted() REQUIRES(capture_mutex);
  // What comes next does not continue this history.
  Status clear_log() REQUIRES(capture_mutex);
  // The log is another one, or is read anew.
  void forget_cursor() REQUIRES(capture_mutex) { apply_cursor_.reset(); }
  // The WAL has got frames.
  void note_frames() REQUIRES(capture_mutex);
  PageCodec& codec() REQUIRES(capture_mutex) { return codec_; }
  // Gives back the memory and the file that are kept from one record to the next.
  void release() REQUIRES(capture_mutex) {
    apply_cursor_.reset();
    codec_.release();
    page_ = previous_ = Bytes();
  }

  // Divergence::keep(), which sets it. That class is built on this one.
  std::function<Status(const std::string& why, const HashOfPage& after)> keep_lost_state;

 private:
  struct Change;
  Status skip_lives() REQUIRES(capture_mutex);
  Status gather(Change& change) REQUIRES(capture_mutex);
  Status keep_previous_state(RecordSource& record, const RecordHeader& header) REQUIRES(capture_mutex);
  Status apply_record(RecordReader& reader, Change& change, bool streamed) REQUIRES(capture_mutex);
  Status publish_change(Change& change) REQUIRES(capture_mutex);
  Status apply_create(RecordReader& reader) REQUIRES(capture_mutex);
  Status apply_drop(RecordReader& reader) REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  History& history_;
  OpenFiles& files_;
  ReplicaFiles& replica_;
  PageCodec codec_ GUARDED_BY(capture_mutex);
  Bytes page_ GUARDED_BY(capture_mutex);
  Bytes previous_ GUARDED_BY(capture_mutex);
  std::unique_ptr<LogCursor> apply_cursor_ GUARDED_BY(capture_mutex);
  bool apply_cursor_waits_ GUARDED_BY(capture_mutex) = false;  // its entry has not been applied
  // Of the WAL, that are not in the database's file.
  enum class Frames { kNone, kNew, kSeen };
  std::atomic<Frames> frames_{Frames::kNone};
};

}  // namespace litefs

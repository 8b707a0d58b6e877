// Lets one application at a time write on a replica, while the node has a turn (repl/wire_turn.h).
//
// 1. begin(): the node lends WAL_WRITE. It applies no record until end(), and nobody checkpoints or restarts the WAL.
// 2. propose(): the writer has written all frames. Its commit frame's header is kept from the file, so that no recovery
//    finds a commit that the primary has not taken.
// 3. accept(): the primary's record of it is in the log. The control file plans it, as for a record that is applied.
// 4. SQLite publishes the frames, and the position moves. If the writer dies first, end() applies the record instead.
//
// Under the HALT lock a mount also lends the database's lock, for a connection with locking_mode=EXCLUSIVE. If that
// keeps its wal-index in its own memory, the node publishes its frames in step 3.
//
// Thread rule: any thread. Takes the capture mutex.
#pragma once

#include <atomic>
#include <optional>

#include "db/apply/divergence.h"
#include "db/capture/prepared_commit.h"

namespace litefs {

class WriterLoan {
 public:
  WriterLoan(CommittedState& state, OpenFiles& files, ReplicaFiles& replica, Applier& applier, Divergence& divergence)
      : state_(state), files_(files), replica_(replica), applier_(applier), divergence_(divergence) {}

  // Whether the files are at this position, which is committed. Applies what the log has up to it.
  Result<bool> reach(const Position& position);
  // kBusy: the writer is to begin anew, so that the WAL can be restarted.
  Status begin(WalWriter::Lending how, bool is_for_halt = false);
  // No HALT lock is held any more. Takes effect only between two loans.
  void end_halt();
  // Refuses a write to the WAL that would change what the node has published.
  Status check_write(uint64_t offset_bytes, ByteView data);
  // The transaction as a record. Empty: it needs none, and is accepted.
  Result<Bytes> propose(const CommitPoint& point, size_t bytes_max);
  // False: the log does not reach `after` yet.
  Result<bool> accept(const Position& after);
  // Takes in what has been published. kDiverged, here and in end(): that was not accepted, and the database has to be
  // compared with the primary's.
  Status settle();
  // kBusy: the writer still has the lock. Without a loan it does nothing.
  Status end();
  // Lends WAL_WRITE to an application's checkpoint, which commits nothing. Only end_checkpoint() ends that loan.
  Status begin_checkpoint();
  Status end_checkpoint();
  // Whether a loan that goes on has let the WAL grow so far that it should end for a moment.
  bool is_checkpoint_due();

 private:
  struct Proposed {
    std::vector<WalTail::Transaction::Page> pages{};  // ascending, each with its last frame
    Pgno size_after = 0;
    WalAnchor end{};
    WithheldHeader header{};
    bool is_header_ours = false;  // this node has taken it out of the file, and puts it back
    bool is_accepted = false;
  };

  Status end_locked() REQUIRES(capture_mutex);
  Status make_room(bool is_for_halt) REQUIRES(capture_mutex);
  void restart_wal_if_unread() REQUIRES(capture_mutex);
  Result<Proposed> read_frames(const CommitPoint& point) REQUIRES(capture_mutex);
  Result<bool> is_padding(const CommitPoint& point) REQUIRES(capture_mutex);
  Result<Bytes> encode(const Proposed& proposed, size_t bytes_max) REQUIRES(capture_mutex);
  Status plan(const Position& after) REQUIRES(capture_mutex);
  Status settle_locked() REQUIRES(capture_mutex);
  Status take_planned() REQUIRES(capture_mutex);

  CommittedState& state_;
  OpenFiles& files_;
  ReplicaFiles& replica_;
  Applier& applier_;
  Divergence& divergence_;
  std::optional<Proposed> proposed_ GUARDED_BY(capture_mutex);
  std::vector<std::pair<Pgno, Checksum>> hashes_ GUARDED_BY(capture_mutex);  // of the pages that it changes
  bool is_for_checkpoint_ GUARDED_BY(capture_mutex) = false;
  uint32_t paused_at_frame_ GUARDED_BY(capture_mutex) = 0;
  int pause_refusals_ GUARDED_BY(capture_mutex) = 0;  // at that frame
  std::atomic<uint64_t> published_bytes_{0};          // of the WAL, while the database's lock is lent
};

}  // namespace litefs

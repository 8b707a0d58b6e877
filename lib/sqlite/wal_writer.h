// A writer of SQLite's WAL that shares the files with live SQLite connections: a replica's way to
// apply.
//
// It holds WAL_WRITE, the database's SHARED and DMS shared for as long as it lives, so no
// application writes. A transaction's frames are appended behind max_frame, entered in the
// wal-index, and published by the header: readers keep their snapshot, new readers see the new
// state, nobody waits for anybody. It checkpoints by walCheckpoint's rules (PASSIVE) and restarts
// the WAL by walRestartLog's, holding WAL_CKPT too (SQLite before 3.51.3 has a race there). Source:
// wal.c of SQLite 3.40.
//
// Crash safety: frames are durable like SQLite's at synchronous=NORMAL (synced before a checkpoint;
// a new generation's header is synced before its first frame, lest a power cut leave the head of
// the old generation valid over a newer database). Only what unsynced checkpoints moved is not: see
// checkpoint(). A crash between the write of a commit frame and its publication leaves a
// transaction that is recovered where the wal-index is recovered, and overwritten where it lives on
// in other processes: as with SQLite's own writers. Errors leave the published state as it was.
// Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "env/clock.h"
#include "env/file.h"
#include "env/runtime.h"
#include "sqlite/locks.h"
#include "sqlite/wal.h"
#include "sqlite/wal_index.h"

namespace litefs {

struct WalWriterFiles {
  std::unique_ptr<File> database;  // real files, opened read-write
  std::unique_ptr<File> wal;       // may be empty: a header is written with the first transaction
  std::unique_ptr<File> shm;
};

struct WalWriterOptions {
  uint32_t page_size = 0;
  // What a WAL that a large transaction or a long reader has made larger keeps of its size where it begins anew.
  uint64_t kept_wal_bytes = 64u << 20;
  // Called when a checkpoint has changed the database file's size, before readers may rely on it:
  // the mount tells the kernel here. An error ends the checkpoint as if a reader had been in the
  // way.
  std::function<Status()> on_resize;
  // Called by every checkpoint that has written pages: where the kernel caches the file, the
  // mount invalidates it here. Called before on_resize.
  std::function<Status()> on_write;
  // Whether applications may have WAL_WRITE between two transactions: see lend(). Null: never.
  std::function<bool()> lends;
  Runtime* runtime = &system_runtime();
};

struct CheckpointOutcome {
  uint32_t max_frame = 0;
  uint32_t backfilled = 0;  // equal to max_frame: complete
};

class WalWriter {
 public:
  // A transaction's frames are gathered into writes of at most this many bytes (but at least one
  // frame).
  static constexpr size_t kRunBytes = 256 * 1024;

  // Takes the locks (kBusy when an application holds one that is needed), joins the DMS protocol
  // (unixLockSharedMemory: alone → truncates -shm, else shares it), recovers the wal-index from the
  // WAL when there is no valid one (or this is the first process), and leaves both ready. Recovery
  // wants every reader gone (kBusy). kInvalid: the newest page 1 is none of a database in WAL mode
  // with this page size; kCorrupt: the wal-index does not fit the WAL. `random` outlives the
  // writer.
  static Result<std::unique_ptr<WalWriter>> attach(WalWriterFiles files, std::unique_ptr<LockClient> locks,
                                                   const WalWriterOptions& options, Random& random);
  ~WalWriter();  // releases the locks, leaves the files
  WalWriter(const WalWriter&) = delete;
  WalWriter& operator=(const WalWriter&) = delete;

  // Published state: the anchor after the last committed frame (frame 0 and the current salts in an
  // empty generation) and the database's size in pages.
  WalAnchor end() const;
  Pgno size_pages() const;

  // Reads the page's newest committed image: its newest frame, else the database file. Zeroes past
  // its end.
  Status read_page(Pgno pgno, MutableByteView page);

  // One transaction: begin, pages in any order (a later image of a page wins), then prepare and
  // publish. Frames are written in runs of up to kRunBytes; memory is bounded. begin() restarts the
  // WAL first when it is fully backfilled and readers allow. After an error only abort() may
  // follow.
  Status begin();
  // kInvalid for page 0 and the lock page, which are never written.
  Status add_page(Pgno pgno, ByteView page);
  // Completes the transaction but for its visibility: returns the anchor that publish() will reach.
  // At least one page must have been added. The commit frame is not in the file yet: a crash before
  // publish() forgets it all.
  Result<WalAnchor> prepare(Pgno size_after);
  Status publish();
  void abort();  // forgets frames that were not published; nothing to do without a transaction

  // As SQLite's PASSIVE checkpoint. kBusy when another process checkpoints. With `sync` the WAL is
  // synced before and, when the checkpoint is complete, the database after, as SQLite does; without
  // it nothing is durable before the next complete one with it. Not during a transaction.
  Result<CheckpointOutcome> checkpoint(bool sync);
  // Brings what has been published to the device.
  Status sync();
  // Frames in the WAL that no checkpoint has moved yet.
  uint32_t frames_to_checkpoint() const;

  // Gives WAL_WRITE back until the next begin() or checkpoint(), where the options allow it, so that an application's
  // BEGIN IMMEDIATE succeeds. The caller sees to it that no application can write the WAL. The writer keeps a read
  // lock, so that none restarts it. Those two answer kBusy while an application has the lock, and lend it again at
  // their end.
  void lend();

  // A loan lets applications append transactions. Until its end begin() and checkpoint() answer kBusy, and read locks
  // keep applications from checkpointing and from restarting the WAL.
  enum class Lending {
    kShared,    // WAL_WRITE is held shared, so that only who knows to take it so can write
    kReleased,  // it is given back
    // As kShared, but for an application's checkpoint, which may restart the WAL. No read lock is in its way.
    kCheckpoint,
  };
  // A restart of the WAL makes the snapshot of a writer that waits stale.
  Status begin_loan(Lending how, bool may_restart);
  // During a loan of kReleased: gives the database's SHARED back too, so that a connection with locking_mode=EXCLUSIVE
  // gets its lock. Such a connection heeds no read lock, so the caller must keep it from writing the database's file.
  void lend_database_lock();
  // Publishes the transaction that ends at `end`, if its writer has a private wal-index, and answers whether it has.
  // The writer waits meanwhile. Its frames need no checksums yet.
  Result<bool> publish_for_borrower(const WalAnchor& end);
  // Takes over what an application has published since the last call, and answers whether there was something.
  Result<bool> follow_loan();
  // Takes the locks back; kBusy while an application has one. follow_loan() and end_loan() are to follow.
  Status reclaim_loan();
  void end_loan();
  // Whether the WAL or its index has been unlinked.
  Result<bool> has_lost_files();
  // Whether no transaction is open.
  bool is_unread();
  // Whether all frames are checkpointed, and only transactions that began before that keep the WAL from a restart.
  bool awaits_readers();
  // Restarts a WAL that is completely checkpointed, so that no transaction notices. kBusy: one is open.
  Status restart_if_unread();

  // Whether a connection has begun a transaction since the last call, or may have. From the first call on, the writer
  // keeps READ0 and clears the read marks, so that each transaction has to set one. Its next use ends that.
  bool probe_transactions();
  void end_probe();

  // Lets the node take WAL_WRITE shared a second time, and so hand it on without a gap. Applications stay out.
  Status share_write_lock();

  // Whether nobody else uses the wal-index. Then nobody can begin to: only the writer's end may follow.
  Result<bool> is_alone();
  // Whether somebody else uses the wal-index now.
  Result<bool> has_connections();

  File& database_file();
  File& wal_file();

 private:
  struct State;
  explicit WalWriter(std::unique_ptr<State> state);
  std::unique_ptr<State> state_;
};

}  // namespace litefs

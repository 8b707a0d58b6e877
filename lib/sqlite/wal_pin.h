// Keeps applications from overwriting a WAL's frames, by SQLite's own locks, while they commit as they like.
//
// The pin holds the database's SHARED and the index's DMS, as any connection does. So no application's close is the
// last one: -wal stays, and nobody leaves WAL mode. It also holds READ0, which a checkpoint needs exclusively. SQLite
// restarts a WAL only after a complete checkpoint, so nothing is overwritten until the pin's owner calls backfill().
// docs/internals/serve.md has the whole picture.
//
// Thread rule: index(), bar(), pause(), lock_writers(), hand_over_writing(), check_file(), accept_file(), the functions
// on opens and the has_...() functions by any thread; the rest by one thread at a time.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "env/runtime.h"
#include "sqlite/locks.h"
#include "sqlite/wal_pause.h"
#include "sqlite/write_bar.h"

namespace litefs {

// What another program has done to a database's file.
enum class FileChange { kNone, kWritten, kReplaced, kRemoved };

// Compares the file at `path` with what it was.
Result<FileChange> find_file_change(FileSystem& files, const std::string& path, const FileInfo& before);

class WalPin final : private LockClient {
 public:
  // The database at `path` is in WAL mode. Makes -wal and -shm if they are missing, and recovers the index if nobody
  // else uses it. kBusy: an application holds a lock that is needed. `files` and `runtime` outlive the pin.
  static Result<std::shared_ptr<WalPin>> take(FileSystem& files, Runtime& runtime, const std::string& path);
  ~WalPin() override;

  Result<std::optional<WalProgress>> index() { return read_wal_progress(*shm_); }
  File& wal() { return *wal_; }
  File& shm() { return *shm_; }
  File& database() { return *database_; }
  // The node reads through this descriptor too, because block_opens() fails if the file is open a second time. The
  // file's locks still end with the pin.
  const std::shared_ptr<File>& shared_database() { return database_; }
  WriteBar& bar() { return *bar_; }
  // Ends all locks but the file lease. Only the files and unblock_opens() may be used afterwards.
  void release();

  // Whether somebody else has changed the database's file since the pin was taken. No connection does.
  Result<FileChange> check_file();
  FileInfo file_as_left();
  // The node has written the file past the pin.
  Status accept_file();
  // Takes a nanosecond off the file's time, so that a write within the same tick of the kernel's clock changes it.
  Status backdate_file();
  // Whether -wal and -shm still have their names.
  Result<bool> has_files() { return TRY(wal_->has_name()) && TRY(shm_->has_name()); }
  // False once -shm has been removed. Connections then make another index, and append commits to the WAL that the
  // pin's index does not list. So nobody may shorten the WAL.
  bool is_index_current();
  Result<bool> has_connections() { return shm_->is_locked(kDmsByte, 1); }
  Result<bool> has_writer() { return shm_->is_locked(kWalWriteLock, 1); }
  Result<bool> has_checkpointer() { return shm_->is_locked(kWalCheckpointLock, 1); }

  // Makes every open() of the database's file wait, by a file lease. For example, `cp` then waits for a checkpoint.
  // Connections to another file that gets the name wait too, as the pin takes DMS exclusively. False: somebody else has
  // the file or the index open, or the kernel grants no file lease.
  bool block_opens();
  // Nothing: opens are not blocked.
  std::optional<Runtime::TimePoint> opens_blocked_since();
  void unblock_opens();

  // The next four try for a moment, and then answer kBusy. The pin outlives their locks.
  // While this lock is held, a WAL that is completely checkpointed is not restarted either.
  Result<HeldLock> lock_generation();
  Result<HeldLock> lock_writers();
  // As WriteBar::hand_over().
  Status hand_over_writing(LockClient& heir);
  // Holds WAL_CKPT until allow_checkpoints(). Applications' checkpoints then report busy at once.
  Status refuse_checkpoints();
  void allow_checkpoints() { checkpoint_.reset(); }

  // A pause begins only after refuse_checkpoints(), and not during a yield.
  WalPause& pause() { return *pause_; }

  // Copies the frames up to the commit `end` into the database, as far as readers allow, and syncs both files.
  // `size_pages`: the database's size at that commit. Answers whether all of them are there now. Only after
  // refuse_checkpoints().
  Result<bool> backfill(const WalAnchor& end, Pgno size_pages);
  // Cuts the WAL to this size and recovers the index, unless a connection is open, or the index is not current or
  // its header is not `expected`. Answers whether it has. Connections that open meanwhile wait.
  Result<bool> cut_if_alone(const WalIndexHeader& expected, uint64_t wal_bytes);

  // Lets an application's checkpoint copy the frames up to `frame`, but not restart the WAL. `before` is called when no
  // checkpoint can go further, and before any can begin.
  Status begin_yield(uint32_t frame, const std::function<Status()>& before);
  // Pins the WAL again, and then calls `after`. kBusy: the checkpoint is copying.
  Status end_yield(const std::function<void()>& after);
  bool is_yielding() const { return mark_.has_value(); }

 private:
  WalPin(FileSystem& files, Runtime& runtime, std::string path)
      : files_(files), runtime_(runtime), path_(std::move(path)) {}

  Status try_lock(LockFile file, uint64_t start, uint64_t length, LockKind kind) override;
  Result<HeldLock> lock_soon(uint64_t byte, LockKind kind);
  Status join_index();
  Status rebuild_index();
  Status swap_read0_for_mark(uint32_t frame, const std::function<Status()>& before);
  Status copy_and_sync(const WalAnchor& end, Pgno size_pages, const WalProgress& progress, uint32_t to);

  FileSystem& files_;
  Runtime& runtime_;
  const std::string path_;
  std::shared_ptr<File> database_;
  std::unique_ptr<File> wal_;
  std::unique_ptr<File> shm_;
  std::optional<HeldLock> shared_;
  Mutex dms_mutex_;  // after take(), for each change of dms_. Before mutex_
  std::optional<HeldLock> dms_;
  std::optional<HeldLock> read0_;
  std::optional<HeldLock> checkpoint_;
  std::optional<HeldLock> mark_;  // a read lock in place of READ0, during a yield
  std::unique_ptr<WalIndexWriter> index_;
  std::optional<WalPause> pause_;
  std::unique_ptr<WriteBar> bar_;

  Mutex mutex_;                                 // a leaf
  FileInfo file_ GUARDED_BY(mutex_);            // as the node has left it
  bool is_copying_ GUARDED_BY(mutex_) = false;  // a checkpoint writes the file
  std::optional<Runtime::TimePoint> opens_blocked_since_ GUARDED_BY(mutex_);
};

}  // namespace litefs

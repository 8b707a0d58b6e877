// The node takes the place of the database's writers by SQLite's own locks, so that no transaction is cut in two:
//
// 1. In a rollback mode it takes EXCLUSIVE for a moment, rolls a dead writer's journal back, and says in the header
//    that the database is in WAL mode. Connections find that by the change counter, as after another one's PRAGMA.
// 2. It takes WAL_WRITE, and keeps it. Readers go on.
// 3. What was committed until then is captured.
// 4. The control file says that this node applies.
//
// A crash before step 4 leaves a primary's database, and one behind it a replica's. The next start takes up either.
#include "db/lifecycle/demotion.h"

#include <sys/stat.h>

#include "db/lifecycle/hot_journal.h"
#include "env/write_watch.h"

namespace litefs {
namespace {

// A writer that commits all the time leaves its lock for microseconds, and nothing tells when.
constexpr int kLockTries = 100;
constexpr int64_t kLockPauseUs = 50;

template <class Lock>
Status lock_between_transactions(const Lock& lock) {
  for (int tries = 1;; ++tries) {
    const Status locked = lock();
    if (locked.ok() || locked.error().code() != ErrorCode::kBusy || tries == kLockTries) return locked;
    sleep_us(kLockPauseUs);
  }
}

}  // namespace

Status Demotion::end_capture() {
  const Mode mode = TRY(find_mode());
  if (mode == Mode::kNoFile) return {};
  if (!parts_.recorder.has_prepared()) TRY(parts_.foreign.capture());
  locks_ = TRY(state_.env.lock_provider.open(state_.paths.name()));
  if (mode == Mode::kRollback) {
    TRY(lock_between_transactions([this] { return lock_out_all(); }));
    TRY(leave_rollback_mode());
    if (state_.life.is_replica()) return {};
    TRY(state_.env.observer.file_written(state_.paths.name()));
  }
  Status demoted = become_writer();
  CaptureLock lock(state_.mutex);
  if (demoted.ok() || !files_.pin) return demoted;
  // The database stays a primary's, so the bar takes the write lock back.
  if (locks_) static_cast<void>(locks_->try_lock(LockFile::kShm, kWalWriteLock, 1, LockKind::kShared).ok());
  files_.bar_writers();
  return demoted;
}

Status Demotion::take_write_lock() {
  std::shared_ptr<WalPin> pin;
  {
    CaptureLock lock(state_.mutex);
    pin = files_.pin;
  }
  return lock_between_transactions([&] {
    return pin ? pin->bar().hand_over(*locks_) : locks_->try_lock(LockFile::kShm, kWalWriteLock, 1, LockKind::kExclusive);
  });
}

// A database without a file has no users, and is a replica's when this returns.
Result<Demotion::Mode> Demotion::find_mode() {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (TRY(state_.env.files.exists(state_.paths.copying())))
    return Error(ErrorCode::kBusy, "a copy is on its way into it");
  const Result<FileInfo> there = state_.env.files.info(state_.paths.database());
  if (there.ok() && S_ISREG(there.value().mode)) {
    const bool is_torn = TRY(files_.journal_is_hot_now());
    return !files_.in_wal_mode() && (is_torn || files_.in_rollback_mode()) ? Mode::kRollback : Mode::kWal;
  }
  if (state_.current().size_pages != 0) {
    return state_.stop_with(Error(ErrorCode::kNotFound, state_.paths.database() + " is gone"));
  }
  become_replica();
  return Mode::kNoFile;
}

Status Demotion::lock_out_all() {
  const Status locked = locks_->try_lock(LockFile::kDatabase, kPendingByte, kAllLockBytes, LockKind::kExclusive);
  if (locked.ok()) return locked;
  // With PENDING and RESERVED no other reader begins. But RESERVED would tell readers that a hot journal is none.
  const bool is_hot = TRY(files_.journal_is_hot_now());
  TRY(locks_->try_lock(LockFile::kDatabase, kPendingByte, 2, is_hot ? LockKind::kNone : LockKind::kExclusive));
  return locked;
}

Status Demotion::leave_rollback_mode() {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (files_.in_wal_mode()) return {};
  TRY(end_journal());
  if (state_.current().size_pages != 0) {
    TRY(files_.write_mode(OpenFiles::Mode::kWal));
    files_.note_at_rest(true);
    return {};
  }
  // An application has made the file, and committed nothing. Another primary's database of this name is another file.
  files_.end_guard();
  if (parts_.replica.wal_users().is_in_turn()) {
    parts_.replica.keep_empty_file(std::move(locks_));
  } else {
    TRY(files_.remove_file());
    state_.env.observer.file_removed(state_.paths.name());
  }
  become_replica();
  return {};
}

// A journal that is final goes, too: on a replica it cannot be opened, and SQLite would take it for hot.
Status Demotion::end_journal() {
  const bool has_journal = TRY(state_.env.files.exists(state_.paths.journal()));
  if (has_journal) TRY(parts_.journal.before_playback());
  const bool is_hot = has_journal && TRY(files_.journal_is_hot_now());
  if (is_hot) TRY(HotJournal(parts_).play_back());
  if (!parts_.recorder.has_prepared()) {
    parts_.recorder.begin();
    if (parts_.foreign.written_unjournaled()) {
      TRY(parts_.recorder.forget_failed(parts_.journal.capture_whole_file()));
    } else if (is_hot || !parts_.journal.is_idle()) {
      TRY(parts_.recorder.forget_failed(parts_.journal.capture()));
    }
  }
  TRY(parts_.journal.end_transaction());
  TRY(state_.env.files.remove_if_there(state_.paths.journal()));
  parts_.journal.forget();
  if (has_journal) state_.env.observer.file_removed(state_.paths.name() + "-journal");
  return {};
}

Status Demotion::become_writer() {
  const std::string& name = state_.paths.name();
  // With SHARED the mode stays, and no connection that closes removes -wal and -shm.
  TRY(lock_between_transactions(
      [this] { return locks_->try_lock(LockFile::kDatabase, kSharedFirst, kSharedSize, LockKind::kShared); }));
  if (TRY(find_mode()) != Mode::kWal) return Error(ErrorCode::kBusy, "its journal mode has just changed");
  TRY(take_write_lock());
  TRY(locks_->try_lock(LockFile::kDatabase, kPendingByte, 2, LockKind::kNone));
  // By the index of processes that were killed, which is made anew next. An index without a header has nothing to tell.
  const Status drained = parts_.wal.drain(true);
  if (!drained.ok() && drained.error().code() != ErrorCode::kTimedOut) return drained;
  const bool writes_through_cache = locks_->has_own_cache();
  std::unique_ptr<WalWriter> writer =
      TRY(parts_.replica.open_writer(state_.status.info().page_size, std::move(locks_)));
  // The last writer may still be in its checkpoint, during which no cached page may be dropped.
  if (!writes_through_cache) TRY(state_.env.observer.file_written(name));
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  TRY(files_.tail.refresh());
  parts_.wal_index.succeed();
  TRY(parts_.wal.drain_locked(true));
  files_.writer = std::move(writer);
  become_replica();
  // The kernel has kept their sizes while only applications wrote them.
  TRY(state_.env.observer.file_resized(name + "-wal"));
  return state_.env.observer.file_resized(name + "-shm");
}

void Demotion::become_replica() {
  state_.life.on(Life::kDemote);
  state_.start_epoch = Epoch();
  state_.commit_through = TxId();
  parts_.recorder.forget_prepared();
  parts_.wal.release_withheld();
  parts_.applier.forget_cursor();
  files_.tail.forget();
  files_.file.reset();
  files_.pin.reset();
  if (files_.writer) {
    parts_.replica.use_writer();
  } else {
    state_.advance(state_.current());
  }
  // A plain file that the node's start has found as a primary's may have commits that the present primary lacks.
  if (state_.env.sharing.writes_unasked && !parts_.replica.shown()) return parts_.replica.take_shown(false);
  parts_.replica.go_on_showing();
}

}  // namespace litefs

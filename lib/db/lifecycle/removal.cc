// The deletion of a database without a mount, where no front end removes the files, or after an application has.
//
//   1. Nobody has the file open, nor can open it by the VFS (sqlite/deferred_close.h).
//   2. The drop record is in the log, and synced. A crash here: the files are there, and become a new database.
//   3. The removal is planned in the control file. A crash from here on: the next start removes what is left.
//   4. What lies beside the file goes, and the file last, to the deleted states if it can: from then on a file of its
//      name, or beside that, is the next database's.
//   5. The plan is done, which is synced, and the name is free.
//
// After an application has unlinked the file there is no step 4: what lay beside it goes first.
#include "db/lifecycle/removal.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "db/files/outgoing_file.h"
#include "db/lifecycle/missing_file.h"
#include "env/directory_tree.h"
#include "preload/protocol.h"
#include "sqlite/deferred_close.h"
#include "sqlite/locks.h"
#include "sqlite/wal_index.h"

namespace litefs {

Status Removal::drop(Keep keep) {
  CaptureLock lock(state_.mutex);
  return drop_locked(keep);
}

Status Removal::drop_locked(Keep keep) {
  TRY(state_.writable());
  if (state_.current().size_pages != 0) {
    LastState last(state_, LastState::kDeleted);
    // In a segment of its own, so that all before it can go as soon as no replica needs it (History::trim).
    state_.log().set_segment_bytes(0);
    TRY(recorder_.record_no_pages(0, WalAnchor()));
    TRY(plan_removal());
    last.keep_named(keep);
    env_.log.info("database deleted").kv("database", paths_.name()).kv("txid", state_.current().position.txid);
  }
  forget_files();
  journal_.forget();
  return {};
}

Status Removal::plan_removal() {
  CHECK_EQ(state_.current().size_pages, 0u);  // files go only after their deletion is recorded
  TRY(state_.log().sync());
  ControlState state = state_.control();
  state.planned_kind = PlannedKind::kRemove;
  state.planned = state.current;
  state_.store(state);
  return {};
}

void Removal::forget_files() {
  files_.tail.forget();
  files_.tail.set_anchor(WalAnchor());
  files_.tail.set_index_in_use(false);
  files_.file.reset();
  files_.pin.reset();
}

Status Removal::drop_stopped(Keep keep) {
  CaptureLock lock(state_.mutex);
  LastState last(state_, LastState::kDeleted);
  if (keep != Keep::kNothing) last.add_companions();
  TRY(drop_stopped_locked());
  last.keep_file(keep);
  return {};
}

Status Removal::drop_stopped_locked() {
  if (!state_.is_open() || !state_.captures()) {
    return Error(ErrorCode::kIo,
                 "'" + paths_.name() + "' cannot be deleted here: stop the node, and remove " + paths_.meta() +
                     " and " + paths_.database() +
                     ". Where a replica has it, it comes back at the next start, and can be deleted then");
  }
  // Nothing could take its place, as a mount goes on showing the directory with which it began.
  if (env_.sharing.keeps_directory && (files_.place.is_lost() || !TRY(env_.files.exists(paths_.root())))) {
    return Error(ErrorCode::kUnavailable, "'" + paths_.name() + "' is not deleted, as the mount has lost " +
                                              paths_.root() + ": start the node again first");
  }
  state_.shared_pages.save_all();
  // What stopped it may have left the log refusing to write.
  TRY(LogRepair(state_, files_, applier_).open_log(std::nullopt));
  // It may have been stopped while it rested, or before it held any file.
  TRY(state_.open_files());
  state_.life.on(Life::kDiscard);
  if (env_.holds_files) env_.holds_files(paths_.name(), true);
  TRY(env_.files.make_directories(paths_.root()));
  const Position position = state_.received();
  if (position.txid.value != 0) {
    TRY(recorder_.record_drop_after(position));
    TRY(plan_removal());
  }
  TRY(files_.remove_companions());
  forget_files();
  state_.epoch = state_.start_epoch;
  files_.place.note_found();
  state_.life.on(Life::kRecreate);
  env_.log.warning("stopped database deleted").kv("database", paths_.name()).kv("txid", state_.current().position.txid);
  return {};
}

void Removal::removed() {
  CaptureLock lock(state_.mutex);
  // An empty one may rest: then nothing is planned, and no file held.
  if (state_.current().size_pages == 0 && !state_.life.is_evicted()) end_removal();
}

Status Removal::remove_closed() {
  CaptureLock lock(state_.mutex);
  // Of a stopped database there may be none.
  Result<std::unique_ptr<File>> file = env_.files.open(paths_.database(), OpenMode::kReadWrite);
  if (!file.ok() && file.error().code() != ErrorCode::kNotFound) return file.error();
  if (file.ok() && !file.value()->try_lock(kInUseByte, 1, LockKind::kExclusive).ok()) {
    return Error(ErrorCode::kBusy, "'" + paths_.name() + "' has just been opened: close it, then delete it");
  }
  if (state_.life.is_evicted() && state_.status.not_stopped().ok()) TRY(state_.usable());  // the next lock forbids it
  // A plain file that is no database any more is not stopped, but tried again and again.
  const bool is_unstarted = env_.sharing.writes_unasked && !state_.life.is_started() && state_.captures();
  std::unique_ptr<File> shm = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadWrite));
  if (shm) shm = env_.observer.shared_index(std::move(shm), false);
  // A writer's commit would undo the poison, and it would go on in a WAL that nobody reads. Behind a write bar it has
  // the turn's byte exclusively, and otherwise WAL_WRITE.
  static_assert(kWriteTurnByte + 1 == kWalWriteLock);
  const bool is_written = (shm && !shm->try_lock(kWriteTurnByte, 2, LockKind::kShared).ok()) ||
                          (file.ok() && TRY(file.value()->is_locked(kPendingByte, 1)));
  if (is_written) {
    return Error(ErrorCode::kBusy, "a connection is writing '" + paths_.name() + "': close it, then delete it");
  }
  LastState last(state_, LastState::kDeleted);
  last.add_companions();
  TRY(state_.status.not_stopped().ok() && !is_unstarted ? drop_locked(Keep::kNothing) : drop_stopped_locked());
  // Connections that have opened it past the VFS, or that the node cannot see. The index may have lost its name.
  OutgoingFile outgoing(state_, files_);
  if (shm) TRY(poison_wal_index(*shm, *env_.runtime));
  TRY(outgoing.lock_and_remove_companions());
  last.keep_file(Keep::kMove);
  if (!last.is_moved()) TRY(env_.files.remove_if_there(paths_.database()));
  if (file.ok()) file.value().reset();
  TRY(outgoing.finish([&last] { last.leave_inode(); }));
  TRY(files_.sync_removal());
  free_name();
  return {};
}

Status Removal::check_deleted() {
  CaptureLock lock(state_.mutex);
  return check_deleted_locked();
}

Status Removal::check_deleted_locked() {
  TRY(state_.usable());
  if (state_.current().size_pages != 0 || state_.received() != state_.current().position ||
      state_.control().planned_kind != PlannedKind::kNone || state_.status.state() != DatabaseState::kReady) {
    return Error(ErrorCode::kExists, "'" + paths_.name() + "' is not deleted");
  }
  for (const std::string& path : {paths_.database(), paths_.wal(), paths_.journal()}) {
    const Result<FileInfo> file = env_.files.info(path);
    if (file.ok() && S_ISREG(file.value().mode) && (file.value().size_bytes != 0 || path == paths_.database()))
      return Error(ErrorCode::kExists, path + " is still there");
  }
  return {};
}

Status Removal::erase_history() {
  CaptureLock lock(state_.mutex);
  TRY(check_deleted_locked());
  TRY(erase_log());
  for (const std::string& path : TRY(paths_in(env_.files, paths_.meta()))) {
    for (const char* name : {"/load", "/partial", "/incoming", "/former", "/moving"}) {
      if (path.starts_with(paths_.meta() + name)) TRY(env_.files.remove_if_there(path));
    }
  }
  return env_.files.sync_directory(paths_.meta());
}

// The oldest segment goes first, so a crash leaves a log that ends with the deletion, or none. The positions stay: a
// replica that is behind must not take its state for a lost one.
Status Removal::erase_log() {
  ChangeLog& log = state_.log();
  PastPositions past(env_.files, paths_.past());
  TRY(state_.sync_log());
  TRY(state_.sync_control());
  TRY(log.trim({.bytes_hard_max = 1, .retiring = std::bind_front(&PastPositions::add, &past)}));
  // A replica's segment also has the records that came together with the deletion.
  if (log.last() && log.last()->txid_first != log.end().segment_txid) {
    std::vector<Position> positions;
    const std::unique_ptr<LogCursor> cursor = TRY(log.read_after(TRY(log.oldest_before()).value_or(Position())));
    while (TRY(cursor->next())) positions.push_back(cursor->info().position);
    TRY(past.add(positions));
    applier_.forget_cursor();
    TRY(state_.stop_if_log_broke(log.clear()));
    ControlState state = state_.control();
    state.log_end = log.end();
    state_.store(state);
  }
  state_.publish_status();
  return {};
}

void Removal::free_name() {
  end_removal();
  env_.observer.file_removed(paths_.name());
}

void Removal::end_removal() {
  ControlState state = state_.control();
  if (std::exchange(state.planned_kind, PlannedKind::kNone) != PlannedKind::kNone) {
    // The name first: else a power cut may bring the file back, and control would know of nothing to be removed.
    Status synced = files_.sync_removal();
    state_.store(state);
    // Else it may bring the plan back, and the next start would remove the next database of the name.
    if (synced.ok()) synced = state_.sync_control();
    if (!synced.ok()) env_.log.warning("a removal was not synced").kv("database", paths_.name()).error(synced.error());
  }
  // Or the disk would not get the room back.
  files_.end_guard();
  files_.file.reset();
}

// All that touches the directory comes before the record: from now on a file of the name is another database's, which a
// start after a crash would remove for as long as the removal is planned.
Result<bool> Removal::take_unlinked(std::optional<int64_t> seen_ns) {
  if (!state_.life.is_open() || !has_content() || files_.pin) return false;
  if (files_.place.is_lost()) return stop_missing();
  const bool waits_for_close = seen_ns.has_value();
  // Nobody asks before making the next plain file. The node itself has emptied -wal and -shm after the removal: if no
  // file has the name afterwards, they are nobody's.
  if (env_.sharing.writes_unasked) {
    for (const std::string& companion : {paths_.wal(), paths_.shm()}) {
      const Result<FileInfo> info = env_.files.info(companion);
      seen_ns = std::max(seen_ns.value_or(0), info.ok() ? info.value().ctime_ns : 0);
    }
  }
  if (TRY(env_.files.exists(paths_.database()))) return false;
  if (waits_for_close && TRY(is_unlinked_and_open())) return false;
  env_.log.info("an application has removed the database's file").kv("database", paths_.name());
  if (files_.on_name_lost) keep_unlinked();
  TRY(files_.remove_companions(seen_ns));
  TRY(files_.sync_removal());
  TRY(drop_locked(Keep::kNothing));
  free_name();
  return true;
}

bool Removal::has_content() {
  return state_.life.is_primary() && state_.status.not_stopped().ok() && state_.current().size_pages != 0;
}

Result<bool> Removal::stop_missing() {
  if (files_.on_name_lost) keep_unlinked();
  TRY(state_.open_files());
  static_cast<void>(MissingFile(state_, files_).stop());
  return true;
}

void Removal::keep_unlinked() {
  if (!files_.file || !state_.life.is(Life::kPrimary) || state_.current().size_pages == 0) return;
  if (const Result<bool> is_moved = files_.file->has_name(); !is_moved.ok() || is_moved.value())
    return state_.shared_pages.save_all_from(files_.tail.has_wal() ? &*files_.tail.wal() : nullptr, &*files_.file);
  const bool is_replaced = env_.files.info(paths_.database()).ok();
  LastState last(state_, is_replaced ? LastState::kReplaced : LastState::kDeleted);
  if (files_.tail.has_wal()) last.add_wal(*files_.tail.wal(), state_.current().anchor, !is_replaced);
  last.keep_copy(*files_.file);
}

// An unlinked file lives on as long as somebody has it open.
Result<bool> Removal::is_unlinked_and_open() {
  if (files_.file) {
    Status closed = files_.file->check_no_writers();
    if (!closed.ok() && closed.error().code() == ErrorCode::kBusy) return true;
  }
  std::unique_ptr<File> shm = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadOnly));
  return shm ? shm->is_locked(kDmsByte, 1) : Result<bool>(false);
}

}  // namespace litefs

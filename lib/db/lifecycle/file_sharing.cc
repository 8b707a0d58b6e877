#include "db/lifecycle/file_sharing.h"

#include "base/check.h"
#include "db/capture/lineage.h"
#include "db/lifecycle/recovery.h"

namespace litefs {

FileSharing::FileSharing(DatabaseParts& parts) : parts_(parts), state_(parts.state), files_(parts.files) {}

Result<bool> FileSharing::take_removal(std::optional<int64_t> seen_ns) { return parts_.removal.take_unlinked(seen_ns); }

std::optional<Position> FileSharing::take_noted_removal() {
  CaptureLock lock(state_.mutex);
  return files_.noted_removal.take(env_.files.info(paths_.database()));
}

Status FileSharing::start(Epoch epoch) {
  const bool as_replica = epoch.value == 0;
  TRY(fence_.close(as_replica));
  CaptureLock lock(state_.mutex);
  if (state_.life.is_started()) return as_replica ? Status() : state_.usable();
  if (as_replica && state_.captures()) return state_.no_replica_error();
  CHECK(fence_.is_closed());
  if (!as_replica) state_.start_epoch = state_.epoch = epoch;
  if (begin_evicted(as_replica)) return {};
  TRY(state_.open_files());
  if (as_replica) return Recovery(parts_).start_replica();
  TRY(Recovery(parts_).start_primary(epoch));
  parts_.foreign.begin();
  return {};
}

// No fence is needed, as the database has refused all work since it was stopped.
Status FileSharing::restart_missing() {
  TRY(forget_missing());
  TRY(Recovery(parts_).start_replica());
  for (const char* suffix : {"", "-wal", "-journal"}) env_.observer.file_removed(paths_.name() + suffix);
  return {};
}

Status FileSharing::forget_missing() {
  TRY(state_.open_files());
  parts_.journal.forget();
  parts_.recorder.forget_prepared();
  state_.life.on(Life::kRetry);
  return {};
}

Status FileSharing::stop() {
  Status captured;
  if (!state_.life.is_replica()) {
    Result<bool> drained = parts_.wal.drain_locked(true);
    if (drained.ok() && files_.tail.has_wal() && parts_.foreign.was_written_past_wal())
      drained = parts_.foreign.compare_past_wal();
    if (!drained.ok()) captured = drained.error().with_context("the last commits are not captured");
  } else if (files_.writer) {
    Result<CheckpointOutcome> done = parts_.applier.checkpoint();
    if (!done.ok()) env_.log.debug("no checkpoint at stop").kv("database", paths_.name()).error(done.error());
    parts_.replica.end_writer();
  }
  TRY(state_.log().sync());
  const bool unjournaled = parts_.foreign.written_unjournaled();
  files_.note_at_rest(files_.sync());
  note_lineage(state_, files_);
  if (unjournaled) {
    ControlState state = state_.control();
    state.clean_mtime_ns = 0;  // so that the next start compares
    captured = Error(ErrorCode::kBusy, "it was written past journal and WAL: the next start captures that");
    state_.store(state);
  }
  TRY(record_stop());
  files_.end_guard();
  return captured;
}

Status FileSharing::record_stop() {
  ControlState state = state_.control();
  state.log_end = state_.log().end();
  state_.store(state);
  TRY(state_.sync_all());
  state_.life.on(Life::kClose);
  return {};
}

bool FileSharing::is_settled() {
  if (MissingFile(state_, files_).is_awaited()) return false;  // a promotion must stop it
  if (parts_.replica.wal_users().is_in_turn()) return false;
  const ControlState& state = state_.control();
  const std::optional<LogEntryInfo> last = state_.log().last();
  return state.planned_kind == PlannedKind::kNone && !state.sums_in_doubt && !state.file_suspect &&
         state.journal_stamp == 0 && (!last || last->position == state.current.position);
}

bool FileSharing::is_as_left(bool replica, bool may_have_wal) {
  const ControlState& state = state_.control();
  const bool known = state_.control_existed() && state.boot == state_.boot_hash && !state_.control_rebuilt;
  if (!known || (state.applied_last != 0) != replica) return false;
  // Control would have to say so anew.
  if (state.applied_last == kAppliedAndShown && state.current.size_pages == 0) return false;
  std::vector<std::string> others = {paths_.journal(), paths_.copying(), paths_.load(), paths_.former()};
  if (!may_have_wal) others.insert(others.end(), {paths_.wal(), paths_.shm()});
  for (const std::string& path : others) {
    const Result<bool> there = env_.files.exists(path);
    if (!there.ok() || there.value()) return false;
  }
  if (state.current.size_pages != 0) return files_.at_rest_as_noted();
  const Result<bool> there = env_.files.exists(paths_.database());
  return there.ok() && !there.value();
}

// An opener says first that the file is open, and asks then whether the database is awake: either it is seen here, or
// it waits for the mutex, and reopens the database.
bool FileSharing::evict_if(const std::function<bool()>& is_idle) {
  return state_.life.hold_opens([&]() NO_THREAD_SAFETY_ANALYSIS {
    // A look at a journal whose writes are not seen may have come between its transaction's capture and its end. Then
    // control still has its stamp.
    if (state_.life.is_primary() && state_.control().journal_stamp != 0 && parts_.journal.is_idle()) {
      const Status followed = parts_.journal.follow();
      if (!followed.ok()) env_.log.debug("no rest yet").kv("database", paths_.name()).error(followed.error());
    }
    // An evicted database counts as synced, so no durable wait has to reopen it.
    if (!is_settled() || !state_.sync_log().ok() || !is_idle()) return false;
    note_lineage(state_, files_);
    become_evicted();
    return true;
  });
}

void FileSharing::take_role_evicted(bool replica) {
  state_.life.on(replica ? Life::kDemote : Life::kRecover);
  if (replica) {
    parts_.replica.take_shown(state_.control().applied_last == kAppliedAndShown);
  } else {
    parts_.replica.set_shown(true);
    parts_.wal.set_wal_open(false);
  }
  state_.publish_status();
  become_evicted();
}

void FileSharing::become_evicted() {
  CHECK(state_.control().planned_kind == PlannedKind::kNone);
  close_files();
  // A replica's is ready as soon as it can be attached.
  const DatabaseState was = state_.status.state();
  if (was == DatabaseState::kOpening || was == DatabaseState::kFenced) state_.life.on(Life::kServe);
}

void FileSharing::close_files() {
  files_.close();
  parts_.journal.unseen_journal().release();
  parts_.recorder.release();
  parts_.wal.release();
  parts_.foreign.forget_trace();
  parts_.applier.release();
  state_.close_files();
  state_.life.on(Life::kEvict);
  if (env_.holds_files) env_.holds_files(paths_.name(), false);
}

Status FileSharing::open_own_files() {
  // Before files are opened, so that no other database is taken for the one to make room for this one.
  if (env_.holds_files) env_.holds_files(paths_.name(), true);
  if (const Status opened = state_.open_files(); !opened.ok()) {
    const Error why = stay_evicted(opened.error());
    const bool are_lost = why.code() == ErrorCode::kNotFound || why.code() == ErrorCode::kCorrupt;
    return are_lost ? state_.stop_with(why) : why;
  }
  state_.check_sums();
  // A program that uses the real file and a mount's applications would not see each other's locks.
  if (const Status guarded = files_.try_guard(); !guarded.ok()) return stay_evicted(guarded.error());
  state_.life.on(Life::kReopen);
  return {};
}

Error FileSharing::stay_evicted(const Error& why) {
  if (state_.status.info().is_missing) return why;
  parts_.replica.end_writer();
  close_files();
  return why.with_context("'" + paths_.name() + "' cannot be opened again now");
}

}  // namespace litefs

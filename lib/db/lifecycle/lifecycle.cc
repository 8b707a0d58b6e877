#include "db/lifecycle/lifecycle.h"

#include "db/capture/lineage.h"
#include "db/lifecycle/demotion.h"
#include "db/lifecycle/recovery.h"
#include "db/lifecycle/takeover.h"
#include "env/process.h"

namespace litefs {

Lifecycle::Lifecycle(const StartParts& parts, WalIndexUse& wal_index, ForeignWrites& foreign,
                     SnapshotReceiver& snapshot, IncomingRecords& records)
    : parts_(parts),
      wal_index_(wal_index),
      foreign_(foreign),
      snapshot_(snapshot),
      rest_(parts.state, parts.files, parts.super, parts.recorder, parts.journal, parts.wal, foreign, parts.replica,
            parts.applier, records, parts.parking),
      plain_(parts, wal_index, foreign, snapshot, fence_) {
  CaptureLock lock(state_.mutex);
  state_.wake = [this]() NO_THREAD_SAFETY_ANALYSIS { return wake_locked(); };
}

Status Lifecycle::start_primary(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  if (state_.started || state_.resting) return state_.usable();
  CHECK(fence_.is_closed());
  state_.start_epoch = state_.epoch = epoch;
  if (rest_.begin_at_start(false)) return {};
  TRY(state_.open_files());
  TRY(Recovery(parts_).start_primary(epoch));
  foreign_.begin();
  return {};
}

Status Lifecycle::start_replica() {
  CaptureLock lock(state_.mutex);
  if (state_.started || state_.resting) return {};
  if (state_.captures()) return no_replica_error();
  CHECK(fence_.is_closed());
  if (rest_.begin_at_start(true)) return {};
  TRY(state_.open_files());
  return Recovery(parts_).start_replica();
}

void Lifecycle::start_at_rest(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  if (state_.started || state_.resting) return;
  if (epoch.value != 0) state_.start_epoch = state_.epoch = epoch;
  rest_.begin_at_start(epoch.value == 0);
}

Status Lifecycle::ensure_replica() {
  if (env_.make_room) env_.make_room();
  {
    CaptureLock lock(state_.mutex);
    if ((state_.started || state_.resting) && !state_.is_replica) return no_replica_error();
    if (state_.started || state_.resting) return {};
    if (state_.status.info().is_missing && !state_.captures()) return restart_missing();
    if (env_.plain) return plain_.start_replica();
  }
  if (env_.has_clients && env_.has_clients() && TRY(fence_.is_open_elsewhere())) {
    TRY(take_over_as_replica());
    return state_.captures() ? no_replica_error() : Status();
  }
  TRY(fence(true));
  return start_replica();
}

// Another node is about to send the database. No fence is needed, as it has refused all work since it was stopped.
Status Lifecycle::restart_missing() {
  // A mount goes on showing the directory with which it began.
  if (env_.locked_elsewhere && files_.place.is_lost()) return state_.status.not_stopped();
  TRY(state_.open_files());
  parts_.journal.forget();
  parts_.recorder.forget_prepared();
  state_.status.reopen(DatabaseState::kOpening);
  if (env_.plain) return plain_.start_replica();
  TRY(Recovery(parts_).start_replica());
  for (const char* suffix : {"", "-wal", "-journal"}) env_.observer.file_removed(paths_.name() + suffix);
  return {};
}

Status Lifecycle::take_over_as_primary(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  if (state_.started && !state_.is_replica) return {};
  if (state_.control().applied_last == 0) return Takeover(parts_).start_primary(epoch);
  // Its owner was a replica, or has died while it became the primary.
  if (!state_.started) TRY(Takeover(parts_).start_replica());
  Status begun = promotion().begin_capture(epoch);
  if (!begun.ok()) state_.status.set_state(DatabaseState::kFenced, begun.error().message());
  return begun;
}

Status Lifecycle::take_over_as_replica() {
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  if (state_.started) return {};
  if (state_.control().applied_last != 0 || state_.current().size_pages == 0) {
    return Takeover(parts_).start_replica();
  }
  Status taken = Takeover(parts_).start_primary(std::max(state_.last_epoch(), Epoch{1}));
  if (!taken.ok()) state_.start_epoch = Epoch();
  return taken;
}

Status Lifecycle::attach() {
  CaptureLock lock(state_.mutex);
  if (state_.resting) return {};  // whoever opens it wakes it first
  TRY(state_.usable());
  if (!state_.is_replica) return no_replica_error();
  if (!snapshot_.is_loading()) TRY(parts_.applier.restore_removed_file());
  TRY(parts_.applier.attach());
  if (!snapshot_.is_loading()) state_.status.set_state(DatabaseState::kReady, "");
  return {};
}

void Lifecycle::wait_free(const Error& why) {
  CaptureLock lock(state_.mutex);
  if (!state_.is_open() || state_.started || state_.resting) return;
  files_.close();
  state_.close_files();
  if (state_.status.state() == DatabaseState::kOpening) state_.status.set_state(DatabaseState::kFenced, why.message());
}

Status Lifecycle::become_primary(Epoch epoch) {
  if (env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
  if (env_.plain && state_.resting && state_.is_replica) TRY(state_.usable());  // its locks change
  if (!state_.started && !state_.resting) {
    state_.start_epoch = epoch;  // so that no start as a replica comes before that as a primary
    return state_.status.not_stopped();
  }
  if (state_.is_replica && !state_.resting) {
    TRY(state_.usable());
    return promotion().begin_capture(epoch);
  }
  state_.is_replica = false;
  state_.start_epoch = state_.epoch = epoch;
  parts_.replica.set_shown(true);
  env_.observer.changed(paths_.name());  // opens may wait for this
  return state_.status.not_stopped();
}

Status Lifecycle::leave_epoch_zero() {
  if (!exists() || state_.status.info().position.epoch.value != 0) return {};
  CaptureLock lock(state_.mutex);
  if (!state_.started && !state_.resting) return {};
  TRY(state_.writable());
  TRY(parts_.wal.drain_locked(true));
  if (!exists() || state_.current().position.epoch.value != 0) return {};
  const bool was_at_rest = files_.at_rest_as_noted();
  parts_.recorder.begin();
  ChangedPages none;
  none.page_size = state_.control().page_size;
  none.size_after = parts_.recorder.size_pages();
  none.is_forced = true;
  NoPages source;
  const WalAnchor anchor = state_.current().anchor;
  TRY(parts_.recorder.forget_failed(parts_.recorder.record(none, source, anchor)));
  TRY(parts_.recorder.forget_failed(parts_.recorder.flush()));
  if (was_at_rest) files_.note_at_rest(false);
  return {};
}

Status Lifecycle::become_replica() {
  if (env_.plain && env_.make_room) env_.make_room();
  {
    CaptureLock lock(state_.mutex);
    if (!state_.captures()) return {};
    if (env_.plain && (state_.started || state_.resting) && state_.status.not_stopped().ok()) {
      TRY(plain_.prepare_demotion());
      if (!state_.captures()) return {};
    }
    if (!state_.started || state_.status.state() == DatabaseState::kStopped) {
      state_.is_replica = state_.resting || state_.started;
      state_.start_epoch = Epoch();
      parts_.replica.set_shown(state_.resting && exists());
      return {};
    }
  }
  return Demotion(parts_, wal_index_, foreign_).end_capture();
}

Status Lifecycle::stop() {
  CaptureLock lock(state_.mutex);
  if (!state_.started) return {};
  snapshot_.abort_locked();
  if (env_.plain) return plain_.stop();
  Status captured;
  if (!state_.is_replica) {
    Result<bool> drained = parts_.wal.drain_locked(true);
    if (drained.ok() && files_.tail.has_wal() && foreign_.was_written_past_wal()) drained = foreign_.compare_past_wal();
    if (!drained.ok()) captured = drained.error().with_context("the last commits are not captured");
  } else if (files_.writer) {
    Result<CheckpointOutcome> done = parts_.applier.checkpoint();
    if (!done.ok()) env_.log.debug("no checkpoint at stop").kv("database", paths_.name()).error(done.error());
    parts_.replica.end_writer();
  }
  TRY(state_.log().sync());
  const bool unjournaled = foreign_.written_unjournaled();
  files_.note_at_rest(files_.sync());
  note_lineage(state_, files_);
  ControlState state = state_.control();
  if (unjournaled) {
    state.clean_mtime_ns = 0;  // so that the next start compares
    captured = Error(ErrorCode::kBusy, "it was written past journal and WAL: the next start captures that");
  }
  state.log_end = state_.log().end();
  state_.store(state);
  TRY(state_.sync_all());
  state_.started = false;
  files_.end_guard();
  return captured;
}

bool Lifecycle::rest() {
  if (state_.resting) return true;
  if (!state_.mutex.try_lock()) return false;
  const bool rests = rest_.begin();
  state_.mutex.unlock();
  return rests;
}

Status Lifecycle::wake() {
  state_.used = true;
  if (state_.awake) return {};
  if (env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
  // Applications get none of the last ones. The node needs them, to delete a database for example.
  if (state_.resting) TRY(check_descriptors());
  return state_.usable();
}

Status Lifecycle::wake_locked() {
  Status opened = end_rest();
  state_.awake = !state_.resting;
  return opened;
}

Status Lifecycle::end_rest() {
  Status opened = rest_.end();
  if (opened.ok() || opened.error().code() != ErrorCode::kDiverged) return opened;
  if (env_.plain) return plain_.restart({.epoch = state_.start_epoch, .is_patient = true}, parts_.parking.change());
  // As after a change while the node was stopped.
  state_.started = false;
  if (!state_.is_replica) {
    Status recovered = rest_.has_other_role() ? files_.permissions.close_index_to_readers() : Status();
    if (recovered.ok()) recovered = Recovery(parts_).start_primary(state_.start_epoch);
    foreign_.begin();
    // Else applications would read the pages of before.
    if (recovered.ok()) recovered = env_.observer.file_resized(paths_.name());
    return recovered.ok() ? recovered : Status(rest_.go_on(recovered.error()));
  }
  const bool is_demoted = rest_.has_other_role() && parts_.replica.shown();
  const Position before = state_.current().position;
  if (Status recovered = Recovery(parts_).start_replica(); !recovered.ok()) {
    state_.is_replica = true;
    return recovered;
  }
  parts_.replica.set_shown(parts_.replica.was_shown());
  if (is_demoted && state_.current().position == before) parts_.replica.go_on_showing();
  for (const char* suffix : {"", "-wal", "-shm"}) TRY(env_.observer.file_resized(paths_.name() + suffix));
  env_.observer.file_removed(paths_.name() + "-journal");
  TRY(parts_.applier.attach());
  if (!exists() || parts_.replica.shown()) return {};
  return Error(ErrorCode::kBusy,
               "'" + paths_.name() + "' was changed past the mount: it is compared with the primary's");
}

Promotion Lifecycle::promotion() {
  return Promotion({state_, files_, wal_index_, parts_.wal, foreign_, parts_.replica, parts_.applier, snapshot_});
}

Status Lifecycle::mark_diverged(const std::string& why) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (!state_.is_replica) return no_replica_error();
  snapshot_.abort_locked();
  return parts_.divergence.mark_diverged(why, Divergence::Cause::kUnknown);
}

Error Lifecycle::no_replica_error() const {
  return Error(ErrorCode::kBusy,
               "'" + paths_.name() + "' is a primary's database here, until its transactions have ended");
}

}  // namespace litefs

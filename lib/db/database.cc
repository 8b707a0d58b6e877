#include "db/database.h"

#include "db/lifecycle/demotion.h"
#include "db/lifecycle/recovery.h"
#include "db/lifecycle/takeover.h"
#include "env/process.h"

namespace litefs {

Result<std::shared_ptr<Database>> Database::open(const DatabaseEnvironment& environment, const std::string& name,
                                                 How how) {
  TRY(check_database_name(name));
  auto database = std::shared_ptr<Database>(new Database(environment, name));
  database->state_.self = std::shared_ptr<CommittedState>(database, &database->state_);
  CaptureLock lock(database->state_.mutex);
  database->state_.wake = [d = database.get()]() NO_THREAD_SAFETY_ANALYSIS { return d->wake_locked(); };
  Status opened = LogRepair(database->state_, database->files_, database->applier_).open_own_files();
  if (opened.ok() && how != How::kClosed) opened = database->state_.open_files();
  if (how == How::kClosed && database->state_.is_open()) database->state_.close_files();
  if (!opened.ok() && how == How::kNew) {
    database->state_.remove_files();
    return opened.error();
  }
  if (!opened.ok()) static_cast<void>(database->state_.stop_with(opened.error()));  // shown, and refuses work
  database->files_.permissions.refresh();
  return database;
}

Status Database::stop() {
  CaptureLock lock(state_.mutex);
  if (!state_.started) return {};
  snapshot_.abort_locked();
  Status captured;
  if (!state_.is_replica) {
    Result<bool> drained = wal_.drain_locked(true);
    if (drained.ok() && files_.tail.has_wal() && foreign_.was_written_past_wal()) drained = foreign_.compare_past_wal();
    if (!drained.ok()) captured = drained.error().with_context("the last commits are not captured");
  } else if (files_.writer) {
    Result<CheckpointOutcome> done = applier_.checkpoint();
    if (!done.ok()) env_.log.debug("no checkpoint at stop").kv("database", paths_.name()).error(done.error());
    replica_.end_writer();
  }
  TRY(state_.log().sync());
  const bool unjournaled = foreign_.written_unjournaled();
  files_.note_at_rest(files_.sync());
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

void Database::wait_free(const Error& why) {
  CaptureLock lock(state_.mutex);
  if (!state_.is_open() || state_.started || state_.resting) return;
  files_.close();
  state_.close_files();
  if (state_.status.state() == DatabaseState::kOpening) state_.status.set_state(DatabaseState::kFenced, why.message());
}

void Database::checkpoint_if_quiet() {
  if (!applier_.is_quiet()) return;
  CaptureLock lock(state_.mutex);
  if (state_.started && state_.is_replica && files_.writer && records_.is_idle()) applier_.try_checkpoint();
}

bool Database::rest() {
  if (state_.resting) return true;
  if (!state_.mutex.try_lock()) return false;
  const bool rests = rest_.begin();
  state_.mutex.unlock();
  return rests;
}

Status Database::wake() {
  state_.used = true;
  if (state_.awake) return {};
  if (env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
  // Applications get none of the last ones. The node needs them, to delete a database for example.
  if (state_.resting) TRY(check_descriptors());
  return state_.usable();
}

Status Database::update_position() {
  if (!captures() || is_resting()) return {};
  const bool was_used = take_used();
  const Status drained = wal_.drain(false);
  state_.used = was_used;
  return drained;
}

Status Database::wake_locked() {
  const Status opened = end_rest();
  state_.awake = !state_.resting;
  return opened;
}

Status Database::end_rest() {
  const Status opened = rest_.end();
  if (opened.ok() || opened.error().code() != ErrorCode::kDiverged) return opened;
  // As after a change while the node was stopped.
  state_.started = false;
  if (!state_.is_replica) {
    Status recovered = rest_.has_other_role() ? files_.permissions.close_index_to_readers() : Status();
    if (recovered.ok()) recovered = Recovery(start_parts()).start_primary(state_.start_epoch);
    foreign_.begin();
    // Else applications would read the pages of before.
    if (recovered.ok()) recovered = env_.observer.file_resized(paths_.name());
    return recovered.ok() ? recovered : Status(rest_.go_on(recovered.error()));
  }
  const bool is_demoted = rest_.has_other_role() && replica_.shown();
  const Position before = state_.current().position;
  if (const Status recovered = Recovery(start_parts()).start_replica(); !recovered.ok()) {
    state_.is_replica = true;
    return recovered;
  }
  replica_.set_shown(replica_.was_shown());
  if (is_demoted && state_.current().position == before) replica_.go_on_showing();
  for (const char* suffix : {"", "-wal", "-shm"}) TRY(env_.observer.file_resized(paths_.name() + suffix));
  env_.observer.file_removed(paths_.name() + "-journal");
  TRY(applier_.attach());
  if (!exists() || replica_.shown()) return {};
  return Error(ErrorCode::kBusy,
               "'" + paths_.name() + "' was changed past the mount: it is compared with the primary's");
}

StartParts Database::start_parts() {
  return {state_, files_, super_, recorder_, journal_, wal_, replica_, applier_, divergence_, adoption_};
}

Status Database::start_primary(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  if (state_.started || state_.resting) return state_.usable();
  CHECK(fence_.is_closed());
  state_.start_epoch = state_.epoch = epoch;
  if (rest_.begin_at_start(false)) return {};
  TRY(state_.open_files());
  TRY(Recovery(start_parts()).start_primary(epoch));
  foreign_.begin();
  return {};
}

Status Database::start_replica() {
  CaptureLock lock(state_.mutex);
  if (state_.started || state_.resting) return {};
  if (state_.captures()) return no_replica_error();
  CHECK(fence_.is_closed());
  if (rest_.begin_at_start(true)) return {};
  TRY(state_.open_files());
  return Recovery(start_parts()).start_replica();
}

void Database::start_at_rest(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  if (state_.started || state_.resting) return;
  if (epoch.value != 0) state_.start_epoch = state_.epoch = epoch;
  rest_.begin_at_start(epoch.value == 0);
}

Error Database::no_replica_error() const {
  return Error(ErrorCode::kBusy,
               "'" + paths_.name() + "' is a primary's database here, until its transactions have ended");
}

Status Database::ensure_replica() {
  if (env_.make_room) env_.make_room();
  {
    CaptureLock lock(state_.mutex);
    if ((state_.started || state_.resting) && !state_.is_replica) return no_replica_error();
    if (state_.started || state_.resting) return {};
  }
  if (env_.has_clients && env_.has_clients() && TRY(fence_.is_open_elsewhere())) {
    TRY(take_over_as_replica());
    return captures() ? no_replica_error() : Status();
  }
  TRY(fence(true));
  return start_replica();
}

Status Database::take_over_as_primary(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  if (state_.started && !state_.is_replica) return {};
  if (state_.control().applied_last == 0) return Takeover(start_parts()).start_primary(epoch);
  // Its owner was a replica, or has died while it became the primary.
  if (!state_.started) TRY(Takeover(start_parts()).start_replica());
  const Status begun = promotion().begin_capture(epoch);
  if (!begun.ok()) state_.status.set_state(DatabaseState::kFenced, begun.error().message());
  return begun;
}

Status Database::take_over_as_replica() {
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  if (state_.started) return {};
  if (state_.control().applied_last != 0 || state_.current().size_pages == 0) {
    return Takeover(start_parts()).start_replica();
  }
  const Status taken = Takeover(start_parts()).start_primary(std::max(state_.last_epoch(), Epoch{1}));
  if (!taken.ok()) state_.start_epoch = Epoch();
  return taken;
}

Status Database::become_primary(Epoch epoch) {
  if (env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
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
  replica_.set_shown(true);
  env_.observer.changed(name());  // opens may wait for this
  return state_.status.not_stopped();
}

Status Database::become_replica() {
  {
    CaptureLock lock(state_.mutex);
    if (!state_.captures()) return {};
    if (!state_.started || state_.status.state() == DatabaseState::kStopped) {
      state_.is_replica = state_.resting || state_.started;
      state_.start_epoch = Epoch();
      replica_.set_shown(state_.resting && exists());
      return {};
    }
  }
  return Demotion(start_parts(), wal_index_, foreign_).end_capture();
}

void Database::lend_write_lock() {
  if (!replica_.lends_write_lock()) return;
  CaptureLock lock(state_.mutex);
  if (files_.writer) files_.writer->lend();
}

Promotion Database::promotion() {
  return Promotion({state_, files_, wal_index_, wal_, foreign_, replica_, applier_, snapshot_});
}

Status Database::attach() {
  CaptureLock lock(state_.mutex);
  if (state_.resting) return {};  // whoever opens it wakes it first
  TRY(state_.usable());
  if (!state_.is_replica) return no_replica_error();
  if (!snapshot_.is_loading()) TRY(applier_.restore_removed_file());
  TRY(applier_.attach());
  if (!snapshot_.is_loading()) state_.status.set_state(DatabaseState::kReady, "");
  return {};
}

void Database::take_permissions(const Permissions& permissions) {
  CaptureLock lock(state_.mutex);
  files_.permissions.take(permissions);
}

Status Database::mark_diverged(const std::string& why) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (!state_.is_replica) return no_replica_error();
  snapshot_.abort_locked();
  return divergence_.mark_diverged(why);
}

}  // namespace litefs

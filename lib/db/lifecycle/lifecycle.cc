#include "db/lifecycle/lifecycle.h"

#include "db/lifecycle/demotion.h"
#include "db/lifecycle/file_sharing.h"
#include "db/lifecycle/promotion.h"
#include "env/process.h"

namespace litefs {

Lifecycle::Lifecycle(DatabaseParts& parts, FileSharing& sharing)
    : parts_(parts), sharing_(sharing), state_(parts.state), env_(state_.env) {
  CaptureLock lock(state_.mutex);
  state_.wake = [this]() NO_THREAD_SAFETY_ANALYSIS {
    return state_.life.hold_opens([this]() NO_THREAD_SAFETY_ANALYSIS { return sharing_.reopen(); });
  };
}

Status Lifecycle::ensure_replica() {
  if (env_.make_room) env_.make_room();
  {
    CaptureLock lock(state_.mutex);
    if (state_.life.is_primary()) return state_.no_replica_error();
    if (state_.life.is_started()) return {};
    if (state_.status.info().is_missing && !state_.captures()) return sharing_.restart_missing();
  }
  TRY(sharing_.start_announced());
  return state_.captures() ? state_.no_replica_error() : Status();
}

Status Lifecycle::attach() {
  CaptureLock lock(state_.mutex);
  if (state_.life.is_evicted()) return {};  // whoever opens it wakes it first
  TRY(state_.usable());
  if (!state_.life.is_replica()) return state_.no_replica_error();
  if (!parts_.snapshot.is_loading()) TRY(parts_.applier.restore_removed_file());
  TRY(parts_.applier.attach());
  if (!parts_.snapshot.is_loading()) state_.life.on(Life::kServe);
  return {};
}

void Lifecycle::wait_free(const Error& why) {
  CaptureLock lock(state_.mutex);
  if (!state_.is_open() || state_.life.is_started()) return;
  parts_.files.close();
  state_.close_files();
  if (state_.status.state() == DatabaseState::kOpening) state_.life.on(Life::kBlock, why.message());
}

Status Lifecycle::become_primary(Epoch epoch, bool is_late) {
  if (env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
  const bool is_parked = env_.sharing.keeps_locks && state_.life.is(Life::kEvictedReplica);
  const bool stays_parked = is_parked && sharing_.change_role_evicted(is_late);
  if (is_parked && !stays_parked) TRY(state_.usable());
  if (!state_.life.is_started()) {
    state_.start_epoch = epoch;  // so that no start as a replica comes before that as a primary
    return state_.status.not_stopped();
  }
  if (state_.life.is(Life::kReplica)) {
    TRY(state_.usable());
    return Promotion(parts_).begin_capture(epoch);
  }
  state_.life.on(Life::kPromote);
  state_.start_epoch = state_.epoch = epoch;
  const bool was_shown = parts_.replica.shown();
  parts_.replica.set_shown(true);
  if (!stays_parked || !was_shown) env_.observer.changed(state_.paths.name());  // opens may wait for this
  return state_.status.not_stopped();
}

Status Lifecycle::leave_epoch_zero() {
  if (!state_.status.exists() || state_.status.info().position.epoch.value != 0) return {};
  CaptureLock lock(state_.mutex);
  if (!state_.life.is_started()) return {};
  TRY(state_.writable());
  TRY(parts_.wal.drain_locked(true));
  if (!state_.status.exists() || state_.current().position.epoch.value != 0) return {};
  const bool was_at_rest = parts_.files.at_rest_as_noted();
  TRY(parts_.recorder.record_no_pages(state_.current().size_pages, state_.current().anchor));
  if (was_at_rest) parts_.files.note_at_rest(false);
  return {};
}

Status Lifecycle::become_replica() {
  if (env_.sharing.keeps_locks && env_.make_room) env_.make_room();
  {
    CaptureLock lock(state_.mutex);
    if (!state_.captures()) return {};
    if (state_.status.not_stopped().ok()) TRY(sharing_.take_file_back());
    const bool stays_parked = sharing_.change_role_evicted(false);
    if (state_.life.is_started() && state_.status.not_stopped().ok() && !stays_parked) {
      TRY(sharing_.prepare_demotion());
      if (!state_.captures()) return {};
    }
    if (!state_.life.is_open() || state_.status.state() == DatabaseState::kStopped) {
      state_.life.on(state_.life.is_started() ? Life::kDemote : Life::kRecover);
      state_.start_epoch = Epoch();
      if (!stays_parked) parts_.replica.set_shown(state_.life.is_evicted() && state_.status.exists());
      return {};
    }
  }
  return Demotion(parts_).end_capture();
}

Result<bool> Lifecycle::take_removal(std::optional<int64_t> seen_ns) {
  CaptureLock lock(state_.mutex);
  return sharing_.take_removal(seen_ns);
}

Status Lifecycle::stop() {
  CaptureLock lock(state_.mutex);
  if (state_.life.is_open()) parts_.snapshot.abort_locked();
  Status stopped = state_.life.is_open() ? sharing_.stop() : Status();
  state_.shared_pages.unshare();
  return stopped;
}

bool Lifecycle::rest() {
  if (state_.life.is_evicted()) return true;
  if (!state_.mutex.try_lock()) return false;
  const bool rests = state_.life.is_open() ? sharing_.evict() : state_.life.is_evicted();
  state_.mutex.unlock();
  return rests;
}

Status Lifecycle::wake() {
  state_.used = true;
  if (state_.life.is_awake()) return {};
  if (env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
  // Applications get none of the last ones. The node needs them, to delete a database for example.
  if (state_.life.is_evicted()) TRY(check_descriptors());
  return state_.usable();
}

Status Lifecycle::mark_diverged(const std::string& why) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (!state_.life.is_replica()) return state_.no_replica_error();
  parts_.snapshot.abort_locked();
  return parts_.divergence.mark_diverged(why, Divergence::Cause::kUnknown);
}

bool Lifecycle::is_awake() const { return state_.life.is_awake(); }
bool Lifecycle::take_used() { return state_.used.exchange(false); }
void Lifecycle::note_used() { state_.used = true; }
void Lifecycle::set_file_open(bool open) { sharing_.is_file_open = open; }
bool Lifecycle::is_file_open() const { return sharing_.is_file_open; }

}  // namespace litefs

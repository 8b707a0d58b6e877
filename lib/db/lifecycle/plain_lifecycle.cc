#include "db/lifecycle/plain_lifecycle.h"

#include <sys/stat.h>

#include <memory>
#include <utility>

#include "db/apply/last_state.h"
#include "db/capture/lineage.h"

namespace litefs {
namespace {

constexpr int64_t kEmptiedPatienceNs = 2'000'000'000;
// A file may be locked for good, and writes to all databases wait meanwhile.
constexpr int64_t kNewFilePatienceNs = 1'000'000'000;

// `rm -r` may take the WAL first, and the file while the node starts the database anew and has no pin. So the file
// stays open until a start has pinned it again.
void hold_or_keep(CommittedState& state, OpenFiles& files, const std::shared_ptr<File>& file, File* wal)
    REQUIRES(capture_mutex) {
  const Result<bool> has_name = file->has_name();
  if (!has_name.ok() || has_name.value()) {
    if (!state.started) files.file = file;
    return;
  }
  LastState last(state, LastState::cause_of_unlink(state));
  if (wal) last.add_wal(*wal, state.current().anchor);
  last.keep_copy(*file);
}

}  // namespace

Status PlainLifecycle::start(Epoch epoch) {
  if (env_.make_room) env_.make_room();
  const std::string& name = paths_.name();
  // Connections on a dead mount take locks that nobody else sees.
  const bool has_strangers = env_.dead_mounts && !env_.dead_mounts->holders({name, name + "-wal"}).empty();
  if (has_strangers) TRY(fence_.close(epoch.value == 0));
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  if (!state_.started && !state_.resting) {
    // A new file that is being written is started empty, and follow_file() comes back to it.
    const bool is_patient = epoch.value != 0 && !exists();
    return run_start({.epoch = epoch, .is_running = was_started_, .is_patient = is_patient});
  }
  if (state_.resting || state_.status.state() != DatabaseState::kFenced) return {};
  if (state_.is_replica && epoch.value != 0) return promotion().begin_capture(epoch);
  state_.status.set_state(DatabaseState::kReady, "");
  return {};
}

Status PlainLifecycle::run_start(const PlainStart::Settings& settings) {
  TRY(state_.status.not_stopped());
  Status started = settings.epoch.value != 0 ? check_not_just_emptied() : Status();
  if (started.ok()) started = state_.open_files();
  if (started.ok()) {
    const std::shared_ptr<File> former = std::exchange(files_.file, nullptr);
    Result<std::unique_ptr<File>> wal = std::unique_ptr<File>();
    if (former) wal = env_.files.open(paths_.wal(), OpenMode::kReadOnly);
    started = PlainStart(parts_, wal_index_, promotion(), settings).run();
    if (former && !files_.pin && settings.epoch.value != 0 && exists()) {
      hold_or_keep(state_, files_, former, wal.ok() ? wal.value().get() : nullptr);
    }
  }
  was_started_ = was_started_ || state_.started;
  if (files_.pin) awaited_since_ns_.reset();
  if (state_.started && overwrite_) {
    if (!state_.is_replica) foreign_.note_outside_change(overwrite_->after);
    overwrite_.reset();
  }
  if (started.ok() || started.error().code() != ErrorCode::kBusy) return started;
  if (!state_.started) state_.close_files();
  if (!state_.started || exists()) {
    state_.status.set_state(DatabaseState::kFenced, "not replicated: " + started.error().message());
  }
  return started;
}

// `cp` empties a file before it writes it, and that must not delete the database on all nodes. The file's own time does
// not tell for how long it has been empty: the kernel sets it when the truncation ends.
Status PlainLifecycle::check_not_just_emptied() {
  if (!overwrite_ || env_.clock.monotonic_ns() - overwrite_->seen_ns >= kEmptiedPatienceNs) return {};
  const Result<FileInfo> there = env_.files.info(paths_.database());
  if (!there.ok() || there.value().size_bytes != 0) return {};
  return Error(ErrorCode::kBusy, "its file has just been emptied");
}

Result<bool> PlainLifecycle::follow_file(bool is_patient) {
  if (state_.resting && env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  const Position before = state_.status.info().position;
  if (state_.resting && TRY(parts_.parking.is_touched())) TRY(state_.usable());
  // The housekeeper starts those that are not started.
  if (!state_.started || snapshot_.is_loading() || !TRY(is_file_changed()))
    return state_.status.info().position != before;
  const FileChange change = files_.pin ? TRY(files_.pin->check_file()) : FileChange::kReplaced;
  TRY(restart({.epoch = state_.start_epoch, .is_patient = is_patient}, change));
  return state_.status.info().position != before;
}

Result<bool> PlainLifecycle::is_file_changed() {
  if (files_.pin) return TRY(files_.pin->check_file()) != FileChange::kNone || !TRY(files_.pin->has_files());
  const Result<FileInfo> there = env_.files.info(paths_.database());
  // A replica's housekeeper makes a removed file anew, and a primary's records the deletion.
  if (!there.ok() || !S_ISREG(there.value().mode)) return false;
  if (files_.writer) return !there.value().is_same_file(TRY(files_.writer->database_file().info()));
  return exists() || there.value().size_bytes != 0;
}

Status PlainLifecycle::restart(PlainStart::Settings settings, FileChange change) {
  settings.is_running = true;
  if (files_.pin && !files_.file) static_cast<void>(files_.open().ok());
  std::shared_ptr<File> former = state_.is_replica ? nullptr : files_.file;
  if (files_.pin) TRY(parts_.checkpointer.let_go());
  snapshot_.abort_locked();
  parts_.replica.end_writer();
  files_.close();
  files_.file = std::move(former);
  state_.started = false;
  if (exists() && change == FileChange::kWritten && !state_.is_replica) {
    overwrite_ = Overwrite{.after = state_.current().position, .seen_ns = env_.clock.monotonic_ns()};
  }
  if (exists() && TRY(env_.files.exists(paths_.database()))) parts_.wal.suspect_file(true);
  Status started = run_start(settings);
  const bool is_failed = !started.ok() && started.error().code() != ErrorCode::kBusy && !state_.started;
  // Such as a full disk. The housekeeper tries again.
  if (is_failed) state_.status.set_state(DatabaseState::kFenced, "not replicated: " + started.error().message());
  return started;
}

Status PlainLifecycle::start_replica() {
  TRY(state_.status.not_stopped());  // it may have no control file
  // A database that is new to this replica is no primary's, whatever an application has put there.
  TRY(run_start({.epoch = Epoch(), .is_running = was_started_ || !state_.control_existed()}));
  if (!state_.captures()) return {};
  return Error(ErrorCode::kBusy,
               "'" + paths_.name() + "' is a primary's database here, until its transactions have ended");
}

Status PlainLifecycle::prepare_demotion() {
  TRY(state_.usable());  // an evicted database has a primary's locks
  if (state_.started && files_.pin && TRY(is_file_changed())) {
    const FileChange change = TRY(files_.pin->check_file());
    TRY(restart({.epoch = state_.start_epoch}, change));
  }
  if (state_.started && !files_.pin && !exists() && TRY(is_file_changed())) TRY(adopt_before_demotion());
  // Without a pin there is no file to demote, or one that is not the database's.
  return state_.started && !files_.pin ? restart({.epoch = Epoch()}, FileChange::kNone) : Status();
}

// On a replica the file would end as a lost state. kBusy: it is worth another try.
Status PlainLifecycle::adopt_before_demotion() {
  Status adopted = restart({.epoch = state_.start_epoch}, FileChange::kReplaced);
  if (adopted.ok() || adopted.error().code() != ErrorCode::kBusy) return adopted;
  const int64_t now_ns = env_.clock.monotonic_ns();
  if (!awaited_since_ns_) awaited_since_ns_ = now_ns;
  if (now_ns - *awaited_since_ns_ < kNewFilePatienceNs) return adopted;
  awaited_since_ns_.reset();  // the next handoff waits again
  env_.log.warning("the change of role does not wait any longer for a new file")
      .kv("database", paths_.name())
      .error(adopted.error());
  return {};
}

Promotion PlainLifecycle::promotion() {
  return Promotion({state_, files_, wal_index_, parts_.wal, foreign_, parts_.replica, parts_.applier, snapshot_});
}

// The file is noted while the node still has its locks: applications go on the moment that it has not.
Status PlainLifecycle::stop() {
  const Result<bool> drained = state_.is_replica ? Result<bool>(false) : parts_.wal.drain_locked(true);
  const Result<bool> finished = parts_.checkpointer.finish(true);
  if (!finished.ok()) env_.log.debug("no checkpoint at stop").kv("database", paths_.name()).error(finished.error());
  note_lineage(state_, files_);
  TRY(state_.log().sync());
  ControlState state = state_.control();
  state.log_end = state_.log().end();
  state_.store(state);
  TRY(state_.sync_all());
  state_.started = false;
  return drained.ok() ? Status() : drained.error().with_context("the last commits are not captured");
}

}  // namespace litefs

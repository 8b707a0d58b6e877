#include "serve/database/checkpointer.h"

#include <algorithm>
#include <utility>

#include "db/files/checkpoint_note.h"
#include "env/birth_time.h"
#include "serve/database/orphaned_wal.h"
#include "serve/database/other_engines.h"

namespace litefs {
namespace {

using std::chrono::milliseconds;

constexpr int64_t kNsPerMs = 1'000'000;
constexpr milliseconds kYieldPause{2};
// Of the clock from which the kernel takes a file's time.
constexpr milliseconds kCoarseTickMax{12};
// A database without connections is checkpointed after this long without a commit, if its opens cannot be blocked.
constexpr milliseconds kClosedQuiet{100};
constexpr milliseconds kOpenQuiet{1000};
// Opens are blocked for so long at most: while another database's checkpoint runs, and during this one's. A step can
// need the capture mutex while the holder of that mutex waits in an open() of the file.
constexpr milliseconds kBlockedBeforeStepMax{1000};
constexpr milliseconds kBlockedInStepMax{5000};
// The kernel reports a close a moment before the file stops counting as open.
constexpr int kBlockAttempts = 3;
constexpr std::chrono::microseconds kBlockAgainAfter{20};
// SQLite tries a checkpoint after each commit from 1,000 frames on, and sorts the frames before it finds READ0 taken.
// With WAL_CKPT taken it gives up at once.
constexpr uint32_t kHotFramesMin = 500;
constexpr int64_t kHotCommitsPerSecond = 500;
// As SQLite's automatic checkpoint: a WAL that is reused is faster to sync than one that grows.
constexpr uint32_t kFirstPassFrames = 1000;
// Before transactions have to wait: so many passes beside them, or until so few frames are left.
constexpr int kPassesMax = 4;
constexpr uint32_t kFewFrames = 64;
// SQLite gives up after ten seconds without a read lock.
constexpr milliseconds kPausedPassMax{7000};
// For a restart that is only for speed.
constexpr milliseconds kEarlyPassMax{2000};
constexpr uint64_t kPausedBytesMax = uint64_t{128} << 20;
// Up to so many times the limit a pause is tried however slow the last pass was, as the write lock can fail writers.
constexpr uint64_t kPausedLimitsMax = 4;
constexpr milliseconds kWriteWaitMax{1000};
// Early restarts take at most one part in this many of the writers' time.
constexpr int64_t kRunningPerPaused = 15;

uint64_t wal_bytes(const WalIndexHeader& header, uint32_t frames) {
  return uint64_t{frames} * (header.page_size + kWalFrameHeaderBytes);
}

// Opens of such a file stay blocked until let_go() has given it its commits, and has emptied the WAL.
bool has_lost_its_name(WalPin& pin) {
  const Result<FileChange> change = pin.check_file();
  return change.ok() && (change.value() == FileChange::kReplaced || change.value() == FileChange::kRemoved);
}

}  // namespace

milliseconds time_until_writes_show(Clock& clock, const FileInfo& file) {
  const int64_t tick_ms = file_time_error_ns(file.mtime_ns) / kNsPerMs;
  return milliseconds(std::clamp<int64_t>(file.mtime_ns / kNsPerMs + tick_ms - clock.wall_ms(), 0, tick_ms));
}

// ---- steps ----

Result<Checkpointer::Pause> Checkpointer::step() {
  MutexLock lock(mutex_);
  const std::shared_ptr<WalPin> pin = find_pin();
  if (!pin) return Pause();
  if (state_.status.state() == DatabaseState::kStopped) {
    // Applications checkpoint for themselves again. The next start finds out what they have done.
    CaptureLock capture(state_.mutex);
    files_.pin.reset();
    return Pause();
  }
  if (pin->opens_blocked_since()) {
    // The step below meets an error again, and reports it.
    static_cast<void>(finish_close_with(pin, false).ok());
    pin->allow_checkpoints();
    if (!has_lost_its_name(*pin)) pin->unblock_opens();
  }
  Result<Pause> pause = step_with(*pin);
  if (pause.ok()) return pin->bar().is_due() ? Pause(kBusyPause) : pause;
  pin->allow_checkpoints();
  const ErrorCode code = pause.error().code();
  return code == ErrorCode::kBusy || code == ErrorCode::kTimedOut ? Pause(kBusyPause) : pause;
}

std::shared_ptr<WalPin> Checkpointer::find_pin() {
  if (std::shared_ptr<WalPin> pin = known_pin()) return pin;
  CaptureLock lock(state_.mutex);
  return note_pin();
}

std::shared_ptr<WalPin> Checkpointer::note_pin() {
  MutexLock lock(pin_mutex_);
  pin_ = files_.pin;
  return files_.pin;
}

Result<Checkpointer::Pause> Checkpointer::step_brake(bool is_checkpointed) NO_THREAD_SAFETY_ANALYSIS {
  std::shared_ptr<WalPin> pin = known_pin();
  if (!pin && is_checkpointed) {
    if (!state_.mutex.try_lock()) return Pause(kBusyPause);
    pin = note_pin();
    state_.mutex.unlock();
  }
  if (!pin) return Pause();
  if (const std::optional<Runtime::TimePoint> since = pin->opens_blocked_since()) {
    const bool is_in_step = !mutex_.try_lock();
    if (!is_in_step) mutex_.unlock();
    const milliseconds limit = is_in_step || has_lost_its_name(*pin) ? kBlockedInStepMax : kBlockedBeforeStepMax;
    if (is_checkpointed && env_.runtime->now() < *since + limit) return Pause(kBusyPause);
    pin->unblock_opens();
  }
  return brake_.step(*pin, is_checkpointed);
}

bool Checkpointer::raise_bar() NO_THREAD_SAFETY_ANALYSIS {
  if (!state_.mutex.try_lock()) return false;
  const std::shared_ptr<WalPin> pin = note_pin();
  if (pin && is_current(*pin)) pin->bar().raise();
  state_.mutex.unlock();
  return !pin || !pin->bar().is_due();
}

void Checkpointer::lower_bar() {
  if (const std::shared_ptr<WalPin> pin = known_pin()) pin->bar().lower();
}

std::shared_ptr<WalPin> Checkpointer::known_pin() {
  MutexLock lock(pin_mutex_);
  return pin_.lock();
}

bool Checkpointer::is_current(const WalPin& pin) {
  return files_.pin.get() == &pin && state_.life.is(Life::kPrimary) && state_.status.not_stopped().ok();
}

Result<Checkpointer::Pause> Checkpointer::step_with(WalPin& pin) {
  if (TRY(pin.check_file()) != FileChange::kNone) {
    pin.allow_checkpoints();
    env_.observer.changed(state_.paths.name());
    return Pause();
  }
  // The bar goes up when the lock is given back. The writer may need a checkpoint first, so the step goes on.
  if (pin.bar().is_due()) static_cast<void>(pin.bar().lock_writers().ok());
  const std::optional<WalProgress> progress = TRY(pin.index());
  if (!progress) {
    pin.allow_checkpoints();  // a recovery needs the lock
    return Pause(kClosedQuiet);
  }
  if (pin.is_yielding()) {
    TRY(end_yield(pin, *progress));
    return Pause(kYieldPause);
  }
  if (progress->frames_left() != 0) note_file(pin);
  const WalIndexHeader& header = progress->header;
  const bool was_same = header == seen_;
  const bool hot = is_hot(header);
  if (hot) TRY(pin.refuse_checkpoints());
  TRY(shrink_wal(pin, header));
  const int64_t quiet_ms = (seen_ns_ - changed_ns_) / kNsPerMs;
  Pause pause = kBusyPause;
  if (progress->frames_left() == 0) {
    if (was_same) pause = TRY(settle(pin, quiet_ms));
  } else if (was_same && TRY(pin.has_checkpointer())) {
    TRY(begin_yield(pin, header.max_frame));
    pause = kYieldPause;
  } else if (is_nearly_full(header) && seen_ns_ >= no_pause_until_ns_) {
    TRY(make_restart_possible(pin));
  } else if (!hot && progress->backfilled == 0 && header.max_frame >= kFirstPassFrames) {
    if (!TRY(catch_up_with_writers(pin))) pause = back_off_.next();
  } else if (!was_same && is_about_to_grow(header)) {
    TRY(restart_early(pin));
  } else if (wal_bytes(header, progress->frames_left()) >= wal_bytes_max_ / 4) {
    if (!TRY(copy_captured(pin, false))) pause = back_off_.next();
  } else if (quiet_ms >= kOpenQuiet.count() || (quiet_ms >= kClosedQuiet.count() && !TRY(pin.has_connections()))) {
    if (!TRY(copy_captured(pin, true))) pause = back_off_.next();
  }
  if (!hot) pin.allow_checkpoints();
  return pause;
}

// Also notes what this step has seen.
bool Checkpointer::is_hot(const WalIndexHeader& header) {
  const int64_t now_ns = env_.clock.monotonic_ns();
  const int64_t commits = header.change - seen_.change;
  const int64_t passed_ms = (now_ns - std::exchange(seen_ns_, now_ns)) / kNsPerMs;
  if (std::exchange(seen_, header) != header || changed_ns_ == 0) changed_ns_ = now_ns;
  const bool is_fast = commits > 1 && commits * 1000 >= kHotCommitsPerSecond * passed_ms;
  return is_fast && (header.max_frame >= kHotFramesMin || commits >= kHotFramesMin / 2);
}

// Without the note, a start takes a file whose WAL is gone for written since.
void Checkpointer::note_file(WalPin& pin) {
  const FileInfo file = pin.file_as_left();
  if (std::exchange(noted_mtime_ns_, file.mtime_ns) != file.mtime_ns)
    static_cast<void>(note_checkpointed_file(env_.files, state_.paths, file).ok());
}

// One pass. Answers whether all that was captured at its beginning is in the file.
Result<bool> Checkpointer::copy_captured(WalPin& pin, bool drains) {
  TRY(pin.refuse_checkpoints());
  const std::optional<WalProgress> before = TRY(pin.index());
  const int64_t began_ns = env_.clock.monotonic_ns();
  ControlPoint captured;
  std::shared_ptr<LogSync> log_sync;
  {
    CaptureLock lock(state_.mutex);
    if (!is_current(pin)) return false;
    if (drains) TRY(wal_.drain_locked(true));
    captured = state_.current();
    log_sync = TRY(state_.begin_log_sync());
  }
  const Status synced = log_sync ? log_sync->finish() : Status();
  if (!synced.ok()) state_.stop_for(synced.error());
  TRY(synced);
  if (TRY(pin.check_file()) != FileChange::kNone) return false;
  if (!TRY(pin.backfill(captured.anchor, captured.size_pages))) {
    note_file(pin);
    return false;
  }
  back_off_.reset();
  last_pass_ms_ = (env_.clock.monotonic_ns() - began_ns) / kNsPerMs;
  const std::optional<WalProgress> after = TRY(pin.index());
  if (before && after && after->header.salts == before->header.salts) {
    const uint64_t growth_bytes = wal_bytes(after->header, after->header.max_frame - before->header.max_frame);
    pass_growth_bytes_ = std::max(growth_bytes, pass_growth_bytes_ / 4 * 3);
    if (after->frames_left() != 0) return true;
  }
  // Before applications get WAL_CKPT: one of them may truncate the WAL then.
  CaptureLock lock(state_.mutex);
  if (is_current(pin) && state_.current().anchor == captured.anchor) files_.tail.forget_frames();
  return true;
}

// Whether the WAL should be restarted now: it would pass its limit during the next passes.
bool Checkpointer::is_nearly_full(const WalIndexHeader& header) const {
  const uint64_t size_bytes = wal_bytes(header, header.max_frame);
  return size_bytes >= wal_bytes_max_ / 4 &&
         size_bytes + std::max(wal_bytes_max_ / 4, 2 * pass_growth_bytes_) >= wal_bytes_max_;
}

// A file that grows syncs at less than half the speed, so the WAL is restarted early if that costs writers little.
bool Checkpointer::is_about_to_grow(const WalIndexHeader& header) const {
  return header.max_frame >= kFirstPassFrames && wal_bytes(header, header.max_frame) >= wal_file_bytes_ / 8 * 7 &&
         seen_ns_ >= std::max(next_restart_ns_, no_pause_until_ns_);
}

// Makes passes, each shorter than the one before. False: a reader is in the way.
Result<bool> Checkpointer::catch_up_with_writers(WalPin& pin) {
  for (int pass = 0; pass < kPassesMax; ++pass) {
    const std::optional<WalProgress> progress = TRY(pin.index());
    if (!progress || progress->frames_left() == 0 || (pass > 0 && progress->backfilled == 0)) break;
    const uint64_t size_bytes = wal_bytes(progress->header, progress->header.max_frame);
    if (size_bytes + pass_growth_bytes_ >= wal_bytes_max_) break;
    if (pass > 1 && progress->frames_left() <= kFewFrames) break;
    if (!TRY(copy_captured(pin, false))) return false;
  }
  return true;
}

// SQLite restarts the WAL if a writer begins while all frames are in the file, and no reader uses them.
Status Checkpointer::make_restart_possible(WalPin& pin) {
  TRY(catch_up_with_writers(pin));
  const std::optional<WalProgress> progress = TRY(pin.index());
  if (!progress || progress->header.salts != seen_.salts) return {};
  const uint64_t size_bytes = wal_bytes(progress->header, progress->header.max_frame);
  const bool is_far_beyond = size_bytes / kPausedLimitsMax >= wal_bytes_max_;
  const milliseconds pass_max = is_far_beyond ? kPausedPassMax : milliseconds::max();
  if (TRY(needs_long_pass(pin, pass_max))) {
    if (!TRY(copy_captured(pin, true)) || !TRY(needs_long_pass(pin, pass_max))) return {};
    // The disk is too slow for a pause. Writers wait as for another writer, and readers go on.
    const HeldLock writers = TRY(pin.lock_writers());
    TRY(pin.pause().release_brake());
    TRY(copy_captured(pin, true));
    return {};
  }
  return copy_in_pause(pin, kWriteWaitMax, pass_max);
}

// Only if the passes catch up, so that the pause is short. Otherwise the WAL is there to take the burst.
Status Checkpointer::restart_early(WalPin& pin) {
  const int64_t began_ns = env_.clock.monotonic_ns();
  const bool has_copied = TRY(catch_up_with_writers(pin));
  const std::optional<WalProgress> progress = TRY(pin.index());
  if (!progress || progress->header.salts != seen_.salts) return {};
  const int64_t paused_ns = env_.clock.monotonic_ns();
  if (!has_copied || progress->frames_left() > kFirstPassFrames / 2 || TRY(needs_long_pass(pin, kEarlyPassMax))) {
    next_restart_ns_ = began_ns + kRunningPerPaused * (paused_ns - began_ns);
    return {};
  }
  TRY(copy_in_pause(pin, milliseconds(0), kEarlyPassMax));
  next_restart_ns_ = paused_ns + kRunningPerPaused * (env_.clock.monotonic_ns() - paused_ns);
  return {};
}

Status Checkpointer::copy_in_pause(WalPin& pin, milliseconds write_max, milliseconds pass_max) {
  TRY(pin.refuse_checkpoints());
  if (!TRY(pin.pause().begin({.write_max = write_max, .expected = milliseconds(last_pass_ms_)}))) {
    no_pause_until_ns_ = env_.clock.monotonic_ns() + back_off_.next().count() * kNsPerMs;
    return {};
  }
  Result<bool> done = needs_long_pass(pin, pass_max);  // a large transaction may have ended meanwhile
  if (done.ok() && !done.value()) done = copy_captured(pin, true);
  TRY(pin.pause().end());
  return done.ok() ? Status() : done.error();
}

// Whether the next pass may take too long for a pause.
Result<bool> Checkpointer::needs_long_pass(WalPin& pin, milliseconds pass_max) const {
  const std::optional<WalProgress> progress = TRY(pin.index());
  if (!progress || progress->frames_left() == 0) return false;
  return last_pass_ms_ > pass_max.count() || wal_bytes(progress->header, progress->frames_left()) > kPausedBytesMax;
}

// An application has asked for a checkpoint that waits: FULL, RESTART or TRUNCATE.
Status Checkpointer::begin_yield(WalPin& pin, uint32_t frame) {
  yielded_frame_ = frame;
  return pin.begin_yield(frame, [&]() -> Status {
    CaptureLock lock(state_.mutex);
    if (!is_current(pin)) return Error(ErrorCode::kBusy, "the database is not captured any more");
    TRY(wal_.drain_locked(true));
    return state_.sync_log();
  });
}

Status Checkpointer::end_yield(WalPin& pin, const WalProgress& progress) {
  if (progress.backfilled < yielded_frame_ && TRY(pin.has_checkpointer())) return {};
  return pin.end_yield([&] {
    CaptureLock lock(state_.mutex);
    if (is_current(pin)) static_cast<void>(has_all_in_file(pin).ok());
  });
}

// All frames are in the file, and none has come since the last step.
Result<Checkpointer::Pause> Checkpointer::settle(WalPin& pin, int64_t quiet_ms) {
  if (quiet_ms < kClosedQuiet.count()) return Pause(kBusyPause);
  CaptureLock lock(state_.mutex);
  if (!is_current(pin)) return Pause();
  if (!TRY(has_all_in_file(pin))) return Pause(kClosedQuiet);
  TRY(empty_wal_if_alone(pin));
  const milliseconds young = time_until_writes_show(env_.clock, TRY(pin.database().info()));
  if (young.count() != 0) return Pause(young);
  note_complete();
  if (TRY(pin.wal().info()).size_bytes == 0) return Pause();
  return Pause(quiet_ms < 2 * kOpenQuiet.count() ? kClosedQuiet : kOpenQuiet);  // for the last close
}

// Gives back the room that a large transaction or a long reader has needed, once the WAL has been restarted.
Status Checkpointer::shrink_wal(WalPin& pin, const WalIndexHeader& header) {
  // Once in a generation: each look at the file's size makes the writer's next sync slower.
  if (header.max_frame == 0 || header.salts == sized_generation_ || seen_ns_ < no_pause_until_ns_) return {};
  wal_file_bytes_ = TRY(pin.wal().info()).size_bytes;
  if (wal_file_bytes_ > 2 * wal_bytes_max_ && wal_bytes(header, header.max_frame) < wal_bytes_max_) {
    TRY(pin.refuse_checkpoints());
    if (!TRY(pin.pause().begin({}))) {
      no_pause_until_ns_ = env_.clock.monotonic_ns() + back_off_.next().count() * kNsPerMs;
      return {};
    }
    const Result<std::optional<WalProgress>> now = pin.index();
    const bool has_end = now.ok() && now.value() && now.value()->header.max_frame != 0 && pin.is_index_current();
    const bool fits = has_end && kWalHeaderBytes + wal_bytes(header, now.value()->header.max_frame) <= wal_bytes_max_;
    const Status cut = fits ? pin.wal().truncate(wal_bytes_max_) : Status();
    TRY(pin.pause().end());
    TRY(cut);
  }
  sized_generation_ = header.salts;
  return {};
}

// ---- an application's last close ----

bool Checkpointer::has_connections() {
  const std::shared_ptr<WalPin> pin = known_pin();
  const Result<bool> has_any = pin ? pin->has_connections() : Result<bool>(false);
  return has_any.ok() && has_any.value();
}

bool Checkpointer::block_opens_after_close() NO_THREAD_SAFETY_ANALYSIS {
  std::shared_ptr<WalPin> pin = known_pin();
  if (!pin && state_.mutex.try_lock()) {
    pin = note_pin();
    state_.mutex.unlock();
  }
  const Result<std::optional<WalProgress>> progress = pin ? pin->index() : std::optional<WalProgress>();
  if (!progress.ok() || !progress.value() || progress.value()->frames_left() == 0) return false;
  for (int attempt = 0; attempt < kBlockAttempts && !has_connections(); ++attempt) {
    if (pin->block_opens()) return true;
    env_.runtime->sleep_for(kBlockAgainAfter);
  }
  return false;
}

Result<bool> Checkpointer::finish_close() {
  MutexLock lock(mutex_);
  {
    CaptureLock capture(state_.mutex);
    note_pin();
  }
  const std::shared_ptr<WalPin> pin = known_pin();
  if (!pin) return true;
  Result<bool> finished = finish_close_with(pin, true);
  pin->allow_checkpoints();
  return finished;
}

Result<bool> Checkpointer::finish_close_with(const std::shared_ptr<WalPin>& pin, bool is_told) {
  const std::optional<WalProgress> progress = TRY(pin->index());
  if (!progress || TRY(pin->has_connections())) return true;
  if (pin->is_yielding()) TRY(end_yield(*pin, *progress));
  if (pin->is_yielding()) return false;
  TRY(copy_captured(*pin, true));
  milliseconds young{};
  {
    CaptureLock lock(state_.mutex);
    if (!is_current(*pin)) return files_.pin == pin;
    if (!TRY(has_all_in_file(*pin))) return false;
    TRY(empty_wal_if_alone(*pin));
    are_closes_told_ = is_told;
    // The application may overwrite the file at once, and only its time would tell. Under the mutex, as a replica's
    // turn may leave the database with another pin, which would take this change for another program's.
    young = time_until_writes_show(env_.clock, pin->file_as_left());
    if (young.count() == 0 || pin->backdate_file().ok()) return true;
  }
  env_.runtime->sleep_for(std::min(young, kCoarseTickMax));
  return true;
}

// ---- under the capture mutex ----

Result<bool> Checkpointer::has_all_in_file(WalPin& pin) {
  const std::optional<WalProgress> progress = TRY(pin.index());
  if (!progress || progress->frames_left() != 0 || TRY(pin.check_file()) != FileChange::kNone) return false;
  const WalAnchor& captured = state_.current().anchor;
  if (progress->header.max_frame != 0 && progress->header.anchor() != captured) return false;
  files_.tail.forget_frames();
  return true;
}

// As SQLite's last close removes the WAL: users then copy, move and replace the file alone.
Status Checkpointer::empty_wal_if_alone(WalPin& pin) {
  const std::optional<WalProgress> progress = TRY(pin.index());
  if (!progress || progress->frames_left() != 0 || TRY(pin.wal().info()).size_bytes == 0) return {};
  // Turso and the VFS unix-dotfile write frames that the index does not list, and take none of SQLite's locks.
  const OtherEngines others(env_.files, env_.data_dir, state_.paths.name());
  if (others.has_turso_index() || (progress->header.max_frame == 0 && others.has_lock_directory())) return {};
  if (!TRY(pin.cut_if_alone(progress->header, 0))) return {};
  are_closes_told_ = false;
  state_.move_anchor(WalAnchor());
  files_.tail.set_anchor(WalAnchor());
  return {};
}

// By this note a start knows that no checkpoint has happened since, and so that no frame was overwritten.
void Checkpointer::note_complete() {
  if (state_.control().wal_in_file && files_.at_rest_as_noted()) return;
  files_.note_at_rest(files_.sync());
  ControlState control = state_.control();
  control.wal_in_file = true;
  state_.store(control);
}

Result<bool> Checkpointer::finish(bool lets_go) NO_THREAD_SAFETY_ANALYSIS {
  Result<bool> finished = false;
  if (state_.life.is_replica()) {
    finished = finish_replica();
  } else if (files_.pin && mutex_.try_lock()) {
    finished = finish_primary(*files_.pin);
    files_.pin->allow_checkpoints();
    if (finished.ok() && finished.value()) files_.pin->unblock_opens();  // an eviction opens the file next
    mutex_.unlock();
  }
  if (!finished.ok() || !finished.value()) return finished;
  if (lets_go) env_.runtime->sleep_for(time_until_writes_show(env_.clock, TRY(files_.open())));
  note_complete();
  return true;
}

Result<bool> Checkpointer::finish_replica() {
  if (!files_.writer || !TRY(files_.writer->database_file().has_name())) return false;
  if (files_.writer->frames_to_checkpoint() == 0) return true;
  const CheckpointOutcome moved = TRY(applier_.checkpoint());
  return moved.backfilled == moved.max_frame;
}

Result<bool> Checkpointer::finish_primary(WalPin& pin) {
  TRY(wal_.drain_locked(true));
  if (pin.is_yielding() || TRY(pin.check_file()) != FileChange::kNone) return false;
  if (!TRY(has_all_in_file(pin))) {
    if (TRY(pin.has_checkpointer()) || !pin.refuse_checkpoints().ok()) return false;
    TRY(state_.sync_log());
    TRY(pin.backfill(state_.current().anchor, state_.current().size_pages));
    if (!TRY(has_all_in_file(pin))) return false;
  }
  TRY(empty_wal_if_alone(pin));
  return true;
}

Status Checkpointer::let_go() NO_THREAD_SAFETY_ANALYSIS {
  if (!mutex_.try_lock()) return Error(ErrorCode::kBusy, "a checkpoint is under way");
  let_go_unshared();
  mutex_.unlock();
  return {};
}

void Checkpointer::let_go_unshared() {
  WalPin& pin = *files_.pin;
  const auto is_unlinked = [](File& file) {
    const Result<bool> has_name = file.has_name();
    return has_name.ok() && !has_name.value();
  };
  const auto is_at = [](File& file, CommittedState& state) {
    const Result<FileInfo> open = file.info(), named = state.env.files.info(state.paths.database());
    return open.ok() && named.ok() && open.value().inode == named.value().inode;
  };
  // The file may follow the other two at any moment.
  const bool may_go = is_unlinked(pin.database()) || is_unlinked(pin.wal()) || is_unlinked(pin.shm());
  const bool is_moved = !is_unlinked(pin.database()) && !is_at(pin.database(), state_);
  if (is_moved) state_.shared_pages.save_all_from(&pin.wal(), &pin.database());
  LastState last(state_, LastState::cause_of_unlink(state_));
  const bool was_closed = are_closes_told_ && state_.current().anchor.frame == 0;
  OrphanedWal(state_, {pin.wal(), pin.shm(), &pin.database(), pin.file_as_left(), was_closed})
      .dispose([&pin] { pin.release(); }, may_go ? &last : nullptr);
  pin.unblock_opens();
  if (may_go && is_unlinked(pin.database())) last.keep_copy(pin.database());
  files_.pin.reset();
}

}  // namespace litefs

#include "db/plain/checkpointer.h"

#include <algorithm>
#include <utility>

namespace litefs {
namespace {

using std::chrono::milliseconds;

constexpr int64_t kNsPerMs = 1'000'000;
constexpr milliseconds kBusyPause{10};
constexpr milliseconds kYieldPause{2};
// A database without connections is checkpointed after this long without a commit, as its last close would have done.
constexpr milliseconds kClosedQuiet{100};
constexpr milliseconds kOpenQuiet{1000};
// SQLite tries a checkpoint after each commit from 1,000 frames on, and sorts the frames before it finds READ0 taken.
// With WAL_CKPT taken it gives up at once.
constexpr uint32_t kHotFramesMin = 500;
constexpr int64_t kHotCommitsPerSecond = 500;
// Before writers have to wait: so many passes beside them, or until so few frames are left.
constexpr int kPassesMax = 4;
constexpr uint32_t kFewFrames = 64;
// How long writers wait for readers to leave the WAL, and how long they are left alone if that was in vain.
constexpr milliseconds kReadersWaitMax{20};
constexpr std::chrono::microseconds kReadersPause{100};
constexpr milliseconds kAfterVainWait{250};

uint64_t wal_bytes(const WalIndexHeader& header, uint32_t frames) {
  return uint64_t{frames} * (header.page_size + kWalFrameHeaderBytes);
}

}  // namespace

milliseconds time_until_writes_show(Clock& clock, const FileInfo& file) {
  const bool has_whole_seconds = file.mtime_ns % (1000 * kNsPerMs) == 0;
  const int64_t tick_ms = has_whole_seconds ? 2000 : 12;
  return milliseconds(std::clamp<int64_t>(file.mtime_ns / kNsPerMs + tick_ms - clock.wall_ms(), 0, tick_ms));
}

// ---- steps ----

Result<Checkpointer::Pause> Checkpointer::step() {
  MutexLock lock(mutex_);
  const std::shared_ptr<WalPin> pin = find_pin();
  if (!pin) return Pause();
  Result<Pause> pause = step_with(*pin);
  if (pause.ok()) return pause;
  pin->allow_checkpoints();
  const ErrorCode code = pause.error().code();
  return code == ErrorCode::kBusy || code == ErrorCode::kTimedOut ? Pause(kBusyPause) : pause;
}

std::shared_ptr<WalPin> Checkpointer::find_pin() {
  if (std::shared_ptr<WalPin> pin = pin_.lock()) return pin;
  CaptureLock lock(state_.mutex);
  pin_ = files_.pin;
  return files_.pin;
}

bool Checkpointer::is_current(const WalPin& pin) {
  return files_.pin.get() == &pin && state_.started && !state_.is_replica && state_.status.not_stopped().ok();
}

Result<Checkpointer::Pause> Checkpointer::step_with(WalPin& pin) {
  if (TRY(pin.check_file()) != FileChange::kNone) {
    pin.allow_checkpoints();
    env_.observer.changed(state_.paths.name());
    return Pause();
  }
  const std::optional<WalProgress> progress = TRY(pin.index());
  if (!progress) {
    pin.allow_checkpoints();  // a recovery needs the lock
    return Pause(kClosedQuiet);
  }
  if (pin.is_yielding()) {
    TRY(end_yield(pin, *progress));
    return Pause(kYieldPause);
  }
  const WalIndexHeader& header = progress->header;
  const bool was_same = header == seen_;
  const bool hot = is_hot(header);
  if (hot) TRY(pin.refuse_checkpoints());
  TRY(shrink_wal(pin));
  const int64_t quiet_ms = (seen_ns_ - changed_ns_) / kNsPerMs;
  const uint64_t limit_bytes = env_.plain->wal_bytes_max;
  Pause pause = kBusyPause;
  if (progress->frames_left() == 0) {
    if (was_same) pause = TRY(settle(pin, quiet_ms));
  } else if (was_same && TRY(pin.has_checkpointer())) {
    TRY(begin_yield(pin, header.max_frame));
    pause = kYieldPause;
  } else if (wal_bytes(header, header.max_frame) >= limit_bytes / 4 * 3 && seen_ns_ >= no_wait_until_ns_) {
    TRY(make_restart_possible(pin));
  } else if (wal_bytes(header, progress->frames_left()) >= limit_bytes / 4) {
    if (!TRY(copy_captured(pin, false))) pause = kClosedQuiet;
  } else if (quiet_ms >= kOpenQuiet.count() || (quiet_ms >= kClosedQuiet.count() && !TRY(pin.has_connections()))) {
    if (!TRY(copy_captured(pin, true))) pause = kClosedQuiet;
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

// One pass. Answers whether all that was captured at its beginning is in the file.
Result<bool> Checkpointer::copy_captured(WalPin& pin, bool drains) {
  TRY(pin.refuse_checkpoints());
  ControlPoint captured;
  std::shared_ptr<LogSync> log_sync;
  {
    CaptureLock lock(state_.mutex);
    if (!is_current(pin)) return false;
    if (drains) TRY(wal_.drain_locked(true));
    captured = state_.current();
    Result<std::shared_ptr<LogSync>> begun = state_.log().begin_sync();
    if (!begun.ok()) return state_.stop_with(begun.error());
    log_sync = std::move(begun).value();
    if (!log_sync) TRY(state_.sync_log());  // another thread may not have come to it yet
  }
  const Status synced = log_sync ? log_sync->finish() : Status();
  if (!synced.ok()) state_.stop_for(synced.error());
  TRY(synced);
  if (TRY(pin.check_file()) != FileChange::kNone || !TRY(pin.backfill(captured.anchor, captured.size_pages))) {
    return false;
  }
  // Before applications get WAL_CKPT: one of them may truncate the WAL then.
  CaptureLock lock(state_.mutex);
  if (is_current(pin) && state_.current().anchor == captured.anchor) files_.tail.forget_frames();
  return true;
}

// SQLite restarts the WAL if a writer begins while all frames are in the file, and no reader uses them.
Status Checkpointer::make_restart_possible(WalPin& pin) {
  const auto wait_no_more = [&]() NO_THREAD_SAFETY_ANALYSIS {
    no_wait_until_ns_ = env_.clock.monotonic_ns() + kAfterVainWait.count() * kNsPerMs;
    return Status();
  };
  for (int pass = 0; pass < kPassesMax; ++pass) {
    const std::optional<WalProgress> progress = TRY(pin.index());
    if (!progress || wal_bytes(progress->header, progress->header.max_frame) < env_.plain->wal_bytes_max / 2) return {};
    if (progress->frames_left() == 0) return {};
    const bool is_full = wal_bytes(progress->header, progress->header.max_frame) >= env_.plain->wal_bytes_max;
    if (is_full || (pass > 0 && progress->frames_left() <= kFewFrames)) break;
    TRY(copy_captured(pin, false));
  }
  TRY(pin.refuse_checkpoints());
  const HeldLock writers = TRY(pin.lock_writers());
  bool is_complete = TRY(copy_captured(pin, true));
  const Runtime::TimePoint until = env_.runtime->now() + kReadersWaitMax;
  while (!is_complete || TRY(pin.has_wal_readers())) {
    if (env_.runtime->now() >= until) return wait_no_more();
    env_.runtime->sleep_for(kReadersPause);
    if (!is_complete) is_complete = TRY(copy_captured(pin, false));
  }
  return {};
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
Status Checkpointer::shrink_wal(WalPin& pin) {
  const auto is_oversized = [&]() -> Result<bool> {
    const std::optional<WalProgress> progress = TRY(pin.index());
    if (!progress || progress->header.max_frame == 0) return false;
    return kWalHeaderBytes + wal_bytes(progress->header, progress->header.max_frame) <= env_.plain->wal_bytes_max &&
           TRY(pin.wal().info()).size_bytes > 2 * env_.plain->wal_bytes_max;
  };
  if (!TRY(is_oversized())) return {};
  const HeldLock writers = TRY(pin.lock_writers());
  return TRY(is_oversized()) ? pin.wal().truncate(env_.plain->wal_bytes_max) : Status();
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
  if (!TRY(pin.cut_if_alone(progress->header, 0))) return {};
  ControlPoint point = state_.current();
  point.anchor = WalAnchor();
  state_.advance(point);
  files_.tail.set_anchor(point.anchor);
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
  if (state_.is_replica) {
    finished = finish_replica();
  } else if (files_.pin && mutex_.try_lock()) {
    finished = finish_primary(*files_.pin);
    files_.pin->allow_checkpoints();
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
  const Status retired = retire(*files_.pin);
  files_.pin.reset();
  mutex_.unlock();
  if (!retired.ok()) env_.log.warning("checkpoint failed").kv("database", state_.paths.name()).error(retired.error());
  return {};
}

Status Checkpointer::retire(WalPin& pin) {
  // Before the look at the name: if no file has it then, all these frames are the old file's.
  const std::optional<WalProgress> progress = TRY(pin.index());
  const FileChange change = TRY(pin.check_file());
  // Nothing tells whether a file that was written in place still needs the frames.
  if (!progress || change == FileChange::kWritten) return {};
  const WalIndexHeader& header = progress->header;
  if (change == FileChange::kReplaced && header.anchor() != state_.current().anchor &&
      TRY(pin.wal().info()).mtime_ns > TRY(env_.files.info(state_.paths.database())).ctime_ns) {
    return {};  // a connection has written them to the new file
  }
  if (progress->frames_left() != 0 && TRY(pin.database().has_name())) {
    TRY(pin.refuse_checkpoints());
    if (!TRY(pin.backfill(header.anchor(), header.size_pages))) return {};
  }
  TRY(pin.cut_if_alone(header, 0));
  return {};
}

}  // namespace litefs

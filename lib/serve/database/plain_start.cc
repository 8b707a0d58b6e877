// While no node ran, applications may have committed, checkpointed and restarted the WAL any number of times. They go
// on during the start, and must not notice it.
//
// 1. The file is brought into WAL mode, and pinned. From here on the file and the WAL's frames stay as they are.
// 2. If this node captured last, in this boot of the machine, writers go on. If the WAL continues from the anchor, its
//    commits are captured one by one. Otherwise all pages are compared, and the difference is one transaction.
// 3. In any other case the node takes WAL_WRITE, and finds the position by the WAL's end or by the content. Then the
//    database is a replica's, with the rest of its log applied. On a primary a promotion follows.
//
// A crash after any step leaves what the next start begins with anyway.
#include "serve/database/plain_start.h"

#include <sys/stat.h>

#include <algorithm>

#include "db/files/companion_owners.h"
#include "db/state/set_aside.h"
#include "serve/database/checkpointer.h"
#include "serve/database/mixed_file.h"
#include "serve/database/other_engines.h"

namespace litefs {

Status PlainStart::run() {
  // Another program may have changed the file under a commit that waited. The log and the files decide that commit, as
  // after a crash, and the replicas that hold it back have to hear the outcome.
  const bool had_waiting_commit = state_.control().log_uncommitted && !state_.control().applied_last;
  parts_.recorder.forget_prepared();
  parts_.wal.release_withheld();
  TRY(prepare());
  if (TRY(env_.files.exists(paths_.database()))) {
    files_.noted_removal.forget();
  } else if (settings_.is_running && state_.control().applied_last && state_.current().size_pages != 0) {
    files_.noted_removal.note(state_.received(), files_.place);
  }
  // A crash may have come between the mark and the file's removal, or the configuration may name the databases now.
  if (state_.received() != Position() || !env_.sharing.choice.finds_by_use) TRY(end_set_aside(env_.files, paths_));
  if (TRY(env_.files.exists(set_aside_path(paths_))))
    return start_without_file(Error(ErrorCode::kNotFound, "it was set aside"));
  const bool has_content = state_.current().size_pages != 0;
  // A replica keeps its databases in WAL mode, whatever the configuration says.
  const bool may_switch = plain_.switches_to_wal || (has_content && settings_.epoch.value == 0);
  WalSwitch wal_mode(state_, parts_.super, plain_,
                     {.may_switch = may_switch, .is_patient = settings_.is_patient, .was_lent = settings_.was_lent});
  Status started = OtherEngines(env_.files, env_.data_dir, paths_.name()).check_not_turso();
  if (started.ok()) started = clear_companions(env_, paths_);
  if (started.ok()) started = wal_mode.run();
  if (started.ok()) started = start_with_file(wal_mode);
  if (started.ok() && had_waiting_commit && env_.observer.has_followers()) state_.tell_commits();
  if (started.ok() || state_.life.is_open() || !state_.status.not_stopped().ok()) return started;
  parts_.replica.end_writer();
  write_lock_.reset();
  // The file was unlinked during this start, so the pin is the last way to its content.
  const Result<bool> has_name = files_.pin ? files_.pin->database().has_name() : Result<bool>(true);
  if (has_name.ok() && !has_name.value() && state_.current().size_pages != 0) checkpointer_.let_go_unshared();
  files_.close();
  return start_without_file(started.error());
}

Status PlainStart::prepare() {
  missing_.begin_start();
  state_.start_epoch = settings_.epoch;
  ControlState control = state_.control();
  const bool is_of_this_run = settings_.is_running || control.current.size_pages == 0;
  state_.epoch = is_of_this_run ? std::max(settings_.epoch, state_.last_epoch()) : state_.last_epoch();
  was_shown_ = control.applied_last == kAppliedAndShown;
  if (settings_.epoch.value == 0 && !control.applied_last && (state_.control_rebuilt || settings_.is_running)) {
    control.applied_last = 1;  // what the log does not know is no transaction of a replica's
  }
  // A file of this name may be the next database by now.
  if (!control.applied_last && control.planned_kind == PlannedKind::kRemove) control.planned_kind = PlannedKind::kNone;
  state_.store(control);
  state_.life.on(state_.control().applied_last ? Life::kReplay : Life::kRecover);
  TRY(recovery_.finish_file_changes());
  parts_.replica.end_writer();
  control = state_.control();
  const bool is_known = state_.control_existed() || (settings_.is_running && !state_.control_rebuilt);
  const bool has_prepared = control.log_uncommitted && !control.applied_last;
  sums_hold_ = is_known && control.boot == state_.boot_hash && !control.sums_in_doubt && !has_prepared &&
               TRY(repair_.sums_follow_log());
  return {};
}

Status PlainStart::start_with_file(WalSwitch& wal_mode) {
  const std::shared_ptr<WalPin> pin = TRY(WalPin::take(env_.files, *env_.runtime, paths_.database()));
  wal_mode.release_transactions();
  // The pin of a file with a rollback journal would keep all writers out for good.
  TRY(wal_mode.check_same_file(pin->file_as_left()));
  files_.pin = pin;
  // A file that was written a moment ago would keep its time if it were overwritten now.
  const bool is_young = time_until_writes_show(env_.clock, pin->file_as_left()).count() != 0;
  if (is_young && settings_.epoch.value != 0 && !files_.at_rest_as_noted())
    static_cast<void>(pin->backdate_file().ok());
  TRY(drop_stale_wal());
  TRY(files_.tail.refresh());
  parts_.wal_index.succeed();
  {
    const HeldLock generation = TRY(pin->lock_generation());
    const OnDisk disk = TRY(look_at_files(state_, files_));
    if (!disk.file_exists) return Error(ErrorCode::kBusy, "its file has just been removed");
    has_stand_in_ = TRY(is_mixed_file(state_, disk)) ||
                    TRY(missing_.is_stand_in(disk, settings_.is_running && settings_.epoch.value != 0));
    if (has_stand_in_) return missing_.error();
    sums_hold_ = sums_hold_ && !state_.control().sums_in_doubt;
    if (state_.control().file_suspect || state_.control().wal_in_file) TRY(check_backfilled_pages(disk));
    if (!sums_hold_) sums_hold_ = is_as_left_before_boot(disk);
    const bool is_new = state_.current().size_pages == 0 && state_.received() == state_.current().position;
    const bool is_other_boot = state_.control().boot != state_.boot_hash;
    // The file was put in the place of a backup's state (backup/bootstrap/staging.h), so there is no log to apply.
    const bool is_placed = state_.control().sums_in_doubt && !state_.log().last() && !is_other_boot;
    if (!state_.control().applied_last && (sums_hold_ || is_new || is_placed)) {
      TRY(capture_missed_commits(disk));
      begin_capturing();
      return {};
    }
    TRY(take_write_lock());
    const OnDisk locked = TRY(look_at_files(state_, files_));
    const Status found = find_position(locked);
    if (!found.ok() && found.error().code() != ErrorCode::kDiverged) return found.error();
    if (!found.ok()) {
      was_shown_ = false;
      TRY(parts_.divergence.mark_diverged(found.error().message()));
    }
    if (is_other_boot) TRY(recovery_.cut_behind_wal_end(locked));
  }
  files_.writer = TRY(parts_.replica.open_writer(state_.control().page_size, std::move(write_lock_)));
  return begin_applying();
}

// The node keeps a WAL that SQLite's last close would have removed. If the file had all its frames and is another one
// now, they must not be laid over it.
Status PlainStart::drop_stale_wal() {
  const std::optional<WalProgress> progress = TRY(files_.pin->index());
  if (!progress || progress->header.max_frame == 0 || progress->header.anchor() != state_.current().anchor) return {};
  if (!state_.control().wal_in_file || files_.at_rest_as_noted()) return {};
  if (!sums_hold_ && !TRY(missing_.is_accepted())) return {};
  TRY(files_.pin->cut_if_alone(progress->header, 0));
  return {};
}

// Connections read the pages of checkpointed frames from the file, and the next recovery reads them from the WAL. If
// another program has overwritten the file, the database has two contents.
Status PlainStart::check_backfilled_pages(const OnDisk& disk) {
  const std::optional<WalProgress> progress = TRY(files_.pin->index());
  if (!progress || progress->backfilled == 0 || files_.at_rest_as_noted()) return {};
  Bytes in_file(disk.page_size);
  Bytes in_wal(disk.page_size);
  return disk.frames.for_each([&](Pgno pgno) NO_THREAD_SAFETY_ANALYSIS -> Status {
    if (disk.frames.get(pgno) > progress->backfilled || pgno > disk.size_pages) return {};
    TRY(files_.read_file_page(pgno, in_file));
    TRY(disk.read(pgno, in_wal));
    if (in_file == in_wal) return {};
    // For drop_stale_wal(): the last connection may leave the WAL behind, and a new index forgets the checkpoint.
    ControlState control = state_.control();
    if (!control.wal_in_file && progress->frames_left() == 0 && progress->header.anchor() == control.current.anchor) {
      control.wal_in_file = true;
      state_.store(control);
    }
    return Error(ErrorCode::kBusy, "its file was overwritten while connections were open: close all of them");
  });
}

// A power cut may have undone the WAL's truncation, or taken its end.
bool PlainStart::is_as_left_before_boot(const OnDisk& disk) {
  const ControlState& control = state_.control();
  if (control.sums_in_doubt || control.log_uncommitted || control.file_suspect) return false;
  const WalAnchor& anchor = control.current.anchor;
  const bool is_own_wal = disk.end.frame == 0 || (disk.end.salts == anchor.salts && disk.end.frame >= anchor.frame);
  return is_own_wal && recovery_.at_rest_with_sums();
}

// Whether the WAL still has every frame that was committed after the captured state.
Result<bool> PlainStart::continues_anchor(const OnDisk& disk) {
  const ControlState& control = state_.control();
  const WalAnchor anchor = control.current.anchor;
  if (control.file_suspect || control.current.size_pages == 0) return false;
  if (disk.end.frame != 0 && disk.end.salts == anchor.salts && anchor.frame != 0) {
    if (disk.end.frame == anchor.frame)
      return disk.end == anchor && (!control.wal_in_file || files_.at_rest_as_noted());
    return disk.end.frame > anchor.frame && TRY(disk.frame_checksum(anchor.frame)) == anchor.checksum;
  }
  // The salts of a later generation do not tell whether the one before had more frames. The file does: a generation
  // ends only after a checkpoint.
  return control.wal_in_file && files_.at_rest_as_noted();
}

Status PlainStart::capture_missed_commits(const OnDisk& disk) {
  const ControlPoint before = state_.current();
  if (!sums_hold_ && before.size_pages != 0) {
    TRY(parts_.recorder.forget_failed(recovery_.find_by_content(disk)));
    files_.tail.set_anchor(disk.end);
  } else if (TRY(continues_anchor(disk))) {
    files_.tail.set_anchor(before.anchor.frame != 0 ? before.anchor : WalAnchor());
  } else if (before.size_pages == 0) {
    // Else a power cut may leave a log without a file.
    TRY(files_.pin->database().sync());
    TRY(env_.files.sync_directory(directory_of(paths_.database())));
    TRY(parts_.recorder.forget_failed(parts_.adoption.adopt_content(disk)));
    files_.tail.set_anchor(disk.end);
  } else {
    env_.log.info("the file may have changed while the node did not follow it; comparing all pages")
        .kv("database", paths_.name());
    parts_.wal.suspect_file(true);
    // Replicas keep the last state of a database that a record replaces.
    const bool replaces = files_.was_unlinked || disk.page_size != state_.control().page_size;
    const Doubt doubt = settings_.is_overwritten && !replaces ? Doubt::kDamage : Doubt::kNone;
    TRY(parts_.recorder.forget_failed(parts_.adoption.record_content(disk, replaces, doubt)));
    files_.tail.set_anchor(disk.end);
  }
  files_.was_unlinked = false;
  parts_.wal.suspect_file(false);
  // What applications have checkpointed, they may overwrite as soon as this start lets go of the generation.
  TRY(parts_.wal.drain_locked(true));
  return state_.current().position == before.position || before.size_pages == 0 ? Status() : state_.sync_log();
}

Status PlainStart::take_write_lock() {
  write_lock_ = TRY(env_.lock_provider.open(paths_.name()));
  TRY(write_lock_->try_lock(LockFile::kDatabase, kSharedFirst, kSharedSize, LockKind::kShared));
  const Status taken = files_.pin->hand_over_writing(*write_lock_);
  return taken.ok() ? taken : taken.error().with_context("a connection is writing");
}

// kDiverged: an application has written to a replica.
Status PlainStart::find_position(const OnDisk& disk) {
  ControlState control = state_.control();
  if (control.applied_last && control.current.size_pages == 0 && settings_.epoch.value == 0) {
    control.current.size_pages = disk.size_pages;
    control.sums_in_doubt = true;
    state_.store(control);
    state_.give_id();
    return Error(ErrorCode::kDiverged, env_.sharing.choice.finds_by_use
                                           ? "it has been an ordinary file so far, or was made on this replica"
                                           : "an application has made it on a replica");
  }
  if (sums_hold_ && control.applied_last && !control.file_suspect) {
    const bool is_planned = control.planned_kind == PlannedKind::kWal && disk.end == control.planned.anchor;
    if (is_planned && TRY(repair_.follow_planned())) return {};
    // While the WAL has frames, each commit moves its end. Without frames only a checkpoint has left a trace.
    const bool has_end = disk.end.frame != 0 && disk.end == control.current.anchor;
    const bool is_untouched = files_.at_rest_as_noted();
    const bool is_empty = disk.end.frame == 0 && (control.current.anchor.frame == 0 || control.wal_in_file);
    if ((has_end && (is_untouched || control.clean_mtime_ns == 0)) || (is_empty && is_untouched)) return {};
  }
  TRY(recovery_.find_by_content(disk));
  parts_.wal.suspect_file(false);
  return {};
}

Status PlainStart::start_without_file(const Error& why) {
  const ErrorCode code = why.code();
  const bool is_gone = code == ErrorCode::kNotFound;
  const bool is_garbage = code == ErrorCode::kInvalid || code == ErrorCode::kCorrupt;
  const bool is_primary = settings_.epoch.value != 0;
  if (is_primary && is_gone && missing_.is_awaited()) return missing_.stop();
  if (has_stand_in_ || (state_.current().size_pages != 0 && !(is_gone && TRY(recovery_.follow_drop())))) {
    if (!is_gone && !is_garbage) return code == ErrorCode::kUnsupported ? Error(ErrorCode::kBusy, why.message()) : why;
    const Result<FileInfo> there = env_.files.info(paths_.database());
    if (is_primary && is_garbage) return Error(ErrorCode::kBusy, why.message());
    if (!is_primary) {
      was_shown_ = false;
      TRY(repair_.salvage(why.message(), missing_.stand_in_checksum()));
      state_.life.on(Life::kReplay);
    } else if (has_stand_in_ || !settings_.is_running || files_.place.is_lost()) {
      return missing_.stop();
    } else if (sums_hold_ && !state_.control().applied_last && there.ok() && S_ISREG(there.value().mode)) {
      env_.log.info("an application has emptied the database's file").kv("database", paths_.name());
      TRY(parts_.recorder.record_no_pages(0, WalAnchor()));
    } else if (there.ok() && S_ISREG(there.value().mode)) {
      return Error(ErrorCode::kBusy, why.message());
    }
    // Else the housekeeper records the deletion, if the directory is still the right one. It removes what was followed.
    if (!there.ok()) TRY(files_.tail.refresh());
    files_.was_unlinked = is_primary && !there.ok();
  }
  // With an elected lease every node starts as a replica, also the one that brings a cluster its first data.
  if (code == ErrorCode::kBusy && !is_primary && !state_.control().applied_last) return why;
  if (is_primary && !state_.control().applied_last && state_.received() == state_.current().position) {
    begin_capturing();
  } else {
    TRY(begin_applying());
  }
  return is_gone || code == ErrorCode::kInvalid ? Status() : Error(ErrorCode::kBusy, why.message());
}

void PlainStart::begin_capturing() {
  files_.bar_writers();
  state_.epoch = settings_.epoch.value != 0 ? settings_.epoch : std::max(state_.last_epoch(), Epoch{1});
  state_.start_epoch = state_.epoch;
  parts_.replica.set_shown(true);
  parts_.wal.set_wal_open(true);
  parts_.wal.note_application_sync();
  state_.life.on(Life::kOpen);
  state_.life.on(Life::kServe);
  state_.publish_status();
  env_.observer.changed(paths_.name());
}

Status PlainStart::begin_applying() {
  TRY(repair_.log_meets_files());
  files_.close();
  state_.life.on(Life::kDemote);
  state_.start_epoch = Epoch();
  parts_.applier.forget_cursor();
  parts_.replica.take_shown(was_shown_);
  if (settings_.is_running) parts_.replica.keep_shown();
  if (files_.writer) {
    parts_.replica.use_writer();
  } else {
    state_.advance(state_.current());
  }
  state_.life.on(Life::kOpen);
  if (settings_.epoch.value != 0) return Promotion(parts_).begin_capture(settings_.epoch);
  TRY(parts_.applier.attach());
  state_.life.on(Life::kServe);
  return {};
}

}  // namespace litefs

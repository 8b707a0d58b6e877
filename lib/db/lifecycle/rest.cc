#include "db/lifecycle/rest.h"

#include <sys/stat.h>

#include "db/capture/lineage.h"
#include "db/lifecycle/missing_file.h"

namespace litefs {

bool Rest::begin() {
  if (state_.resting) return true;
  // On a replica the node itself has the file open, to lock it.
  if (!env_.evicts() || !state_.started || (file_open_ && !state_.is_replica)) return false;
  // An opener says first that the file is open, and asks then whether the database is awake: either it is seen here, or
  // it waits for the mutex, and ends the rest.
  state_.awake = false;
  const bool rests = begin_if_idle();
  state_.awake = !rests;
  return rests;
}

bool Rest::begin_if_idle() {
  if (!state_.is_replica) clear_journal_stamp();
  if (!is_settled()) return false;
  if (!(env_.plain ? park() : state_.is_replica ? replica_is_idle() : primary_is_idle())) return false;
  note_lineage(state_, files_);
  rest();
  if (env_.plain) env_.observer.changed(paths_.name());  // the front end watches for the next commit
  return true;
}

bool Rest::park() {
  if (!state_.status.not_stopped().ok() || !records_.is_idle() || !recorder_.is_idle()) return false;
  const Result<bool> parked = parking_.begin();
  if (!parked.ok()) env_.log.debug("no rest yet").kv("database", paths_.name()).error(parked.error());
  return parked.ok() && parked.value();
}

void Rest::rest() {
  close_files();
  state_.resting = true;
  state_.awake = false;
  if (env_.holds_files) env_.holds_files(paths_.name(), false);
  // A replica's is ready as soon as it can be attached.
  const DatabaseState was = state_.status.state();
  if (was == DatabaseState::kOpening || was == DatabaseState::kFenced) {
    state_.status.set_state(DatabaseState::kReady, "");
  }
}

// A look at a journal whose writes are not seen may have come between its transaction's capture and its end. Then
// control still has its stamp.
void Rest::clear_journal_stamp() {
  if (state_.control().journal_stamp == 0 || !journal_.is_idle()) return;
  const Status followed = journal_.follow();
  if (!followed.ok()) env_.log.debug("no rest yet").kv("database", paths_.name()).error(followed.error());
}

bool Rest::begin_at_start(bool replica) {
  if (!env_.locked_elsewhere || !is_settled() || !is_as_left(replica)) return false;
  state_.is_replica = replica;
  if (replica) {
    replica_.take_shown(state_.control().applied_last == kAppliedAndShown);
  } else {
    replica_.set_shown(true);
    wal_.set_wal_open(false);
  }
  state_.publish_status();
  rest();
  return true;
}

// What a recovery would find out, but for a replica's WAL: that is looked at when the rest ends.
bool Rest::is_as_left(bool replica) {
  const ControlState& state = state_.control();
  const bool known = state_.control_existed() && state.boot == state_.boot_hash && !state_.control_rebuilt;
  if (!known || (state.applied_last != 0) != replica) return false;
  // Control would have to say so anew.
  if (state.applied_last == kAppliedAndShown && state.current.size_pages == 0) return false;
  std::vector<std::string> others = {paths_.journal(), paths_.copying(), paths_.load(), paths_.former()};
  if (!replica) others.insert(others.end(), {paths_.wal(), paths_.shm()});
  for (const std::string& path : others) {
    const Result<bool> there = env_.files.exists(path);
    if (!there.ok() || there.value()) return false;
  }
  if (state.current.size_pages != 0) return files_.at_rest_as_noted();
  const Result<bool> there = env_.files.exists(paths_.database());
  return there.ok() && !there.value();
}

// Whether nothing is under way or in doubt that control would have to tell a start of.
bool Rest::is_settled() {
  if (MissingFile(state_, files_).is_awaited()) return false;  // a promotion must stop it
  const ControlState& state = state_.control();
  const std::optional<LogEntryInfo> last = state_.log().last();
  return state.planned_kind == PlannedKind::kNone && !state.sums_in_doubt && !state.file_suspect &&
         state.journal_stamp == 0 && (!last || last->position == state.current.position);
}

bool Rest::primary_is_idle() {
  wal_at_rest_.reset();
  if (file_open_ || !journal_.is_idle() || !wal_.is_idle() || !foreign_.is_idle() || !recorder_.is_idle()) return false;
  if (!super_.elsewhere().empty()) return false;
  const Result<bool> hot = files_.journal_is_hot_now();
  if (!hot.ok() || hot.value()) return false;
  if (!wal_is_idle()) return false;
  if (wal_at_rest_) return true;
  if (state_.current().size_pages != 0) {
    // SQLite cuts a file after the transaction that has made it smaller.
    if (!files_.at_rest_as_noted() && !journal_.were_writes_unseen()) files_.note_at_rest(files_.sync());
    return files_.at_rest_as_noted();
  }
  const Result<FileInfo> there = env_.files.info(paths_.database());
  return there.ok() ? there.value().size_bytes == 0 : there.error().code() == ErrorCode::kNotFound;
}

// Applications that only read leave an empty WAL, and those that were killed one with commits. Whether all of it is
// captured, and no application has it open.
bool Rest::wal_is_idle() {
  if (!files_.tail.has_wal() && !files_.tail.refresh().ok()) return false;
  if (!files_.tail.has_wal()) return true;
  if (!wal_.is_all_captured()) return false;
  const Result<FileInfo> wal = files_.tail.wal()->info();
  if (!wal.ok() || wal.value().links == 0) return false;
  if (!files_.in_wal_mode()) return true;
  if (state_.current().size_pages == 0 || foreign_.may_hide_past_wal() || !state_.sync_log().ok()) return false;
  // After a power cut the file alone is not the database.
  static_cast<void>(files_.sync());
  files_.note_at_rest(false);
  wal_at_rest_ = wal.value();
  return true;
}

bool Rest::replica_is_idle() {
  if (!records_.is_idle()) return false;
  if (state_.current().size_pages == 0) return true;
  if (files_.writer) {
    // A copy of the file alone is whole, also while nobody looks after it.
    if (files_.writer->frames_to_checkpoint() != 0 && !(in_file_ == files_.writer->end())) {
      const Result<CheckpointOutcome> moved = applier_.checkpoint();
      if (!moved.ok() || moved.value().backfilled != moved.value().max_frame) return false;
    }
    in_file_ = files_.writer->end();
    const Result<bool> alone = files_.writer->is_alone();
    if (!alone.ok() || !alone.value()) return false;
    replica_.end_writer();
  }
  files_.note_at_rest(files_.sync());
  return true;
}

void Rest::close_files() {
  files_.close();
  journal_.unseen_journal().release();
  recorder_.release();
  wal_.release();
  foreign_.forget_trace();
  applier_.release();
  state_.close_files();
  state_.started = false;
}

Status Rest::end() {
  // Before files are opened, so that no other database is taken for the one to make room for this one.
  if (env_.holds_files) env_.holds_files(paths_.name(), true);
  Status opened = state_.open_files();
  const bool are_lost =
      !opened.ok() && (opened.error().code() == ErrorCode::kNotFound || opened.error().code() == ErrorCode::kCorrupt);
  if (are_lost) return state_.stop_with(go_on(opened.error()));
  if (opened.ok()) {
    state_.check_sums();
    state_.started = true;
    // A program that uses the real file and the mount's applications would not see each other's locks.
    opened = files_.try_guard();
  }
  if (opened.ok()) {
    state_.resting = false;
    if (!env_.plain && has_other_role()) return Error(ErrorCode::kDiverged, "the node has another role now");
    opened = env_.plain ? parking_.end() : state_.is_replica ? open_as_replica() : open_as_primary();
  }
  if (opened.ok() || opened.error().code() == ErrorCode::kDiverged) return opened;
  return go_on(opened.error());
}

bool Rest::has_other_role() { return (state_.control().applied_last != 0) != state_.is_replica; }

Error Rest::go_on(const Error& why) {
  if (state_.status.info().is_missing) return why;
  replica_.end_writer();
  close_files();
  state_.resting = true;
  if (env_.holds_files) env_.holds_files(paths_.name(), false);
  return why.with_context("'" + paths_.name() + "' cannot be opened again now");
}

// Whether programs that were killed have left more beside the file than a comparison of it finds: a transaction to be
// rolled back, or commits in a WAL; or a recovery of that has failed.
Result<bool> Rest::needs_recovery() {
  if (!is_settled() || TRY(files_.journal_is_hot_now())) return true;
  if (state_.current().size_pages == 0) {
    const Result<FileInfo> there = env_.files.info(paths_.database());
    return there.ok() && S_ISREG(there.value().mode) && there.value().size_bytes != 0;
  }
  if (!files_.in_wal_mode()) return false;
  const FileInfo wal = TRY(files_.tail.wal()->info());
  const bool is_as_left = wal_at_rest_ && wal.is_same_file(*wal_at_rest_) && wal.mtime_ns == wal_at_rest_->mtime_ns &&
                          wal.size_bytes == wal_at_rest_->size_bytes;
  return !is_as_left || !files_.at_rest_as_noted();
}

Status Rest::open_as_primary() {
  if (MissingFile missing(state_, files_); state_.current().size_pages != 0 && missing.is_gone()) return missing.stop();
  files_.tail.set_anchor(state_.current().anchor);
  TRY(files_.tail.refresh());
  foreign_.begin();
  if (TRY(needs_recovery())) {
    const std::string what = "a program has written the file past the mount, and has not ended in order";
    // Whoever has it open may have read it.
    return file_open_ ? Error(ErrorCode::kBusy, what + ": close the database, so that it can be recovered")
                      : Error(ErrorCode::kDiverged, what);
  }
  if (state_.current().size_pages == 0 || files_.at_rest_as_noted()) return {};
  env_.log.warning("the file was changed past the mount while nobody had it open there").kv("database", paths_.name());
  // Else applications would read the pages of before, and write to them.
  TRY(env_.observer.file_resized(paths_.name()));
  if (file_open_) {
    foreign_.note();  // it is compared when its users rest
    return {};
  }
  const Position before = state_.current().position;
  recorder_.begin();
  TRY(recorder_.forget_failed(journal_.capture_whole_file()));
  foreign_.note_outside_change(before);
  return {};
}

Status Rest::open_as_replica() {
  const ControlPoint current = state_.current();
  if (current.size_pages == 0) return {};
  const Error changed(ErrorCode::kDiverged, "the files were changed past the mount");
  if (state_.control().sums_in_doubt || !files_.at_rest_as_noted()) {
    in_file_.reset();
    TRY(env_.observer.file_resized(paths_.name()));
    return changed;
  }
  files_.writer = TRY(replica_.open_writer(state_.control().page_size));
  const WalAnchor end = files_.writer->end();
  if (!(end == current.anchor) && (end.frame != 0 || current.anchor.frame != 0)) {
    replica_.end_writer();
    return changed;
  }
  replica_.use_writer();
  return {};
}

}  // namespace litefs

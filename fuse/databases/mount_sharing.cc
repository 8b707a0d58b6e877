#include "fuse/databases/mount_sharing.h"

#include <sys/stat.h>

#include "db/lifecycle/database_parts.h"
#include "db/lifecycle/recovery.h"

namespace litefs {

Sharing mount_sharing(std::optional<uint32_t> uid, std::optional<uint32_t> gid) {
  return {.make = [](DatabaseParts& parts) { return std::make_unique<MountSharing>(parts); },
          .uses_real_files = false,
          .tells_of_wal_close = true,
          .finds_writes_past_wal = true,
          .keeps_directory = true,
          .evicts = true,
          .replica_uid = uid,
          .replica_gid = gid};
}

void MountSharing::start_evicted(Epoch epoch) {
  if (!fence_.close(epoch.value == 0).ok()) return;
  CaptureLock lock(state_.mutex);
  if (state_.life.is_started()) return;
  if (epoch.value != 0) state_.start_epoch = state_.epoch = epoch;
  begin_evicted(epoch.value == 0);
}

// A mount goes on showing the directory with which it began.
Status MountSharing::restart_missing() {
  return files_.place.is_lost() ? state_.status.not_stopped() : FileSharing::restart_missing();
}

// The mount sees each deletion, so a file that has gone otherwise is missing.
Result<bool> MountSharing::take_removal(std::optional<int64_t> /*seen_ns*/) {
  if (!parts_.removal.has_content() || TRY(env_.files.exists(paths_.database()))) return false;
  return parts_.removal.stop_missing();
}

bool MountSharing::evict() {
  // On a replica the node itself has the file open, to lock it.
  if (state_.life.is_replica()) return evict_if([this]() NO_THREAD_SAFETY_ANALYSIS { return replica_is_idle(); });
  return !is_file_open && evict_if([this]() NO_THREAD_SAFETY_ANALYSIS { return primary_is_idle(); });
}

bool MountSharing::begin_evicted(bool replica) {
  // A replica's WAL is looked at when the rest ends.
  if (!is_settled() || !is_as_left(replica, replica)) return false;
  // An evicted database counts as synced, and a killed node may have left commits that no application has synced.
  if (state_.control().clean_unsynced && !(state_.log().open_files().ok() && state_.log().sync().ok())) return false;
  take_role_evicted(replica);
  return true;
}

bool MountSharing::primary_is_idle() {
  wal_at_rest_.reset();
  if (is_file_open || !parts_.journal.is_idle() || !parts_.wal.is_idle() || !parts_.foreign.is_idle() ||
      !parts_.recorder.is_idle())
    return false;
  if (!parts_.super.elsewhere().empty()) return false;
  const Result<bool> hot = files_.journal_is_hot_now();
  if (!hot.ok() || hot.value()) return false;
  if (!wal_is_idle()) return false;
  if (wal_at_rest_) return true;
  if (state_.current().size_pages != 0) {
    // SQLite cuts a file after the transaction that has made it smaller.
    if (!files_.at_rest_as_noted() && !parts_.journal.were_writes_unseen()) files_.note_at_rest(files_.sync());
    return files_.at_rest_as_noted();
  }
  const Result<FileInfo> there = env_.files.info(paths_.database());
  return there.ok() ? there.value().size_bytes == 0 : there.error().code() == ErrorCode::kNotFound;
}

// Applications that only read leave an empty WAL, and those that were killed one with commits. Whether all of it is
// captured, and no application has it open.
bool MountSharing::wal_is_idle() {
  if (!files_.tail.has_wal() && !files_.tail.refresh().ok()) return false;
  if (!files_.tail.has_wal()) return true;
  if (!parts_.wal.is_all_captured()) return false;
  const Result<FileInfo> wal = files_.tail.wal()->info();
  if (!wal.ok() || wal.value().links == 0) return false;
  if (!files_.in_wal_mode()) return true;
  if (state_.current().size_pages == 0 || parts_.foreign.may_hide_past_wal() || !state_.sync_log().ok()) return false;
  // After a power cut the file alone is not the database.
  static_cast<void>(files_.sync());
  files_.note_at_rest(false);
  wal_at_rest_ = wal.value();
  return true;
}

bool MountSharing::replica_is_idle() {
  if (!parts_.records.is_idle()) return false;
  if (state_.current().size_pages == 0) return true;
  if (files_.writer) {
    // A copy of the file alone is whole, also while nobody looks after it.
    if (files_.writer->frames_to_checkpoint() != 0 && !(in_file_ == files_.writer->end())) {
      const Result<CheckpointOutcome> moved = parts_.applier.checkpoint();
      if (!moved.ok() || moved.value().backfilled != moved.value().max_frame) return false;
    }
    in_file_ = files_.writer->end();
    const Result<bool> alone = files_.writer->is_alone();
    if (!alone.ok() || !alone.value()) return false;
    parts_.replica.end_writer();
  }
  files_.note_at_rest(files_.sync());
  return true;
}

Status MountSharing::reopen() {
  TRY(open_own_files());
  if (has_other_role()) return recover();
  const Status opened = state_.life.is_replica() ? open_as_replica() : open_as_primary();
  if (opened.ok()) return {};
  return opened.error().code() == ErrorCode::kDiverged ? recover() : stay_evicted(opened.error());
}

// As after a change while the node was stopped.
Status MountSharing::recover() {
  state_.life.on(Life::kClose);
  if (!state_.life.is_replica()) {
    Status recovered = has_other_role() ? files_.permissions.close_index_to_readers() : Status();
    if (recovered.ok()) recovered = Recovery(parts_).start_primary(state_.start_epoch);
    parts_.foreign.begin();
    // Else applications would read the pages of before.
    if (recovered.ok()) recovered = env_.observer.file_resized(paths_.name());
    return recovered.ok() ? recovered : Status(stay_evicted(recovered.error()));
  }
  const bool is_demoted = has_other_role() && parts_.replica.shown();
  const Position before = state_.current().position;
  if (Status recovered = Recovery(parts_).start_replica(); !recovered.ok()) {
    state_.life.on(Life::kDemote);
    return recovered;
  }
  parts_.replica.set_shown(parts_.replica.was_shown());
  if (is_demoted && state_.current().position == before) parts_.replica.go_on_showing();
  for (const char* suffix : {"", "-wal", "-shm"}) TRY(env_.observer.file_resized(paths_.name() + suffix));
  env_.observer.file_removed(paths_.name() + "-journal");
  TRY(parts_.applier.attach());
  if (!state_.status.exists() || parts_.replica.shown()) return {};
  return Error(ErrorCode::kBusy,
               "'" + paths_.name() + "' was changed past the mount: it is compared with the primary's");
}

bool MountSharing::has_other_role() { return (state_.control().applied_last != 0) != state_.life.is_replica(); }

// Whether programs that were killed have left more beside the file than a comparison of it finds: a transaction to be
// rolled back, or commits in a WAL; or a recovery of that has failed.
Result<bool> MountSharing::needs_recovery() {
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

Status MountSharing::open_as_primary() {
  if (MissingFile missing(state_, files_); state_.current().size_pages != 0 && missing.is_gone()) return missing.stop();
  files_.tail.set_anchor(state_.current().anchor);
  TRY(files_.tail.refresh());
  parts_.foreign.begin();
  if (TRY(needs_recovery())) {
    const std::string what = "a program has written the file past the mount, and has not ended in order";
    // Whoever has it open may have read it.
    return is_file_open ? Error(ErrorCode::kBusy, what + ": close the database, so that it can be recovered")
                        : Error(ErrorCode::kDiverged, what);
  }
  if (state_.current().size_pages == 0 || files_.at_rest_as_noted()) return {};
  env_.log.warning("the file was changed past the mount while nobody had it open there").kv("database", paths_.name());
  // Else applications would read the pages of before, and write to them.
  TRY(env_.observer.file_resized(paths_.name()));
  if (is_file_open) {
    parts_.foreign.note();  // it is compared when its users rest
    return {};
  }
  const Position before = state_.current().position;
  parts_.recorder.begin();
  TRY(parts_.recorder.forget_failed(parts_.journal.capture_whole_file()));
  parts_.foreign.note_outside_change(before);
  return {};
}

Status MountSharing::open_as_replica() {
  const ControlPoint current = state_.current();
  if (current.size_pages == 0) return {};
  const Error changed(ErrorCode::kDiverged, "the files were changed past the mount");
  if (state_.control().sums_in_doubt || !files_.at_rest_as_noted()) {
    in_file_.reset();
    TRY(env_.observer.file_resized(paths_.name()));
    return changed;
  }
  files_.writer = TRY(parts_.replica.open_writer(state_.control().page_size));
  const WalAnchor end = files_.writer->end();
  if (!(end == current.anchor) && (end.frame != 0 || current.anchor.frame != 0)) {
    parts_.replica.end_writer();
    return changed;
  }
  parts_.replica.use_writer();
  return {};
}

}  // namespace litefs

// The start of a database while other processes, and connections of this one, go on using its files: the process that
// ran the node has been killed, and another one takes over.
//
// What the dead process has promised holds on: no checkpoint has completed, and no WAL has been begun anew, cut or
// unlinked, that was not drained; no journal has been made final that was not captured. So on a primary
// - in WAL mode everything that is committed and not captured lies behind the anchor, as ever. It is drained, once
//   it is known whether an index is in use: by the lock that its users hold (kDmsByte).
// - in a rollback mode the log's end is the last final state of the file, but for one transaction: its record may be in
//   the log while its journal is still there. Its writer asks again, and nothing differs. Where the writer is dead too,
//   the next reader asks before it plays the journal back, and the journal is removed: the log decides, as replicas may
//   have the record. Only a transaction over several databases is played back then, in all of them, and what differs
//   takes it back on replicas. What was written before this start was not seen: the journal tells (add_unseen_writes).
//
// A replica's WAL has no writer but the dead process. Its end says which of the two states in control is the published
// one, or, where readers have checkpointed meanwhile, the content does. Readers keep their snapshots. A replacement of
// whole files goes on as it was begun.
//
// 1. Control must be of this boot and this role. Whatever else there may be is left to a start behind the fence
//    (recovery.cc). Nothing has been written yet.
// 2. On a primary, page sums and control follow the log. A replica finishes a replacement, becomes the WAL's writer,
//    and finds the published state. Control is stored last, so a crash repeats the step.
// 3. A primary captures what was committed meanwhile, under the old epoch. A replica applies what its log has beyond
//    the files. A crash here is an owner's death like any other.
#include "embed/takeover.h"

#include <sys/stat.h>

namespace litefs {

// For good: only where nobody else has the files can they be put right.
Error Takeover::cannot_take_over(const std::string& why) {
  Error busy(ErrorCode::kBusy, "'" + paths_.name() + "' cannot be taken over while it is in use: " + why +
                                   ". Close it in all processes, then start the node again");
  state_.life.on(Life::kBlock, busy.message());
  return busy;
}

Error Takeover::cannot_take_over_yet(const Error& why) {
  Error busy(ErrorCode::kBusy,
             "'" + paths_.name() + "' is in use so that it cannot be taken over at once: " + why.message());
  state_.life.on(Life::kBlock, busy.message());
  return busy;
}

// Whether control, page sums and log are what the dead owner had, and it was not about to replace whole files.
Status Takeover::check_own_files(bool replica) {
  const ControlState& state = state_.control();
  if (TRY(env_.files.exists(paths_.copying()))) return cannot_take_over("a copy was on its way into it");
  const bool planned = state.planned_kind != PlannedKind::kNone;
  if (planned && !replica) return cannot_take_over("its files were just being replaced");
  const bool log_ahead = state_.received() != state.current.position;
  if (state.current.size_pages == 0 && !log_ahead && !planned) return {};
  if (!state_.control_existed()) return cannot_take_over("its control file " + paths_.control() + " was lost");
  if (state.boot != state_.boot_hash) return cannot_take_over("it was last used before this start of the machine");
  if ((state.applied_last != 0) != replica) return cannot_take_over("the node was in the other role");
  if (state.sums_in_doubt && !replica)
    return cannot_take_over("its page sums " + paths_.sums() + " were lost, or were just being made");
  return {};
}

Status Takeover::start_primary(Epoch epoch) {
  if (state_.life.is(Life::kReplica)) state_.life.on(Life::kClose);  // it has never applied anything
  state_.life.on(Life::kRecover);
  parts_.replica.set_shown(true);
  state_.start_epoch = epoch;
  TRY(check_own_files(false));
  state_.epoch = state_.last_epoch();
  // The writer of a commit that waits in the WAL may live, and ask again.
  const bool is_prepared = state_.control().log_uncommitted && state_.received() != state_.current().position;
  if (is_prepared && WalAnchor::load(state_.log().last()->note.data()).frame != 0) {
    TRY(parts_.recorder.resume_prepared());
  } else if (!TRY(repair_.sums_follow_log())) {
    return cannot_take_over("its change log does not continue the state of its control file");
  }
  state_.life.on(Life::kOpen);
  state_.life.on(Life::kServe);
  const Status tail = parts_.wal.take_over();
  const Status journal = parts_.journal.take_over();
  if (Status stopped = state_.status.not_stopped(); !stopped.ok()) {
    state_.life.on(Life::kClose);
    return stopped;
  }
  // What could not be captured now is tried again with the next drain, or the next end of a transaction; so is an index
  // without a valid header, whose next user recovers it.
  for (const Status& taken : {tail, journal}) {
    if (!taken.ok())
      env_.log.warning("not all captured at the start").kv("database", paths_.name()).error(taken.error());
  }
  state_.epoch = epoch;
  env_.log.info("database taken over")
      .kv("database", paths_.name())
      .kv("position", position_text(state_.current().position));
  state_.publish_status();
  return {};
}

Status Takeover::cut_waiting_commit() {
  if (!state_.control().log_uncommitted || state_.received() == state_.current().position) return {};
  TRY(check_own_files(false));
  const WalAnchor waiting = WalAnchor::load(state_.log().last()->note.data());
  const std::unique_ptr<File> shm = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadOnly));
  if (waiting.frame == 0 || !shm) return {};
  // Whoever keeps one of these locks from us may be the writer.
  const std::unique_ptr<LockClient> locks = TRY(env_.lock_provider.open(paths_.name()));
  const Result<HeldLock> shared = take_shared(*locks);
  if (!shared.ok()) return {};
  const Result<WalWriteLocks> alone = lock_out_wal_writers(*locks);
  if (!alone.ok()) return {};
  // A commit that was published has had its acknowledgements.
  const std::optional<WalProgress> index = TRY(read_wal_progress(*shm));
  if (!index || index->header.max_frame >= waiting.frame) return {};
  const OnDisk disk = TRY(look_at_files(state_, files_));
  if (disk.end != waiting) return {};
  return TRY(env_.files.open(paths_.wal(), OpenMode::kReadWrite))
      ->truncate(disk.wal_header->frame_offset(waiting.frame));
}

Status Takeover::start_replica() {
  state_.life.on(Life::kDemote);
  TRY(check_own_files(true));
  const ControlState& state = state_.control();
  if (state_.received() != state.current.position && !state_.log().read_after(state.current.position).ok()) {
    return cannot_take_over("its change log does not continue the state of its control file");
  }
  Status taken = finish_file_change();
  if (taken.ok()) parts_.snapshot.partial().keep_load();
  if (taken.ok()) taken = SnapshotLoad::remove_files(env_.files, paths_.load());
  if (taken.ok() && state.current.size_pages != 0) taken = take_over_writer();
  if (!taken.ok()) {
    parts_.replica.end_writer();
    const ErrorCode code = taken.error().code();
    const bool for_good = code == ErrorCode::kDiverged || code == ErrorCode::kCorrupt || code == ErrorCode::kInvalid;
    return for_good ? cannot_take_over(taken.error().message()) : cannot_take_over_yet(taken.error());
  }
  if (Result<FileInfo> there = env_.files.info(paths_.database());
      state.current.size_pages == 0 && there.ok() && S_ISREG(there.value().mode) && there.value().size_bytes != 0) {
    return cannot_take_over("there is a file of this name that is not the node's");
  }
  files_.tail.forget();
  files_.file.reset();
  state_.life.on(Life::kOpen);
  // Others read it, and go on.
  parts_.replica.keep_shown();
  state_.epoch = state.current.position.epoch;
  state_.publish_status();
  env_.log.info("database taken over")
      .kv("database", paths_.name())
      .kv("position", position_text(state.current.position));
  Status caught_up = parts_.applier.catch_up();
  if (caught_up.ok()) {
    state_.life.on(Life::kServe);
  } else {
    state_.life.on(Life::kPrepare, caught_up.error().message());
  }
  return {};
}

// A replacement or removal of the database's file goes on as its owner would have gone on with it: connections on the
// old file get an error at their next statement.
Status Takeover::finish_file_change() {
  const ControlState state = state_.control();
  if (state.planned_kind == PlannedKind::kRemove) return parts_.replica.remove_files(state.planned.position);
  if (state.planned_kind != PlannedKind::kRename) return {};
  TRY(parts_.replica.finish_replacement());
  files_.writer = TRY(parts_.replica.open_writer(state.planned_page_size));
  TRY(position_by_content(state.planned_page_size, {state.planned}));
  env_.observer.file_created(paths_.name());
  parts_.replica.use_writer();
  return {};
}

// Becomes the WAL's writer, and finds out which state is the published one.
Status Takeover::take_over_writer() {
  if (files_.writer) return {};
  const ControlState state = state_.control();
  files_.writer = TRY(parts_.replica.open_writer(state.page_size));
  const WalAnchor end = files_.writer->end();
  const bool planned = state.planned_kind != PlannedKind::kNone;
  // A generation that has no commit yet leaves the file as the one before it. Another process that may have begun one
  // (a checkpoint with TRUNCATE) is only known to have done so after the last commit that control knows of.
  const bool begun = end.frame == 0 && (!planned || end.salts == state.planned.anchor.salts);
  const bool published = state.planned_kind == PlannedKind::kWal && end == state.planned.anchor;
  const bool known =
      !state.sums_in_doubt && (published ? TRY(repair_.follow_planned()) : end == state.current.anchor || begun);
  if (!known) TRY(position_by_content(state.page_size, {state.current, state.planned}));
  parts_.replica.use_writer();
  return {};
}

// Hashes what the database holds, whose only writer we are: it is one of the states that it may be in.
Status Takeover::position_by_content(uint32_t page_size, const std::vector<ControlPoint>& states) {
  const Pgno size_pages = files_.writer->size_pages();
  std::vector<Checksum> hashes(size_pages);
  const auto keep = [&](Pgno pgno, ByteView, Checksum hash) {
    hashes[pgno - 1] = hash;
    return Status();
  };
  const auto read = std::bind_front(&WalWriter::read_page, files_.writer.get());
  const Checksum sum = TRY(hash_pages(page_size, size_pages, read, keep));
  for (const ControlPoint& found : states) {
    if (found.position.checksum != sum || found.size_pages != size_pages) continue;
    TRY(state_.sums().reserve(size_pages));
    state_.doubt_sums();
    for (Pgno pgno = 1; pgno <= size_pages; ++pgno) state_.sums().set(pgno, hashes[pgno - 1]);
    state_.sums().shrink(size_pages);
    ControlState state = state_.control();
    // What was planned as a copy is in no log, and is another database.
    const bool copied = state.planned_kind == PlannedKind::kLoad || state.planned_kind == PlannedKind::kRename;
    if (copied && found == state.planned) {
      if (state.planned_kind == PlannedKind::kLoad) TRY(parts_.applier.clear_log());
      state.id = state.planned_id;
      state_.store(state);
    }
    state_.advance(found, page_size);
    return {};
  }
  return Error(ErrorCode::kDiverged, "its files are in no state that the node knows");
}

}  // namespace litefs

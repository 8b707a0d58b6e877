// A replica's database is in WAL mode, and the node is the WAL's only writer. So it can become a primary's under
// applications that read it:
//
// 1. A copy that has come in part is forgotten. All that the change log has beyond the files is brought into them.
// 2. It is found out where the WAL ends. No application has written there.
// 3. The control file says that this node captures.
// 4. The node gives back its locks. What applications commit from here on lies behind the end of step 2.
//
// A crash before step 3 leaves a replica's database, and one behind it a primary's. The next start takes up either, in
// either role, also while other processes go on using it.
#include "db/lifecycle/promotion.h"

#include "base/check.h"
#include "db/lifecycle/missing_file.h"

namespace litefs {

Status Promotion::begin_capture(Epoch epoch) {
  if (parts_.replica.is_on_loan())
    return Error(ErrorCode::kBusy, "an application has begun to write it on the replica");
  parts_.snapshot.abort_locked();
  parts_.snapshot.partial().discard();
  state_.set_log_uncommitted(false);
  TRY(parts_.applier.restore_removed_file());
  TRY(parts_.applier.attach());
  if (state_.current().size_pages == 0) {
    parts_.replica.keep_empty_file(nullptr);
    if (MissingFile missing(state_, files_); missing.is_awaited()) {
      state_.life.on(Life::kPromote);
      state_.start_epoch = epoch;
      return missing.stop();
    }
    become_primary(epoch, false);
    return {};
  }
  TRY(files_.open());
  if (files_.writer) files_.writer->end_probe();
  TRY(files_.permissions.close_index_to_readers());
  // It opens what the writer has open.
  TRY(files_.tail.refresh());
  const DatabaseEnvironment& env = state_.env;
  if (env.sharing.pins_wal) files_.pin = TRY(WalPin::take(env.files, *env.runtime, state_.paths.database()));
  if (files_.pin) TRY(files_.open());  // through the pin from now on
  const bool is_alone = TRY(files_.writer->is_alone());
  if (files_.pin && env.sharing.bars_writers(state_.paths.name())) TRY(files_.writer->share_write_lock());
  files_.bar_writers();
  become_primary(epoch, !is_alone);
  return {};
}

void Promotion::become_primary(Epoch epoch, bool wal_is_open) {
  CHECK_NE(epoch.value, 0u);
  CHECK(!parts_.snapshot.is_loading());
  CHECK(!state_.control().log_uncommitted);
  state_.life.on(Life::kPromote);
  state_.start_epoch = state_.epoch = epoch;
  parts_.replica.set_shown(true);
  ControlPoint point = state_.current();
  if (files_.writer) point.anchor = files_.writer->end();
  if (files_.pin && point.anchor.frame == 0) point.anchor = WalAnchor();
  files_.tail.set_anchor(point.anchor);
  // Somebody may have begun to open it. Who finds that no process has it locked says so.
  if (files_.writer) parts_.wal_index.succeed();
  // Those that have -wal open were not counted: the front end tells when the last one closes it.
  parts_.wal.set_wal_open(wal_is_open);
  parts_.wal.note_application_sync();
  state_.advance(point);
  parts_.replica.end_writer();
  parts_.applier.forget_cursor();
  parts_.foreign.begin();
  state_.life.on(Life::kServe);
  state_.env.observer.changed(state_.paths.name());  // opens may wait for this
}

}  // namespace litefs

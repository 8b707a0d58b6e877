#include "db/database.h"

#include "db/lifecycle/log_repair.h"

namespace litefs {

Result<std::shared_ptr<Database>> Database::open(const DatabaseEnvironment& environment, const std::string& name,
                                                 How how) {
  TRY(check_database_name(name));
  auto database = std::shared_ptr<Database>(new Database(environment, name));
  database->state_.self = std::shared_ptr<CommittedState>(database, &database->state_);
  CaptureLock lock(database->state_.mutex);
  // The front end comes back to a plain file that the node does not know, as when the disk has room again.
  const bool is_unknown = environment.plain && !TRY(environment.files.exists(database->paths().meta()));
  Status opened = LogRepair(database->state_, database->files_, database->applier_).open_own_files();
  if (opened.ok() && how != How::kClosed) opened = database->state_.open_files();
  if (how == How::kClosed && database->state_.is_open()) database->state_.close_files();
  if (!opened.ok() && (how == How::kNew || is_unknown)) {
    database->state_.remove_files();
    return opened.error();
  }
  if (!opened.ok()) static_cast<void>(database->state_.stop_with(opened.error()));  // shown, and refuses work
  database->files_.permissions.refresh();
  return database;
}

void Database::checkpoint_if_quiet() {
  if (!applier_.is_quiet()) return;
  CaptureLock lock(state_.mutex);
  if (state_.started && state_.is_replica && files_.writer && records_.is_idle()) applier_.try_checkpoint();
}

Status Database::update_position() {
  if (env_.plain && captures() && is_resting()) TRY(lifecycle_.plain().follow_file(false));
  if (!captures() || is_resting()) return {};
  const bool was_used = lifecycle_.take_used();
  const Status drained = wal_.drain(false);
  state_.used = was_used;
  return drained;
}

void Database::lend_write_lock() {
  if (!replica_.lends_write_lock()) return;
  CaptureLock lock(state_.mutex);
  if (files_.writer) files_.writer->lend();
}

void Database::take_permissions(const Permissions& permissions) {
  CaptureLock lock(state_.mutex);
  files_.permissions.take(permissions);
}

}  // namespace litefs

#include "db/database.h"

#include "db/lifecycle/log_repair.h"
#include "db/lifecycle/mount_sharing.h"
#include "db/lifecycle/plain_sharing.h"
#include "db/lifecycle/vfs_sharing.h"

namespace litefs {
namespace {

std::unique_ptr<FileSharing> make_sharing(DatabaseParts& parts) {
  if (parts.state.env.sharing.front_end == SharingTraits::kPlain) return std::make_unique<PlainSharing>(parts);
  if (parts.state.env.sharing.front_end == SharingTraits::kMount) return std::make_unique<MountSharing>(parts);
  return std::make_unique<VfsSharing>(parts);
}

}  // namespace

Database::Database(const DatabaseEnvironment& environment, const std::string& name)
    : parts_{.state{environment, name}}, sharing_(make_sharing(parts_)) {}

Result<std::shared_ptr<Database>> Database::open(const DatabaseEnvironment& environment, const std::string& name,
                                                 How how) {
  TRY(check_database_name(name));
  auto database = std::shared_ptr<Database>(new Database(environment, name));
  database->state_.self = std::shared_ptr<CommittedState>(database, &database->state_);
  CaptureLock lock(database->state_.mutex);
  // The front end comes back to a plain file that the node does not know, as when the disk has room again.
  const Result<bool> is_known =
      environment.sharing.finds_databases ? environment.files.exists(database->paths().meta()) : true;
  Status opened = LogRepair(database->state_, database->parts_.files, database->parts_.applier).open_own_files();
  const bool is_new = how == How::kNew || (is_known.ok() && !is_known.value());
  if (opened.ok() && (how != How::kClosed || is_new)) {
    opened = database->state_.open_files();
    // The start opens them again, and waits for free space.
    if (!opened.ok() && !is_new && opened.error().code() == ErrorCode::kNoSpace) opened = {};
  }
  if (how == How::kClosed && database->state_.is_open()) database->state_.close_files();
  if (!opened.ok() && is_new) {
    database->state_.remove_files();
    return opened.error();
  }
  if (!opened.ok()) static_cast<void>(database->state_.stop_with(opened.error()));  // shown, and refuses work
  database->parts_.files.permissions.refresh();
  return database;
}

void Database::checkpoint_if_quiet() {
  if (!parts_.applier.is_quiet()) return;
  CaptureLock lock(state_.mutex);
  if (state_.life.is(Life::kReplica) && parts_.files.writer && parts_.records.is_idle())
    parts_.applier.try_checkpoint();
}

Status Database::update_position() {
  if (captures() && is_resting()) TRY(sharing_->follow_file(false));
  if (!captures() || is_resting()) return {};
  const bool was_used = lifecycle_.take_used();
  const Status drained = parts_.wal.drain(false);
  state_.used = was_used;
  return drained;
}

void Database::lend_write_lock() {
  if (!parts_.replica.lends_write_lock()) return;
  CaptureLock lock(state_.mutex);
  if (parts_.files.writer) parts_.files.writer->lend();
}

void Database::take_permissions(const Permissions& permissions) {
  CaptureLock lock(state_.mutex);
  parts_.files.permissions.take(permissions);
}

}  // namespace litefs

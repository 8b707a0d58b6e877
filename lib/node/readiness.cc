#include "node/readiness.h"

#include "db/lifecycle/file_sharing.h"
#include "node/authority/decide.h"
#include "node/core/backup_control.h"
#include "node/core/files_control.h"
#include "node/failover/application_fitness.h"
#include "node/node.h"

namespace litefs {
namespace {

Status check_databases(Node& node, bool minds_fenced) {
  // Stopped and fenced databases are not evicted.
  for (const std::shared_ptr<Database>& database : node.store().open_ones()) {
    const DatabaseInfo info = database->info();
    const bool is_usable = !minds_fenced || (node.is_primary() && database->sharing().is_on_loan);
    if (info.state == DatabaseState::kStopped || (!is_usable && info.state == DatabaseState::kFenced)) {
      return Error(ErrorCode::kBusy, "'" + info.name + "' is " + database_state_name(info.state) + ": " + info.detail);
    }
    if (node.is_primary()) continue;
    if (info.diverged || info.position == kUnknownPosition) {
      return Error(ErrorCode::kBusy, "'" + info.name + "' differs from the primary's, and waits for its content");
    }
  }
  return {};
}

Status check_keeper(Node& node) {
  FilesControl* const keeper = node.environment().keeper;
  return keeper ? keeper->check_placed() : Status();
}

Status check_backup(Node& node) {
  BackupControl* const backup = node.environment().backup;
  return backup ? backup->check_uploads() : Status();
}

}  // namespace

Status check_ready(Node& node) {
  if (const std::optional<DiskTrouble> disk = node.disk().trouble()) return Error(ErrorCode::kBusy, disk->summary());
  if (node.node_file().is_superseded() && !node.is_primary() && !node.reaches_primary()) {
    return Error(ErrorCode::kBusy, kSupersededText);
  }
  if (!node.is_ready()) return Error(ErrorCode::kBusy, "this node is starting; /status says what it waits for");
  if (const Status backup = check_backup(node); !backup.ok() && backup.error().code() == ErrorCode::kDiverged)
    return Error(ErrorCode::kBusy, "this node's backup is refused: " + backup.error().message());
  TRY(check_databases(node, true));
  return check_keeper(node);
}

std::string healthy_text(Node& node) {
  if (const std::optional<DiskTrouble> disk = node.disk().trouble()) return "OK\n" + disk->summary();
  // The node stays ready, as the application's next start may wait for that.
  if (node.application().is_unhealthy) return "OK\nthe application fails application.health-url";
  return check_backup(node).ok() ? "OK" : "OK\nthe backup fails; 'litefs status' says why";
}

Status check_files_are_safe(Node& node) {
  // A primary's fenced file has the right content, and its commits are replicated as soon as the node can read it.
  if (node.options().program.serve.is_on) TRY(check_databases(node, !node.is_primary()));
  return check_keeper(node);
}

}  // namespace litefs

#include "web/backup_api.h"

#include "db/state/paths.h"
#include "json/fields.h"
#include "node/node.h"
#include "node/status/backup_status.h"
#include "node/status/node_role.h"
#include "web/answers.h"

namespace litefs {
namespace {

std::string backup_json(BackupControl& backup, const std::string& name, const Status& audited = {}) {
  BackupStatus status = backup.status();
  if (!audited.ok() && status.error.empty()) {
    status.state = BackupStatus::State::kFailing;
    status.error = audited.error().message();
  }
  BackupReport report{status};
  if (!name.empty()) report.stored_position.emplace(backup.stored_position(name));
  return fields::to_json(report);
}

}  // namespace

BackupApi::BackupApi(Node& node, WebThreads& threads)
    : node_(node), threads_(threads), waiters_(node.environment().runtime, "http-backup", control().ok() ? 1 : 0) {}

Result<BackupControl*> BackupApi::control() const {
  if (BackupControl* backup = node_.environment().backup) return backup;
  return Error(ErrorCode::kNotFound, "this node has no backup: backup.url is not set");
}

Status BackupApi::run(const op::Call<op::GetBackup>& call) {
  BackupControl* const backup = TRY(control());
  if (!call.request.name.empty()) TRY(check_database_name(call.request.name));
  if (!call.request.audits || node_.role() != NodeRole::kPrimary) {
    call.reply(backup_json(*backup, call.request.name));
    return {};
  }
  // Readers must not take all the places from those who wait for a commit.
  if (syncs_ >= kSyncsMax / 2) return too_many("waits for the backup");
  const BackupControl::Wait wait{.timeout_ms = kAuditMs,
                                 .is_cancelled = [&threads = threads_] { return threads.is_stopping(); }};
  const auto reply = threads_.reply_to<Status>([this, call, backup](const Status& audited) {
    --syncs_;
    call.reply(backup_json(*backup, call.request.name, audited));
  });
  waiters_.grow_to(++syncs_);
  waiters_.post([backup, wait, reply] { reply(backup->audit(wait)); });
  return {};
}

Status BackupApi::run(const op::Call<op::SyncBackup>& call) {
  BackupControl* const backup = TRY(control());
  const op::SyncBackup& request = call.request;
  BackupControl::Wait wait{.name = request.name, .txid = request.txid, .timeout_ms = request.timeout.count()};
  if (!wait.name.empty()) TRY(check_database_name(wait.name));
  if (wait.txid && wait.name.empty()) return Error(ErrorCode::kInvalid, "txid: needs the name of a database");
  if (wait.timeout_ms > kSyncMaxMs) return Error(ErrorCode::kInvalid, "timeout: is over an hour");
  for (const std::string_view key : split_list(request.suspects, ',')) wait.suspects.emplace_back(key);
  if (node_.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  if (!node_.is_primary()) return node_.read_only();
  if (syncs_ == kSyncsMax) return too_many("waits for the backup");

  wait.is_cancelled = [this, is_abandoned = call.is_abandoned] { return *is_abandoned || threads_.is_stopping(); };
  const auto reply = threads_.reply_to<Status>([this, call, backup](const Status& stored) {
    --syncs_;
    stored.ok() ? call.reply(backup_json(*backup, call.request.name)) : call.reply(stored.error());
  });
  waiters_.grow_to(++syncs_);
  waiters_.post([backup, wait, reply] { reply(backup->sync(wait)); });
  return {};
}

}  // namespace litefs

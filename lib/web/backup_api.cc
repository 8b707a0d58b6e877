#include "web/backup_api.h"

#include <sstream>

#include "base/json_writer.h"
#include "db/state/paths.h"
#include "node/node.h"
#include "node/status/backup_status.h"
#include "node/status/node_role.h"
#include "web/answers.h"

namespace litefs {
namespace {

// Empty: none is named.
Result<std::string> backup_database_of(HttpExchange& exchange) {
  std::string name = exchange.request().query("name").value_or("");
  if (!name.empty()) TRY(check_database_name(name));
  return name;
}

Result<TxId> parse_awaited_txid(const std::string& text) { return TRY(parse_txid_or_position(text)).txid; }

void respond_backup(HttpExchange& exchange, BackupControl& backup, const std::string& name,
                    const Status& audited = {}) {
  BackupStatus status = backup.status();
  if (!audited.ok() && status.error.empty()) {
    status.state = BackupStatus::State::kFailing;
    status.error = audited.error().message();
  }
  JsonWriter json;
  write_backup_keys(json.begin_object(), status);
  if (!name.empty()) {
    const std::optional<Position> stored = backup.stored_position(name);
    json.key("stored_position");
    stored ? json.value(position_text(*stored)) : json.null();
  }
  exchange.add_header("Cache-Control", "no-store");
  exchange.respond(200, kJsonType, json.end_object().take());
}

}  // namespace

BackupApi::BackupApi(Node& node, WebThreads& threads)
    : node_(node), threads_(threads), waiters_(node.environment().runtime, "http-backup", control().ok() ? 1 : 0) {}

Result<BackupControl*> BackupApi::control() const {
  if (BackupControl* backup = node_.environment().backup) return backup;
  return Error(ErrorCode::kNotFound, "this node has no backup: backup.url is not set");
}

Status BackupApi::show(const HttpExchangePtr& exchange) {
  BackupControl* const backup = TRY(control());
  const std::string name = TRY(backup_database_of(*exchange));
  const bool audits = TRY(parameter(*exchange, "audit", parse_bool)).value_or(false);
  if (!audits || node_.role() != NodeRole::kPrimary) {
    respond_backup(*exchange, *backup, name);
    return {};
  }
  // Readers must not take all the places from those who wait for a commit.
  if (syncs_ >= kSyncsMax / 2) return too_many("waits for the backup");
  const BackupControl::Wait wait{.timeout_ms = kAuditMs,
                                 .is_cancelled = [&threads = threads_] { return threads.is_stopping(); }};
  const auto reply = threads_.reply_to<Status>([this, exchange, backup, name](const Status& audited) {
    --syncs_;
    respond_backup(*exchange, *backup, name, audited);
  });
  waiters_.grow_to(++syncs_);
  waiters_.post([backup, wait, reply] { reply(backup->audit(wait)); });
  return {};
}

Status BackupApi::sync(const HttpExchangePtr& exchange) {
  BackupControl* const backup = TRY(control());
  BackupControl::Wait wait;
  wait.name = TRY(backup_database_of(*exchange));
  wait.txid = TRY(parameter(*exchange, "txid", parse_awaited_txid));
  if (wait.txid && wait.name.empty()) return Error(ErrorCode::kInvalid, "txid: needs the name of a database");
  wait.timeout_ms = TRY(parameter(*exchange, "timeout", parse_duration_ms)).value_or(kSyncMs);
  if (wait.timeout_ms > kSyncMaxMs) return Error(ErrorCode::kInvalid, "timeout: is over an hour");
  std::istringstream suspects(exchange->request().query("suspects").value_or(""));
  for (std::string key; std::getline(suspects, key, ',');) wait.suspects.push_back(key);
  if (node_.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  if (!node_.is_primary()) return node_.read_only();
  if (syncs_ == kSyncsMax) return too_many("waits for the backup");

  const auto is_abandoned = std::make_shared<std::atomic<bool>>(false);
  exchange->on_gone([is_abandoned] { *is_abandoned = true; });
  wait.is_cancelled = [is_abandoned, &threads = threads_] { return *is_abandoned || threads.is_stopping(); };
  const auto reply = threads_.reply_to<Status>([this, exchange, backup, name = wait.name](const Status& stored) {
    --syncs_;
    stored.ok() ? respond_backup(*exchange, *backup, name) : respond_error(*exchange, stored.error());
  });
  waiters_.grow_to(++syncs_);
  waiters_.post([backup, wait, reply] { reply(backup->sync(wait)); });
  return {};
}

}  // namespace litefs

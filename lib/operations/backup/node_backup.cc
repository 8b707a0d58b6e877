#include "operations/backup/node_backup.h"

#include "base/text_table.h"
#include "base/unit_text.h"
#include "operations/backup/backup_session.h"
#include "web/answers.h"

namespace litefs {
namespace {

// How much later than it was told to the node may answer.
constexpr std::chrono::milliseconds kBackupSyncGrace{30'000};

}  // namespace

Result<std::string> backup_url_of(NodeClient& node, const HttpPatience& patience) {
  const Result<std::string> answer = node.run(op::GetBackup(), patience);
  if (!answer.ok()) return answer.error().code() == ErrorCode::kNotFound ? Result<std::string>("") : answer;
  return TRY(parse_answer(answer.value()))["url"].text();
}

Result<std::string> sync_backup(NodeClient& node, const BackupSyncRequest& request) {
  return node.run(op::SyncBackup{request.name, request.txid, request.time_max, request.suspects},
                  {.silence_max = request.time_max + kBackupSyncGrace, .check = request.check});
}

Result<std::string> primary_url_of(NodeClient& node) {
  const Json status = TRY(node.summary());
  if (status["role"].text() == "primary") return std::string();
  std::string url = status["primary"]["url"].text();
  if (url.empty()) return Error(ErrorCode::kUnavailable, "the node is not the primary, and knows of none");
  return url;
}

Result<std::map<std::string, Position>> live_positions(NodeClient& node, const std::string& name) {
  std::map<std::string, Position> positions;
  const Result<std::string> answer = name.empty() ? node.run(op::GetStatus()) : node.run(op::GetDatabase{name});
  if (!answer.ok() && !name.empty() && answer.error().code() == ErrorCode::kNotFound) return positions;
  const Json listing = TRY(parse_answer(TRY(answer)));
  for (const Json& db : name.empty() ? listing["databases"].items() : std::vector<Json>{listing}) {
    if (db["size_bytes"].number() == 0) continue;
    positions[db["name"].text()] = TRY(parse_txid_or_position(db["position"].text()));
  }
  return positions;
}

Result<std::map<std::string, std::string>> unreplicated_files(NodeClient& node, const std::string& name) {
  std::map<std::string, std::string> reasons;
  const Json status = TRY(parse_answer(TRY(node.run(op::GetStatus()))));
  for (const Json& db : status["databases"].items()) {
    const bool is_chosen = name.empty() || db["name"].text() == name;
    const std::string state = db["state"].text(), detail = db["detail"].text();
    if (is_chosen && (state == "fenced" || state == "stopped"))
      reasons[db["name"].text()] = detail.empty() ? state : detail;
  }
  return reasons;
}

std::string node_backup_text(const Json& answer) {
  const auto time_of = [&](const char* key) { return answer[key].is_null() ? "never" : answer[key].text(); };
  const uint64_t behind = answer["databases_behind"].number();
  const std::string lag = duration_text(static_cast<int64_t>(answer["lag_ms"].number()));
  Table table(
      {"store", printable(answer["url"].text()) + (answer["encrypted"].is_true() ? ", encrypted" : ", not encrypted")});
  table.row({"state", printable(answer["state"].text())});
  table.row({"behind", behind == 0 ? "no" : lag + ", in " + databases_text(behind)});
  table.row({"size", size_text(answer["stored_bytes"].number())});
  if (!answer["uploaded_at"].is_null()) table.row({"last upload", printable(time_of("uploaded_at"))});
  table.row({"verified", printable(time_of("verified_at"))});
  if (!answer["gap_at"].is_null()) table.row({"last gap", printable(time_of("gap_at"))});
  for (const char* key : {"warning", "error", "damage"}) {
    if (!answer[key].text().empty()) table.row({key, printable(answer[key].text())});
  }
  return table.text();
}

bool needs_an_operator(const Json& answer) {
  const std::string state = answer["state"].text();
  return state == "failing" || state == "refused" || !answer["error"].text().empty() ||
         !answer["damage"].text().empty();
}

HttpPatience until_interrupted(OperationContext& context) {
  return {.check = [&context] { return context.check_interrupted(); }};
}

}  // namespace litefs

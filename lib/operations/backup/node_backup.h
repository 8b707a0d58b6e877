// What a running node says of its backup: GET /backup and POST /backup/sync. Thread rule: one thread.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>

#include "base/types.h"
#include "operations/context.h"

namespace litefs {

inline constexpr std::chrono::milliseconds kBackupSyncTimeDefault{30'000};

// The URL of the node's store. Empty: the node has no backup.
Result<std::string> backup_url_of(NodeClient& node, const HttpPatience& patience);

struct BackupSyncRequest {
  std::string name{};          // empty: all databases
  std::optional<TxId> txid{};  // nothing: all that is committed
  std::chrono::milliseconds time_max = kBackupSyncTimeDefault;
  std::function<Status()> check{};  // as HttpPatience's
  std::string suspects{};           // keys of objects that the node is to read first, with commas between them
};
// Waits until the primary's store has what is asked for, and returns the primary's answer.
Result<std::string> sync_backup(NodeClient& node, const BackupSyncRequest& request);

// The URL of the primary that the node follows. Empty: the node is the primary. kUnavailable: it knows of none.
Result<std::string> primary_url_of(NodeClient& node);

// The positions of the node's databases that have pages, without their epochs. `name` empty: of all.
Result<std::map<std::string, Position>> live_positions(NodeClient& node, const std::string& name);
// For each file that `litefs serve` cannot take in, why. `name` as above.
Result<std::map<std::string, std::string>> unreplicated_files(NodeClient& node, const std::string& name);

// These take the answer of GET /backup.
std::string node_backup_text(const Json& answer);
bool needs_an_operator(const Json& answer);

// Ends a request when the operation is to end.
HttpPatience until_interrupted(OperationContext& context);

}  // namespace litefs

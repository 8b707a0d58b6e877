// How a node's backup is shown (docs/reference/http-api.md). Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "json/fields.h"
#include "node/core/backup_control.h"

namespace litefs {

inline auto names_of(BackupStatus::State /*state*/) {
  return fields::names_up_to<BackupStatus::State::kRefused>(backup_state_name);
}

// The counts of requests, which the JSON has in an object of their own.
struct BackupRequests {
  const BackupStatus& backup;
};

void describe(fields::Is<BackupRequests> auto& requests, auto field) {
  field("put", requests.backup.puts);
  field("get", requests.backup.gets);
  field("list", requests.backup.lists);
  field("delete", requests.backup.deletes);
  field("failed", requests.backup.failed_requests);
}

// RFC 3339. Returns nothing for 0, which stands for "never".
std::optional<std::string> backup_time_text(int64_t wall_ms);

void describe(fields::Is<BackupStatus> auto& backup, auto field) {
  field("state", backup.state, {"Only the primary uploads; other nodes are on standby."});
  field("url", backup.url);
  field("encrypted", backup.is_encrypted);
  field("error", backup.error, {"Why the backup, or that of one database, does not go on. Empty if it does."});
  field("damage", backup.damage, {"A missing or damaged object that was found. Empty if none was."});
  field("warning", backup.warning, {"What the store cannot do."});
  field("lag_ms", backup.lag_ms, {"The age of the oldest commit that the store lacks. 0 if it has all."});
  field("databases_behind", backup.databases_behind);
  field("uploaded_at", backup_time_text(backup.uploaded_at_ms),
        {"When the store last took transactions.", "date-time"});
  field("verified_at", backup_time_text(backup.verified_at_ms), {"When the backup was last verified.", "date-time"});
  field("gap_at", backup_time_text(backup.gap_at_ms), {"When the backup last had to skip transactions.", "date-time"});
  field("stored_bytes", backup.stored_bytes);
  field("uploaded_bytes", backup.uploaded_bytes, {"Since the node's start."});
  field("requests", BackupRequests{backup}, {"To the store, since the node's start."});
}

// The answer of GET /backup.
struct BackupReport {
  BackupStatus backup{};
  std::optional<std::optional<Position>> stored_position{};
};

void describe(fields::Is<BackupReport> auto& report, auto field) {
  describe(report.backup, field);
  field("stored_position", report.stored_position,
        {.help = "Only with the parameter name: the newest position that can be restored. Null if there is none, or "
                 "this node does not know it.",
         .is_omitted_if_null = true});
}

// Lines for a terminal.
std::string backup_text(const BackupStatus& backup, int64_t now_wall_ms);

}  // namespace litefs

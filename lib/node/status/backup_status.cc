#include "node/status/backup_status.h"

#include <algorithm>

#include "base/text_table.h"
#include "base/time_text.h"
#include "base/unit_text.h"

namespace litefs {
namespace {

// Another primary's clock may be ahead of this one.
std::string backup_age_text(int64_t wall_ms, int64_t now_wall_ms) {
  return duration_text(std::max<int64_t>(0, now_wall_ms - wall_ms)) + " ago";
}

std::string backup_lag_text(const BackupStatus& backup) {
  if (backup.databases_behind == 0) return backup.state == BackupStatus::State::kRunning ? ", up to date" : "";
  return ", " + std::to_string(backup.databases_behind) +
         (backup.databases_behind == 1 ? " database " : " databases ") + duration_text(backup.lag_ms) + " behind";
}

}  // namespace

std::optional<std::string> backup_time_text(int64_t wall_ms) {
  return wall_ms == 0 ? std::nullopt : std::optional(rfc3339_text(wall_ms));
}

std::string backup_text(const BackupStatus& backup, int64_t now_wall_ms) {
  std::string out = "  backup to " + printable(backup.url) + (backup.is_encrypted ? " (encrypted): " : ": ");
  if (backup.state == BackupStatus::State::kStandby) return out + "standby, as only the primary uploads\n";
  out += backup_state_name(backup.state) + backup_lag_text(backup) + "\n    ";
  out += backup.uploaded_at_ms == 0 ? "no upload since the start"
                                    : "last upload " + backup_age_text(backup.uploaded_at_ms, now_wall_ms);
  out += backup.verified_at_ms == 0 ? "   not verified yet by a node"
                                    : "   verified " + backup_age_text(backup.verified_at_ms, now_wall_ms);
  if (backup.stored_bytes != 0) out += "   " + size_text(backup.stored_bytes) + " stored";
  if (!backup.error.empty()) out += "\n    error: " + printable(backup.error);
  if (!backup.damage.empty()) out += "\n    damaged: " + printable(backup.damage);
  if (backup.gap_at_ms != 0) {
    out += "\n    gap: transactions were skipped " + backup_age_text(backup.gap_at_ms, now_wall_ms) +
           "; 'litefs backup list' shows what can be restored";
  }
  if (!backup.warning.empty()) out += "\n    warning: " + printable(backup.warning);
  return out + "\n";
}

}  // namespace litefs

// How a node's backup is shown (docs/reference/http-api.md). The JSON, of which keys are only ever added:
//
//   {"state": "standby" | "starting" | "running" | "failing" | "refused", "url", "encrypted", "error", "damage",
//    "warning", "lag_ms", "databases_behind", "uploaded_at", "verified_at", "gap_at", "stored_bytes", "uploaded_bytes",
//    "requests": {"put", "get", "list", "delete", "failed"}}
//
// Times are RFC 3339, or null for "never". Thread rule: plain values, any thread.
#pragma once

#include "node/core/backup_control.h"

namespace litefs {

class JsonWriter;

// Writes into an object that is begun.
void write_backup_keys(JsonWriter& json, const BackupStatus& backup);
// Lines for a terminal.
std::string backup_text(const BackupStatus& backup, int64_t now_wall_ms);

}  // namespace litefs

// When an uploader takes snapshots, regroups, verifies and deletes. Thread rule: plain values.
#pragma once

#include "backup/format/catalog.h"

namespace litefs {

struct BackupSchedule {
  static constexpr int64_t kHourMs = 3'600'000;
  static constexpr int64_t kDayMs = 24 * kHourMs;

  int64_t retention_ms = 30 * kDayMs;
  // So many packs are regrouped before their hour is over. A node that starts empty fetches each one that is not.
  uint64_t packs_max = UINT64_MAX;
  int64_t hourly_ms = kHourMs;
  int64_t daily_ms = kDayMs;
  int64_t delete_ms = kDayMs;  // so long a reader may go by a catalog that is no longer the newest
  // A snapshot is due when the records since the last one are as large as the database, and at least this large.
  uint64_t snapshot_bytes = 32u << 20;
  uint64_t snapshot_transactions = 200'000;

  // For tests: takes "NAME=NUMBER,…" with the names of the last five fields. kInvalid.
  Status override_by(const std::string& text);

  // Whether a database's newest state needs an object that is lost.
  static bool is_damaged(const BackupCatalog& catalog, const Timeline& timeline);
  bool wants_snapshot(const BackupCatalog& catalog, const std::string& name, int64_t now_ms) const;
};

}  // namespace litefs

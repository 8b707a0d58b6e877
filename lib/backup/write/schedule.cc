#include "backup/write/schedule.h"

#include <algorithm>
#include <charconv>
#include <sstream>

#include "changelog/page_codec.h"

namespace litefs {

Status BackupSchedule::override_by(const std::string& text) {
  std::istringstream in(text);
  for (std::string name, digits; std::getline(in, name, '=') && std::getline(in, digits, ',');) {
    const auto take = [&](const char* wanted, auto& field) {
      return name == wanted && std::from_chars(digits.data(), digits.data() + digits.size(), field).ec == std::errc();
    };
    if (!take("hourly_ms", hourly_ms) && !take("daily_ms", daily_ms) && !take("delete_ms", delete_ms) &&
        !take("snapshot_bytes", snapshot_bytes) && !take("snapshot_transactions", snapshot_transactions)) {
      return Error(ErrorCode::kInvalid, "'" + name + "' is no number of a backup's schedule");
    }
  }
  return {};
}

bool BackupSchedule::is_damaged(const BackupCatalog& catalog, const Timeline& timeline) {
  bool is_lost = false;
  timeline.for_each_newest_use([&](ObjectId object) {
    const auto found = catalog.objects.find(object);
    is_lost = is_lost || (found != catalog.objects.end() && found->second.is_lost);
  });
  return is_lost && timeline.size_pages != 0;
}

bool BackupSchedule::wants_snapshot(const BackupCatalog& catalog, const std::string& name, int64_t now_ms) const {
  const Timeline* timeline = catalog.last_timeline(name);
  if (!timeline || timeline->size_pages == 0) return false;
  if (!timeline->first) return true;
  const bool has_snapshot = !timeline->snapshots.empty();
  const TxId since = has_snapshot ? timeline->snapshots.back().consistent.txid : timeline->start.txid;
  if (timeline->last().txid <= since) return false;
  if (timeline->last().txid.value - since.value >= snapshot_transactions) return true;

  uint64_t bytes = 0;
  for (auto section = timeline->section_after(since); section != timeline->sections.end(); ++section) {
    bytes += section->content_bytes;
  }
  // A look at the past fetches all records, but only some ranges of a snapshot. So a large creation gets one at once.
  const uint64_t size_bytes = uint64_t{timeline->size_pages} * timeline->page_size;
  if (bytes >= std::max(snapshot_bytes, has_snapshot ? size_bytes : 0)) return true;

  // History expires only up to a snapshot. The name spreads those of many databases over time.
  const int64_t age_max_ms = std::min(7 * kDayMs, retention_ms / 4);
  const auto spread_ms =
      static_cast<int64_t>(page_hash(0, as_bytes(name)).value % static_cast<uint64_t>(age_max_ms / 4 + 1));
  return now_ms - (has_snapshot ? timeline->snapshots.back().time_ms : timeline->first->time_ms) >=
         age_max_ms - spread_ms;
}

}  // namespace litefs

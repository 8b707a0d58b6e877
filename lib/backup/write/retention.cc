#include "backup/write/retention.h"

#include <algorithm>

namespace litefs {
namespace {

bool expire_within(Timeline& timeline, int64_t horizon_ms) {
  const auto kept = std::find_if(timeline.snapshots.rbegin(), timeline.snapshots.rend(),
                                 [&](const BackupSnapshot& snapshot) { return snapshot.time_ms <= horizon_ms; });
  if (kept == timeline.snapshots.rend() || (&*kept == timeline.snapshots.data() && !timeline.has_creation))
    return false;
  if (timeline.first && timeline.first->position.txid < kept->consistent.txid) {
    timeline.first = Moment{kept->consistent, kept->time_ms};
    timeline.begin = Timeline::Begin::kSnapshot;
  }
  timeline.drop_before(*kept);
  return true;
}

// Answers how many timelines, from the oldest, ended before the horizon.
size_t count_expired(const std::vector<Timeline>& timelines, int64_t horizon_ms) {
  size_t count = 0;
  for (size_t index = 0; index < timelines.size(); ++index) {
    const Timeline& timeline = timelines[index];
    if (!timeline.first || timeline.first->time_ms > horizon_ms) break;
    count = timeline.size_pages == 0 && timeline.last_ms <= horizon_ms ? index + 1 : index;
  }
  return count;
}

}  // namespace

bool expire_before(BackupCatalog& catalog, int64_t horizon_ms) {
  bool has_expired = false;
  for (auto& [name, database] : catalog.databases) {
    std::vector<Timeline>& timelines = database.timelines;
    const auto kept = timelines.begin() + static_cast<ptrdiff_t>(count_expired(timelines, horizon_ms));
    if (std::any_of(timelines.begin(), kept, [](const Timeline& timeline) { return timeline.size_pages == 0; })) {
      // An object that other databases still use would keep the deleted one's bytes for ever.
      for (auto timeline = timelines.begin(); timeline != kept; ++timeline) {
        timeline->for_each_use([&](const ObjectBytes& use) { catalog.objects[use.object].has_expired = true; });
      }
    }
    has_expired = has_expired || kept != timelines.begin();
    timelines.erase(timelines.begin(), kept);
    if (!timelines.empty() && expire_within(timelines.front(), horizon_ms)) has_expired = true;
  }
  std::erase_if(catalog.databases, [](const auto& database) { return database.second.timelines.empty(); });
  if (has_expired) catalog.upkeep.horizon_ms = std::max(catalog.upkeep.horizon_ms, horizon_ms);
  return has_expired;
}

}  // namespace litefs

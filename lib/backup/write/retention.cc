#include "backup/write/retention.h"

#include <algorithm>

#include "base/planted_bug.h"

namespace litefs {
namespace {

// The first section that must stay, by its time. What follows it stays too, even if a wrong clock has made that look
// old. A time in the future keeps nothing: it would do so for ever.
std::vector<Section>::const_iterator first_recent(const Timeline& timeline, const RetentionWindow& window) {
  return std::find_if(timeline.sections.begin(), timeline.sections.end(), [&](const Section& section) {
    return section.last_ms > window.horizon_ms && section.first_ms <= window.now_ms;
  });
}

bool expire_within(Timeline& timeline, const RetentionWindow& window) {
  const auto recent = first_recent(timeline, window);
  const auto kept =
      std::find_if(timeline.snapshots.rbegin(), timeline.snapshots.rend(), [&](const BackupSnapshot& snapshot) {
        return snapshot.time_ms <= window.horizon_ms &&
               (recent == timeline.sections.end() || snapshot.consistent.txid < recent->last.txid);
      });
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
size_t count_expired(const std::vector<Timeline>& timelines, const RetentionWindow& window) {
  size_t count = 0;
  for (size_t index = 0; index < timelines.size(); ++index) {
    const Timeline& timeline = timelines[index];
    if (!timeline.first || timeline.first->time_ms > window.horizon_ms) break;
    count = index;
    if (first_recent(timeline, window) != timeline.sections.end()) break;
    if (timeline.size_pages == 0 && timeline.last_ms <= window.horizon_ms) ++count;
  }
  return count;
}

}  // namespace

bool expire_before(BackupCatalog& catalog, const RetentionWindow& window) {
  if (PLANTED("short-retention") && window.horizon_ms != window.now_ms) {
    return expire_before(catalog, {.horizon_ms = window.now_ms, .now_ms = window.now_ms});
  }
  bool has_expired = false;
  for (auto& [name, database] : catalog.databases) {
    std::vector<Timeline>& timelines = database.timelines;
    const auto kept = timelines.begin() + static_cast<ptrdiff_t>(count_expired(timelines, window));
    if (std::any_of(timelines.begin(), kept, [](const Timeline& timeline) { return timeline.size_pages == 0; })) {
      // An object that other databases still use would keep the deleted one's bytes for ever.
      for (auto timeline = timelines.begin(); timeline != kept; ++timeline) {
        timeline->for_each_use([&](const ObjectBytes& use) { catalog.objects[use.object].has_expired = true; });
      }
    }
    // Only a deleted database loses its newest state.
    CHECK(kept != timelines.end() || timelines.empty() || timelines.back().size_pages == 0);
    has_expired = has_expired || kept != timelines.begin();
    timelines.erase(timelines.begin(), kept);
    if (!timelines.empty() && expire_within(timelines.front(), window)) has_expired = true;
  }
  std::erase_if(catalog.databases, [](const auto& database) { return database.second.timelines.empty(); });
  if (catalog.upkeep.gap_ms < window.horizon_ms) catalog.upkeep.gap_ms = 0;
  if (has_expired) catalog.upkeep.horizon_ms = std::max(catalog.upkeep.horizon_ms, window.horizon_ms);
  return has_expired;
}

Status erase_history(BackupCatalog& catalog, const std::string& name, const Position& deletion) {
  const Timeline* const last = catalog.last_timeline(name);
  if (!last) return {};
  if (deletion != Position() && last->last().epoch >= deletion.epoch && last->last().txid > deletion.txid)
    return Error(ErrorCode::kExists, "it has been made again meanwhile");
  if (last->size_pages != 0) return Error(ErrorCode::kExists, "'" + name + "' is not deleted in the backup");
  Timeline erased;
  erased.begin = Timeline::Begin::kSnapshot;
  erased.start = last->last();
  erased.first = Moment{erased.start, 0};
  erased.last_ms = last->last_ms;
  catalog.databases[name].timelines = {erased};
  return {};
}

}  // namespace litefs

#include "backup/read/restore_plan.h"

#include <algorithm>

#include "base/time_text.h"

namespace litefs {
namespace {

// If times fall by less, the clock is taken to have been corrected, and the later transactions count. If they fall by
// more, it may as well have gone wrong, and the nearest time counts.
constexpr int64_t kClockCorrectionMsMax = 3'600'000;

bool holds_point(const Timeline& timeline, const RestorePoint& point) {
  if (!timeline.first) return false;
  if (point.txid) return timeline.first->position.txid <= *point.txid && *point.txid <= timeline.last().txid;
  return !point.time_ms || timeline.first->time_ms <= *point.time_ms;
}

Error point_not_reached(const BackupCatalog& catalog, const std::string& name, const RestorePoint& point) {
  const std::vector<Timeline>& timelines = catalog.databases.at(name).timelines;
  const Timeline& oldest = timelines.front();
  if (!oldest.first) return {ErrorCode::kInvalid, "the first snapshot of " + name + " is not in the backup yet"};
  if (oldest.is_erased() && point.txid < oldest.start.txid) return {ErrorCode::kNotFound, name + " has been erased"};
  const std::string since = rfc3339_text(oldest.first->time_ms);
  if (point.txid) {
    const Timeline& newest = timelines.back().first ? timelines.back() : timelines[timelines.size() - 2];
    return {ErrorCode::kInvalid, "the backup does not have transaction " + hex16(point.txid->value) + " of " + name +
                                     ": its oldest is " + hex16(oldest.first->position.txid.value) +
                                     ", and its newest " + hex16(newest.last().txid.value) +
                                     "; 'litefs backup list' shows what lies between"};
  }
  const bool is_first_life = oldest.begin == Timeline::Begin::kCreated && oldest.has_creation;
  if (is_first_life && point.time_ms >= catalog.upkeep.horizon_ms) {
    return {ErrorCode::kNotFound, name + " did not exist at that time: it was made at " + since};
  }
  return {ErrorCode::kInvalid, "the backup of " + name + " does not reach back to that time: it begins at " + since};
}

// The last section that does not begin after `time_ms`; null: there is none.
const Section* section_at(const Timeline& timeline, int64_t time_ms) {
  const Section* found = nullptr;
  for (const Section& section : timeline.sections) {
    if (section.first_ms <= time_ms && (!found || section.first_ms + kClockCorrectionMsMax >= found->first_ms))
      found = &section;
  }
  return found;
}

int64_t latest_time_until(const Timeline& timeline, int64_t time_ms) {
  const Section* section = section_at(timeline, time_ms);
  return std::max(timeline.first->time_ms, section ? section->first_ms : 0);
}

// Null: none holds the point.
const Timeline* timeline_for(const std::vector<Timeline>& timelines, const RestorePoint& point, size_t older_meanings) {
  const bool is_by_time = point.time_ms && !point.txid;
  const Timeline* found = nullptr;
  for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
    if (!holds_point(*timeline, point)) continue;
    if (!is_by_time && older_meanings-- == 0) return &*timeline;
    if (!is_by_time) continue;
    if (!found || latest_time_until(*timeline, *point.time_ms) >
                      latest_time_until(*found, *point.time_ms) + kClockCorrectionMsMax)
      found = &*timeline;
  }
  return found;
}

// Whether a transaction before the plan's end has a later time than the point, or one after it an earlier time.
bool is_time_ambiguous(const std::vector<Timeline>& timelines, const Timeline& chosen, const RestorePlan& plan) {
  const auto is_out_of_order = [&](const Section& section) {
    if (section.last.txid <= chosen.first->position.txid) return false;
    return section.first > plan.until ? section.first_ms <= *plan.until_ms
                                      : section.last.txid < plan.at_least && section.last_ms > *plan.until_ms;
  };
  const auto begins_before = [&](const Timeline& later) {
    return later.first && later.first->time_ms <= *plan.until_ms;
  };
  return std::any_of(chosen.sections.begin(), chosen.sections.end(), is_out_of_order) ||
         std::any_of(&chosen + 1, timelines.data() + timelines.size(), begins_before);
}

RestorePlan plan_in_timeline(const Timeline& timeline, const RestorePoint& point) {
  RestorePlan plan;
  plan.at_least = plan.until = point.txid.value_or(timeline.last().txid);
  if (point.time_ms && !point.txid) {
    plan.until_ms = point.time_ms;
    plan.at_least = plan.until = timeline.first->position.txid;
    if (const Section* section = section_at(timeline, *point.time_ms)) {
      plan.at_least = std::max(plan.at_least, section->last_ms <= *point.time_ms ? section->last.txid : section->first);
      plan.until = std::max(plan.at_least, section->last.txid);
    }
    const BackupSnapshot* within = timeline.snapshot_for(plan.until);
    if (within && within->time_ms <= *point.time_ms) plan.at_least = std::max(plan.at_least, within->consistent.txid);
  }
  plan.info.position = timeline.start;
  plan.info.time_ms = timeline.first->time_ms;
  plan.info.page_size = timeline.page_size;
  if (const BackupSnapshot* snapshot = timeline.snapshot_for(plan.at_least)) {
    plan.snapshot = *snapshot;
    plan.info.position = snapshot->first;
    const auto section = timeline.section_after(TxId{snapshot->first.txid.value - 1});
    const bool ends_section = section != timeline.sections.end() && section->last == snapshot->first;
    plan.info.time_ms = ends_section ? section->last_ms : snapshot->time_ms;
    plan.info.size_pages = snapshot->size_pages;
  }
  if (plan.until <= plan.info.position.txid) return plan;
  for (auto section = timeline.section_after(plan.info.position.txid);
       section != timeline.sections.end() && section->first <= plan.until; ++section) {
    plan.sections.push_back(*section);
  }
  return plan;
}

std::string gap_caveat(const Timeline& timeline, const Timeline& next) {
  if (next.begin != Timeline::Begin::kGap) return "";
  return "the backup lacks the transactions after " + rfc3339_text(timeline.last_ms) +
         (next.first ? " and before " + rfc3339_text(next.first->time_ms) : ", until a new snapshot is complete") +
         "; this is the last state before that gap";
}

}  // namespace

Result<RestorePlan> plan_restore(const BackupCatalog& catalog, const std::string& damage, const std::string& name,
                                 const RestorePoint& point, size_t older_meanings) {
  Error cut_short(
      ErrorCode::kCorrupt,
      damage +
          (catalog.time_ms == 0 ? "" : "; only moments before " + rfc3339_text(catalog.time_ms) + " can be restored"));
  if (!damage.empty() && !point.txid && point.time_ms.value_or(INT64_MAX) >= catalog.time_ms) return cut_short;
  const auto found = catalog.databases.find(name);
  if (found == catalog.databases.end()) {
    return damage.empty() ? Error(ErrorCode::kNotFound, "the backup has no database " + name) : cut_short;
  }
  const std::vector<Timeline>& timelines = found->second.timelines;
  const Timeline* timeline = timeline_for(timelines, point, older_meanings);
  if (!timeline) return damage.empty() || !point.txid ? point_not_reached(catalog, name, point) : cut_short;
  RestorePlan plan = plan_in_timeline(*timeline, point);
  plan.name = name;
  plan.info.id = found->second.id;
  plan.info.permissions = found->second.permissions;
  plan.info.has_successor =
      std::any_of(timeline, &timelines.back(), [](const Timeline& later) { return later.size_pages == 0; });
  if (plan.until_ms && is_time_ambiguous(timelines, *timeline, plan)) {
    plan.info.caveat = "a primary's clock was wrong, so this time may mean another transaction; a TXID leaves no doubt";
  } else if (!point.txid && point.time_ms.value_or(INT64_MAX) >= timeline->last_ms) {
    plan.info.caveat = timeline == &timelines.back() ? damage : gap_caveat(*timeline, timeline[1]);
  }
  return plan;
}

}  // namespace litefs

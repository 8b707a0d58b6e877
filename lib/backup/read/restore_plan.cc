#include "backup/read/restore_plan.h"

#include <algorithm>

#include "base/time_text.h"

namespace litefs {
namespace {

bool holds_point(const Timeline& timeline, const RestorePoint& point) {
  if (!timeline.first) return false;
  if (point.txid) return timeline.first->position.txid <= *point.txid && *point.txid <= timeline.last().txid;
  return !point.time_ms || timeline.first->time_ms <= *point.time_ms;
}

Error point_not_reached(const BackupCatalog& catalog, const std::string& name, const RestorePoint& point) {
  const std::vector<Timeline>& timelines = catalog.databases.at(name).timelines;
  const Timeline& oldest = timelines.front();
  if (!oldest.first) return {ErrorCode::kInvalid, "the first snapshot of " + name + " is not in the backup yet"};
  const std::string since = rfc3339_text(oldest.first->time_ms);
  if (point.txid) {
    const Timeline& newest = timelines.back().first ? timelines.back() : timelines[timelines.size() - 2];
    return {ErrorCode::kInvalid, "the backup does not have transaction " + std::to_string(point.txid->value) + " of " +
                                     name + ": its oldest is " + std::to_string(oldest.first->position.txid.value) +
                                     ", and its newest " + std::to_string(newest.last().txid.value) +
                                     "; 'litefs backup list' shows what lies between"};
  }
  const bool is_first_life = oldest.begin == Timeline::Begin::kCreated && oldest.has_creation;
  if (is_first_life && point.time_ms >= catalog.upkeep.horizon_ms) {
    return {ErrorCode::kNotFound, name + " did not exist at that time: it was made at " + since};
  }
  return {ErrorCode::kInvalid, "the backup of " + name + " does not reach back to that time: it begins at " + since};
}

const BackupSnapshot* snapshot_for_point(const Timeline& timeline, const RestorePoint& point, TxId until) {
  if (point.txid || !point.time_ms) return timeline.snapshot_for(until);
  const BackupSnapshot* found =
      timeline.has_creation || timeline.snapshots.empty() ? nullptr : timeline.snapshots.data();
  for (const BackupSnapshot& snapshot : timeline.snapshots) {
    if (snapshot.time_ms <= *point.time_ms) found = &snapshot;
  }
  return found;
}

RestorePlan plan_in_timeline(const Timeline& timeline, const RestorePoint& point) {
  RestorePlan plan;
  plan.until = point.txid.value_or(timeline.last().txid);
  plan.at_least = timeline.first->position.txid;
  plan.info.position = timeline.start;
  plan.info.time_ms = timeline.first->time_ms;
  plan.info.page_size = timeline.page_size;
  if (const BackupSnapshot* snapshot = snapshot_for_point(timeline, point, plan.until)) {
    plan.snapshot = *snapshot;
    plan.at_least = std::max(plan.at_least, snapshot->consistent.txid);
    plan.info.position = snapshot->first;
    plan.info.time_ms = snapshot->time_ms;
    plan.info.size_pages = snapshot->size_pages;
  }
  if (point.time_ms && !point.txid) {
    // From the end, so that one record with a time far ahead does not hide all after it.
    const auto last = std::find_if(timeline.sections.rbegin(), timeline.sections.rend(),
                                   [&](const Section& section) { return section.first_ms <= *point.time_ms; });
    plan.until = plan.at_least;
    if (last != timeline.sections.rend()) {
      plan.at_least = std::max(plan.at_least, last->first);
      plan.until = std::max(plan.at_least, last->last.txid);
    }
    plan.until_ms = point.time_ms;
  } else {
    plan.at_least = plan.until;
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

uint64_t RestorePlan::stored_bytes() const {
  uint64_t bytes = 0;
  for (const Section& section : sections) {
    for (const PieceRef& piece : section.pieces) bytes += piece.size_bytes;
  }
  return bytes;
}

Result<RestorePlan> plan_restore(const BackupCatalog& catalog, const std::string& damage, const std::string& name,
                                 const RestorePoint& point, size_t older_meanings) {
  const Error cut_short(
      ErrorCode::kCorrupt,
      damage +
          (catalog.time_ms == 0 ? "" : "; only moments before " + rfc3339_text(catalog.time_ms) + " can be restored"));
  if (!damage.empty() && !point.txid && point.time_ms.value_or(INT64_MAX) >= catalog.time_ms) return cut_short;
  const auto found = catalog.databases.find(name);
  if (found == catalog.databases.end()) {
    return damage.empty() ? Error(ErrorCode::kNotFound, "the backup has no database " + name) : cut_short;
  }
  const std::vector<Timeline>& timelines = found->second.timelines;
  size_t skipped = 0;
  for (size_t index = timelines.size(); index-- > 0;) {
    const Timeline& timeline = timelines[index];
    if (!holds_point(timeline, point) || skipped++ < older_meanings) continue;
    RestorePlan plan = plan_in_timeline(timeline, point);
    plan.name = name;
    plan.info.id = found->second.id;
    plan.info.permissions = found->second.permissions;
    if (point.txid || point.time_ms.value_or(INT64_MAX) < timeline.last_ms) return plan;
    plan.info.caveat = index + 1 < timelines.size() ? gap_caveat(timeline, timelines[index + 1]) : damage;
    return plan;
  }
  return damage.empty() || !point.txid ? point_not_reached(catalog, name, point) : cut_short;
}

}  // namespace litefs

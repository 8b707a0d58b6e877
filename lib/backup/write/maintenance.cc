#include "backup/write/maintenance.h"

#include <algorithm>

#include "backup/read/inventory.h"
#include "backup/read/parallel.h"
#include "backup/read/replay.h"
#include "backup/store/retrying_store.h"
#include "backup/write/retention.h"

namespace litefs {
namespace {

// One pass of a compaction takes this much room in DATA.
constexpr uint64_t kCompactionBytesMax = 256u << 20;
constexpr size_t kDeletesAtOnce = 4;
// A large record gets on by 8 MB with each.
constexpr int kFencesMax = 256;
// How much faster than real time the retention catches up with a clock that is ahead of it.
constexpr int64_t kCatchUpRate = 4;
// A day's trial restores end after this much, or after a thirtieth of the databases if that is more.
constexpr uint64_t kTrialBytes = 64u << 20;
constexpr size_t kTrialDatabases = 16;
constexpr int64_t kTrialRoundDays = 30;

uint64_t newest_size_bytes(const DatabaseBackup& database) {
  const Timeline& timeline = database.timelines.back();
  return timeline.first ? uint64_t{timeline.size_pages} * timeline.page_size : 0;
}

// Also if the clock was put back.
bool has_passed(int64_t now_ms, int64_t since_ms, int64_t period_ms) {
  return std::abs(now_ms - since_ms) >= period_ms;
}

}  // namespace

bool Maintenance::is_due() {
  const int64_t since_ms = run_.with_catalog([](const BackupCatalog& catalog) { return catalog.upkeep.regrouped_ms; });
  return run_.has_many_packs() || run_.new_packs() >= schedule_.packs_max ||
         has_passed(env_.clock.wall_ms(), since_ms, schedule_.hourly_ms);
}

std::chrono::milliseconds Maintenance::idle_period() {
  const int64_t since_ms = run_.with_catalog([](const BackupCatalog& catalog) { return catalog.upkeep.daily_ms; });
  return std::chrono::milliseconds(std::clamp(since_ms + schedule_.daily_ms - env_.clock.wall_ms(),
                                              std::min(schedule_.hourly_ms, schedule_.daily_ms), schedule_.daily_ms));
}

Status Maintenance::leave_catalog() {
  // A reader fetches so many packs at once.
  if (!has_deleted_ && run_.new_packs() <= PieceFetcher::kRequestsMax) return {};
  has_deleted_ = false;
  return run_.store_catalog();
}

Status Maintenance::run() {
  const int64_t now_ms = env_.clock.wall_ms();
  // One wrong reading of the clock must not expire the whole history.
  const int64_t boottime_ms = env_.clock.boottime_ms();
  const int64_t step_ms =
      kCatchUpRate * (boottime_ms - std::exchange(last_boottime_ms_, boottime_ms)) + std::exchange(downtime_ms_, 0);
  has_changed_ = has_changed_ || run_.has_many_packs() || run_.new_packs() >= schedule_.packs_max;
  const bool is_daily = run_.with_catalog([&](BackupCatalog& catalog) {
    catalog.upkeep.regrouped_ms = now_ms;
    int64_t& trusted_ms = catalog.upkeep.trusted_ms;
    trusted_ms = std::clamp(now_ms, trusted_ms, trusted_ms + step_ms);
    if (expire_before(catalog, {std::min(now_ms, trusted_ms) - schedule_.retention_ms, env_.clock.wall_ms()}))
      has_changed_ = true;
    if (!has_passed(now_ms, catalog.upkeep.daily_ms, schedule_.daily_ms)) return false;
    catalog.upkeep.daily_ms = now_ms;
    return true;
  });
  Status outcome;
  const auto note = [&](Status done) {
    if (outcome.ok()) outcome = std::move(done);
  };
  has_found_damage_ = false;
  note(compact(CompactionKind::kHourly));
  // If one pack is gone, more may be: a disk that is not mounted, or a prefix that somebody has emptied.
  if (is_daily || has_found_damage_) {
    Status verified = verify();
    if (!verified.ok() && verified.error().code() == ErrorCode::kDiverged) return verified;
    note(std::move(verified));
  }
  if (is_daily) note(compact(CompactionKind::kDaily));
  if (has_changed_) TRY(run_.store_catalog());
  if (has_found_damage_) TRY(run_.store_spare_catalog());
  if (std::exchange(has_changed_, false)) has_deleted_ = false;
  TRY(delete_dropped(env_.clock.wall_ms() - schedule_.delete_ms));
  return outcome;
}

Status Maintenance::erase(const std::string& name, const Position& deletion, const std::function<void()>& pause) {
  const Remains remains = TRY(find_remains_of(name, deletion));
  TRY(run_.with_catalog([&](BackupCatalog& catalog) { return erase_history(catalog, name, deletion); }));
  has_changed_ = true;
  TRY(compact(remains.partly_used, CompactionKind::kHourly));
  const std::set<ObjectId> needed = run_.with_catalog([&](BackupCatalog& catalog) {
    for (const ObjectBytes& orphan : remains.orphans) catalog.objects[orphan.object].size_bytes = orphan.bytes;
    return catalog.needed_objects();
  });
  TRY(run_.store_catalog());
  pause();
  TRY(delete_dropped(INT64_MAX));
  if (!delete_refusal_.empty())
    return Error(ErrorCode::kReadOnly, "the store does not let this node delete: " + delete_refusal_);
  for (const ObjectBytes& left : remains.partly_used) {
    if (!needed.contains(left.object)) continue;
    return Error(ErrorCode::kBusy, run_.fetcher().url_of(left.object) +
                                       " stays: a database that needs it is damaged, or waits for a snapshot");
  }
  return {};
}

// A catalog forgets whose the unused bytes of an object were, so all of them count.
Result<Maintenance::Remains> Maintenance::find_remains_of(const std::string& name, const Position& deletion) {
  // After this loop, each of these data objects is in the catalog, or never will be.
  const uint64_t settled = run_.data_objects();
  for (int fences = 0; fences == 0 || run_.first_unnamed() < settled; ++fences) {
    if (fences == kFencesMax) return Error(ErrorCode::kBusy, "a large transaction is being uploaded");
    TRY(fence_());
  }
  BackupCatalog catalog = run_.with_catalog([](const BackupCatalog& now) { return now; });
  TRY(erase_history(catalog, name, deletion));
  ObjectSizes used = TRY(count_used_bytes(run_.fetcher(), catalog));
  run_.fetcher().take_faulty();
  catalog.seals.clear();
  const std::set<ObjectId> needed = catalog.needed_objects();
  Remains remains;
  for (const char* folder : {kCatalogFolder, kPackFolder, kDataFolder}) {
    TRY(list_objects(run_.fetcher().store(), {.prefix = folder}, [&](const ObjectStore::Listed& listed) {
      const std::optional<ObjectId> id = ObjectId::parse(listed.key);
      if (!id) return;
      if (needed.contains(*id) && used[*id] != listed.size_bytes)
        remains.partly_used.push_back({*id, listed.size_bytes});
      const uint64_t end = id->kind() == ObjectKind::kData   ? settled
                           : id->kind() == ObjectKind::kPack ? catalog.next_pack
                                                             : UINT64_MAX;
      const bool is_old = id->run < run_.id() || (id->run == run_.id() && id->number() < end);
      if (is_old && !catalog.objects.contains(*id)) remains.orphans.push_back({*id, listed.size_bytes});
    }));
  }
  for (const ObjectBytes& orphan : remains.orphans) {
    if (orphan.object.run >= catalog.upkeep.keeps_runs_before) continue;
    return Error(ErrorCode::kCorrupt,
                 "objects from before a damage are kept for a repair by hand, and may hold any "
                 "database; remove them first, beginning with " +
                     run_.fetcher().url_of(orphan.object));
  }
  return remains;
}

Status Maintenance::compact(CompactionKind kind) {
  return compact(run_.with_catalog([&](const BackupCatalog& catalog) { return choose_compaction(catalog, kind); }),
                 kind);
}

Status Maintenance::compact(std::vector<ObjectBytes> objects, CompactionKind kind) {
  while (!objects.empty()) {
    size_t count = 0;
    for (uint64_t bytes = 0; count < objects.size() && bytes < kCompactionBytesMax; ++count)
      bytes += objects[count].bytes;
    Status done = compact_objects(run_, std::span(objects).first(count), kind);
    if (done.ok()) {
      objects.erase(objects.begin(), objects.begin() + static_cast<ptrdiff_t>(count));
      has_changed_ = true;
      continue;
    }
    if (!take_damage(done.error())) return done;
    const size_t lost = run_.with_catalog([&](BackupCatalog& catalog) {
      return std::erase_if(objects, [&](const ObjectBytes& object) { return catalog.objects[object.object].is_lost; });
    });
    if (lost == 0) return {};
  }
  return {};
}

Status Maintenance::verify() {
  const int64_t now_ms = env_.clock.wall_ms();
  const Upkeep before = run_.with_catalog([](const BackupCatalog& catalog) { return catalog.upkeep; });
  // What a clock that was ahead has noted would put off all verifications until that time has come.
  const bool was_clock_ahead = before.verified_ms > now_ms;
  TRY(run_.check_not_superseded());
  TRY(run_.format().renew());
  TRY(check_inventory());
  if (was_clock_ahead || now_ms >= before.next_restore_ms) TRY(try_restores());
  run_.with_catalog([&](BackupCatalog& catalog) {
    catalog.upkeep.verified_ms = now_ms;
    // An audit may have found damage meanwhile.
    if (!has_found_damage_ && unsound_.empty() && catalog.upkeep.damage == before.damage) catalog.upkeep.damage.clear();
  });
  has_changed_ = true;
  return {};
}

Status Maintenance::check_inventory() {
  std::map<ObjectId, ObjectInfo> objects =
      run_.with_catalog([](const BackupCatalog& catalog) { return catalog.objects; });
  const Inventory inventory = TRY(take_inventory(run_.fetcher(), objects));
  for (const auto& [id, sentence] : inventory.faults) {
    if (!objects[id].is_lost) note_damage(id, sentence);
  }
  if (!delete_refusal_.empty()) return {};
  run_.with_catalog([&](BackupCatalog& catalog) {
    for (const ObjectBytes& orphan : inventory.unknown) {
      // This run's may be on their way into a pack.
      if (orphan.object.run >= run_.id() || orphan.object.run < catalog.upkeep.keeps_runs_before) continue;
      catalog.objects[orphan.object].size_bytes = orphan.bytes;
    }
  });
  return {};
}

Status Maintenance::try_restores() {
  const std::vector<std::string> names = run_.with_catalog([&](BackupCatalog& catalog) {
    std::vector<std::string> chosen;
    uint64_t bytes = 0, all_bytes = 0;
    const size_t count = catalog.databases.size();
    auto next = catalog.databases.upper_bound(catalog.upkeep.restored_last);
    for (size_t seen = 0; seen < count; ++seen, ++next) {
      if (next == catalog.databases.end()) next = catalog.databases.begin();
      const uint64_t size_bytes = newest_size_bytes(next->second);
      all_bytes += size_bytes;
      if (size_bytes == 0 || bytes >= kTrialBytes ||
          chosen.size() >= std::max(kTrialDatabases, count / kTrialRoundDays))
        continue;
      bytes += size_bytes;
      chosen.push_back(next->first);
    }
    if (!chosen.empty()) catalog.upkeep.restored_last = chosen.back();
    // A large database takes its share of a round at once.
    const double share = bytes <= kTrialBytes ? 0 : static_cast<double>(bytes) / static_cast<double>(all_bytes);
    catalog.upkeep.next_restore_ms =
        env_.clock.wall_ms() + static_cast<int64_t>(share * static_cast<double>(kTrialRoundDays * schedule_.daily_ms));
    return chosen;
  });
  for (const std::string& name : names) {
    Status restored = try_restore(name);
    if (restored.ok() || take_damage(restored.error())) continue;
    if (restored.error().code() != ErrorCode::kCorrupt) return restored;
    unsound_.insert(name);
    note_damage(std::nullopt, name + ": " + restored.error().message());
  }
  return {};
}

Status Maintenance::try_restore(const std::string& name) {
  const RestorePlan plan =
      TRY(run_.with_catalog([&](const BackupCatalog& catalog) { return plan_restore(catalog, "", name, {}); }));
  const std::unique_ptr<Replay> replay = TRY(Replay::load(run_.fetcher(), plan, nullptr));
  if (replay->info().size_pages == 0) return {};
  // One job at a time leaves the processors to the applications.
  Mutex turn;
  const MakeRanges make = [&](Replay::Ranges ranges, const Replay::TakeRange& take) {
    MutexLock lock(turn);
    return replay->make(ranges, take);
  };
  return restore_ranges(env_.runtime, replay->info(), make, nullptr, nullptr);
}

bool Maintenance::take_damage(const Error& error) {
  const std::optional<ObjectId> faulty = run_.fetcher().take_faulty();
  if (!faulty || !is_fault_of_object(error)) return false;
  note_damage(faulty,
              error.code() == ErrorCode::kNotFound ? run_.fetcher().url_of(*faulty) + " is missing" : error.message());
  return true;
}

void Maintenance::note_damage(std::optional<ObjectId> object, const std::string& sentence) {
  env_.log.error("the backup is damaged; what needs the damaged part gets a new snapshot").kv("damage", sentence);
  has_changed_ = has_found_damage_ = true;
  run_.note_damage(object, sentence);
}

Status Maintenance::delete_dropped(int64_t until_ms) {
  std::vector<ObjectId> due;
  size_t catalogs_left = 0;
  run_.with_catalog([&](const BackupCatalog& catalog) {
    for (const auto& [id, info] : catalog.objects) {
      if (info.dropped_ms != 0 && info.dropped_ms <= until_ms) {
        due.push_back(id);
      } else if (id.kind() == ObjectKind::kCatalog && !info.is_lost) {
        ++catalogs_left;
      }
    }
  });
  if (due.empty()) return {};
  TRY(fence_());
  TRY(run_.check_not_superseded());
  if (catalogs_left < 2) TRY(run_.store_spare_catalog());
  const std::set<ObjectId> needed =
      run_.with_catalog([](const BackupCatalog& catalog) { return catalog.needed_objects(); });
  for (const ObjectId& id : due) CHECK(!needed.contains(id));
  // Readers rely on this order (backup/read/chain.cc).
  const auto others =
      std::partition(due.begin(), due.end(), [](ObjectId id) { return id.kind() == ObjectKind::kCatalog; });
  Status deleted = delete_objects({due.begin(), others});
  if (deleted.ok()) deleted = delete_objects({others, due.end()});
  if (!deleted.ok() && deleted.error().code() != ErrorCode::kReadOnly) return deleted;
  if (!deleted.ok() && delete_refusal_.empty()) {
    env_.log.warning("the backup's store does not let this node delete, so expired objects stay")
        .error(deleted.error());
  }
  delete_refusal_ = deleted.ok() ? "" : deleted.error().message();
  has_deleted_ = true;
  // If they stay, they are forgotten all the same: the catalog must not grow without end.
  run_.with_catalog([&](BackupCatalog& catalog) {
    for (const ObjectId& id : due) catalog.objects.erase(id);
  });
  return {};
}

Status Maintenance::delete_objects(std::span<const ObjectId> objects) {
  return run_in_parallel(env_.runtime, {objects.size(), kDeletesAtOnce},
                         [&](size_t i) { return run_.fetcher().store().remove(objects[i].key()); });
}

}  // namespace litefs

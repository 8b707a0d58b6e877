#include "backup/write/audit.h"

#include <array>

#include "backup/read/parallel.h"

namespace litefs {
namespace {

// No pack is stored during an audit, and a store that was copied has only suspects.
constexpr size_t kSuspectsReadMax = 8;

// A damaged one stays suspect until the catalog has it as lost, in case the run ends first.
Result<std::map<ObjectId, std::string>> read_suspects(BackupRun& run, SuspectObjects& suspects) {
  ObjectSizes chosen;
  std::vector<Timeline> users;
  run.with_catalog([&](const BackupCatalog& catalog) {
    for (const ObjectId& id : suspects.all()) {
      const auto found = catalog.objects.find(id);
      if (found == catalog.objects.end() || found->second.is_lost || found->second.dropped_ms != 0) {
        suspects.remove(id);
      } else if (chosen.size() < kSuspectsReadMax) {
        chosen[id] = found->second.size_bytes;
      }
    }
    if (chosen.empty()) return;
    for (const auto& [name, database] : catalog.databases) {
      for (const Timeline& timeline : database.timelines) {
        bool is_user = false;
        timeline.for_each_use([&](const ObjectBytes& use) { is_user = is_user || chosen.contains(use.object); });
        if (is_user) users.push_back(timeline);
      }
    }
  });
  // The maintenance asks the run's fetcher which object was at fault.
  PieceFetcher fetcher(run.environment(), run.fetcher().store(), run.fetcher().format());
  std::map<ObjectId, std::string> faults = TRY(read_for_faults(fetcher, chosen, users));
  for (const auto& [id, size_bytes] : chosen) {
    if (!faults.contains(id)) suspects.remove(id);
  }
  return faults;
}

}  // namespace

Result<bool> audit_store(BackupRun& run, SuspectObjects& suspects) {
  PieceFetcher& fetcher = run.fetcher();
  run.count_audit();
  BackupRun::Head head = run.head();
  ObjectSizes needed = run.with_catalog(newest_objects);
  needed.merge(head.packs);

  std::optional<ObjectBytes> newest;
  std::map<ObjectId, std::string> faults, data_faults;
  ObjectVersions versions, data_versions;
  const auto keep = [](auto answer, auto& place) -> Status {
    if (!answer.ok()) return answer.error();
    place = std::move(answer).value();
    return {};
  };
  const std::array<std::function<Status()>, 4> requests{
      [&] { return keep(run.check_not_superseded(), newest); },
      [&] { return keep(find_faults(fetcher, needed, ObjectKind::kPack, &versions), faults); },
      [&] { return keep(find_faults(fetcher, needed, ObjectKind::kData, &data_versions), data_faults); },
      [&] { return run.format().repair(); }};
  TRY(run_in_parallel(run.environment().runtime, {requests.size(), requests.size()},
                      [&](size_t i) { return requests.at(i)(); }));
  faults.merge(data_faults);
  versions.merge(data_versions);
  suspects.note_listed(std::move(versions));
  faults.merge(TRY(read_suspects(run, suspects)));
  // The maintenance may have stored a later catalog meanwhile.
  const ObjectId catalog = head.catalog.object;
  if (!newest || newest->object < catalog || (newest->object == catalog && newest->bytes != head.catalog.bytes)) {
    faults[catalog] = fetcher.url_of(catalog) + " is missing or damaged";
  }
  if (faults.empty()) return false;

  run.environment()
      .log.error("the backup is damaged; what needs the damaged part gets a new snapshot")
      .kv("damage", faults.rbegin()->second)
      .kv("objects", faults.size());
  for (const auto& [object, sentence] : faults) run.note_damage(object, sentence);
  // The store may have been emptied after `format` was read.
  TRY(run.format().renew());
  // No earlier catalog leads past a lost pack, so readers need two new ones.
  TRY(run.store_spare_catalog());
  TRY(run.store_spare_catalog());
  return true;
}

}  // namespace litefs

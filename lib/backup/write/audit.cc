#include "backup/write/audit.h"

#include <array>

#include "backup/read/parallel.h"

namespace litefs {

Result<bool> audit_store(BackupRun& run) {
  PieceFetcher& fetcher = run.fetcher();
  run.count_audit();
  BackupRun::Head head = run.head();
  ObjectSizes needed = run.with_catalog(newest_objects);
  needed.merge(head.packs);

  std::optional<ObjectBytes> newest;
  std::map<ObjectId, std::string> faults, data_faults;
  const auto keep = [](auto answer, auto& place) -> Status {
    if (!answer.ok()) return answer.error();
    place = std::move(answer).value();
    return {};
  };
  const std::array<std::function<Status()>, 4> requests{
      [&] { return keep(run.check_not_superseded(), newest); },
      [&] { return keep(find_faults(fetcher, needed, ObjectKind::kPack), faults); },
      [&] { return keep(find_faults(fetcher, needed, ObjectKind::kData), data_faults); },
      [&] { return run.format().repair(); }};
  TRY(run_in_parallel(run.environment().runtime, {requests.size(), requests.size()},
                      [&](size_t i) { return requests.at(i)(); }));
  faults.merge(data_faults);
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

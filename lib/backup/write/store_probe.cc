#include "backup/write/store_probe.h"

#include <algorithm>

#include "backup/read/parallel.h"

namespace litefs {
namespace {

constexpr const char* kProbeFolder = "probe/";
constexpr std::string_view kProbeContent = "litefs\n";
// A store that lists in a random order passes with a chance of 1 in 720.
constexpr size_t kProbes = 6;

std::string probe_key(size_t number) { return kProbeFolder + std::to_string(number); }

Result<bool> lists_probes_from(ObjectStore& store, size_t first) {
  const ObjectStore::ListPage page =
      TRY(store.list({.prefix = kProbeFolder, .after = first == 0 ? "" : probe_key(first - 1)}));
  for (size_t number = first; number < kProbes; ++number) {
    const auto is_probe = [&](const ObjectStore::Listed& listed) { return listed.key == probe_key(number); };
    if (std::none_of(page.objects.begin(), page.objects.end(), is_probe)) return false;
  }
  return true;
}

}  // namespace

Result<bool> probe_store(Runtime& runtime, ObjectStore& store) {
  // In a directory, the order and the condition are this program's own work.
  if (store.url().starts_with("file:")) return true;
  if (!TRY(lists_probes_from(store, 0))) {
    // The last one first, so that the order of arrival does not pass for that of the keys.
    for (size_t number = kProbes; number-- > 0;) {
      TRY(store.put(probe_key(number), as_bytes(kProbeContent), ObjectStore::Put::kReplace));
    }
  }
  TRY(run_in_parallel(runtime, {kProbes - 1, kProbes - 1}, [&](size_t number) -> Status {
    if (TRY(lists_probes_from(store, number + 1))) return {};
    return Error(ErrorCode::kUnsupported, store.url() +
                                              " does not list objects at once and in the order of their keys, so a "
                                              "restore could miss commits: use another store");
  }));
  const Status again = store.put(probe_key(0), as_bytes(kProbeContent), ObjectStore::Put::kIfAbsent);
  if (again.ok() || again.error().code() == ErrorCode::kUnsupported) return false;
  if (again.error().code() == ErrorCode::kExists) return true;
  return again.error();
}

}  // namespace litefs

#include "backup/write/run_markers.h"

namespace litefs {
namespace {

constexpr std::string_view kMarkerFolder = "run/";

std::string marker_key(const RunInfo& run) {
  return std::string(kMarkerFolder) + hex16(~run.id) + "-" + hex16(run.epoch.value) + "-" + hex16(run.node.value);
}

std::optional<RunInfo> parse_marker_key(const std::string& key) {
  constexpr size_t kDigits = 16;
  if (key.size() != marker_key({}).size()) return std::nullopt;
  const auto field = [&](size_t index) -> uint64_t {
    const Result<uint64_t> number = parse_hex16(key.substr(kMarkerFolder.size() + index * (kDigits + 1), kDigits));
    return number.ok() ? number.value() : 0;
  };
  const RunInfo run{~field(0), Epoch{field(1)}, NodeId{field(2)}};
  return marker_key(run) == key ? std::optional(run) : std::nullopt;
}

}  // namespace

Status put_run_marker(ObjectStore& store, const RunInfo& run) {
  const std::string key = marker_key(run);
  return store.put(key, as_bytes(key), ObjectStore::Put::kReplace);
}

Result<std::vector<RunInfo>> list_run_markers(ObjectStore& store) {
  const ObjectStore::ListPage page = TRY(store.list({.prefix = std::string(kMarkerFolder)}));
  std::vector<RunInfo> runs;
  for (const ObjectStore::Listed& listed : page.objects) {
    if (const std::optional<RunInfo> run = parse_marker_key(listed.key)) runs.push_back(*run);
  }
  return runs;
}

void remove_run_marker(ObjectStore& store, const RunInfo& run) {
  static_cast<void>(store.remove(marker_key(run)).ok());
}

}  // namespace litefs

#include "node/status/regions.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/region.h"
#include "base/text_table.h"
#include "base/unit_text.h"

namespace litefs {
namespace {

// Beyond so many nodes of a region, the table lists only those that lag or have a problem.
constexpr size_t kRegionRowsMax = 8;

std::string known_duration_text(const std::optional<int64_t>& ms) { return ms ? duration_text(*ms) : "-"; }

std::string place_lag_text(const Placement& place) {
  if (place.role == Placement::Role::kPrimary) return "-";
  return !place.lag_ms ? "not known" : *place.lag_ms == 0 ? "< 1 s" : duration_text(*place.lag_ms);
}

}  // namespace

Placement read_place(const Json& json) {
  auto place = fields::read<Placement>(json, {.text_bytes_max = Placement::kTextBytesMax});
  if (!is_region_name(place.region)) place.region.clear();
  return place;
}

std::vector<RegionNodes> group_by_region(std::vector<Placement> places) {
  const auto found = std::ranges::find(places, Placement::Role::kPrimary, &Placement::role);
  const Placement primary = found == places.end() ? Placement() : *found;
  std::ranges::sort(places, {}, [&](const Placement& one) {
    return std::tuple(one.region != primary.region, one.region, one.role, one.source != primary.node, one.hostname);
  });
  std::vector<RegionNodes> regions;
  for (Placement& place : places) {
    if (regions.empty() || regions.back().name != place.region) regions.push_back({place.region});
    regions.back().nodes.push_back(std::move(place));
  }
  return regions;
}

std::string regions_text(const std::vector<Placement>& places) {
  const auto is_plain = [](const Placement& one) {
    return one.region.empty() && one.role != Placement::Role::kReadReplica;
  };
  if (std::ranges::all_of(places, is_plain)) return "";
  Table table({"REGION", "NODE", "ROLE", "SOURCE", "ROUND TRIP", "LAG"});
  std::string notes;
  for (const RegionNodes& region : group_by_region(places)) {
    std::string name = region.name.empty() ? "-" : region.name;
    size_t rows = 0;
    for (const Placement& place : region.nodes) {
      if (rows >= kRegionRowsMax && place.lag_ms == 0 && place.problem.empty()) continue;
      ++rows;
      const auto source = std::ranges::find(places, place.source, &Placement::node);
      table.row({std::exchange(name, ""), printable(place.hostname), fields::name_of(place.role),
                 source == places.end() ? "-" : printable(source->hostname), known_duration_text(place.round_trip_ms),
                 place_lag_text(place)});
      if (!place.problem.empty()) notes += "  " + printable(place.hostname + ": " + place.problem) + "\n";
    }
    if (rows < region.nodes.size())
      table.row({"", std::to_string(region.nodes.size() - rows) + " more", "", "", "", "< 1 s"});
  }
  return table.text() + notes;
}

}  // namespace litefs

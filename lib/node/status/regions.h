// Where the nodes of a cluster are, and how their data reaches them. Thread rule: plain values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"
#include "json/fields.h"
#include "json/json.h"

namespace litefs {

// What a node tells all others about itself. It stays the same while all is well.
struct Placement {
  enum class Role { kPrimary, kReplica, kReadReplica };
  static constexpr size_t kTextBytesMax = 200;

  NodeId node{};
  std::string hostname{};
  std::string region{};
  Role role = Role::kReplica;
  NodeId source{};                         // the node that feeds it; 0: none, or not known
  std::optional<int64_t> round_trip_ms{};  // to the source
  std::optional<int64_t> lag_ms{};         // behind the primary, in whole seconds
  std::string problem{};                   // of a read replica, whose events stay in its own timeline

  bool operator==(const Placement&) const = default;
};

inline auto names_of(Placement::Role /*role*/) { return std::array{"primary", "replica", "read-replica"}; }

void describe(fields::Is<Placement> auto& place, auto field) {
  field("node_id", place.node);
  field("hostname", place.hostname);
  field("region", place.region);
  field("role", place.role);
  field("source_id", place.source, {.help = "The node that feeds it.", .is_null_if_zero = true});
  field("round_trip_ms", place.round_trip_ms, {"To its source."});
  field("lag_ms", place.lag_ms, {"Behind the primary, rounded down to whole seconds."});
  field("problem", place.problem, {"A present problem of a read replica, or empty."});
}

struct RegionNodes {
  std::string name{};  // empty for the nodes without a region
  std::vector<Placement> nodes{};
};

void describe(fields::Is<RegionNodes> auto& region, auto field) {
  field("name", region.name);
  field("nodes", region.nodes);
}

// Texts are cut to their limits.
Placement read_place(const Json& json);
// The primary's region comes first. Within a region, relays come before the replicas that they feed.
std::vector<RegionNodes> group_by_region(std::vector<Placement> places);
// A table. Empty if no node has a region or is a read replica.
std::string regions_text(const std::vector<Placement>& places);

}  // namespace litefs

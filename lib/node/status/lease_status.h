// What a node tells about its lease, as a part of its status (status.h). Thread rule: plain values, any thread.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "config/lease_options.h"
#include "json/fields.h"
#include "lease/lease.h"

namespace litefs {

struct LeaseMemberStatus {
  LeasePeer peer{};
  bool is_voter = false;
  bool is_in_sync = false;   // roster.h; never while this node has no primary
  bool was_in_sync = false;  // by the last primary's word, while this node has none
};

void describe(fields::Is<LeaseMemberStatus> auto& member, auto field) {
  field("node_id", member.peer.node);
  field("hostname", member.peer.hostname);
  field("url", member.peer.url);
  field("voter", member.is_voter);
  field("in_sync", member.is_in_sync);
}

// Since the node's start.
struct ForwardingStatus {
  uint64_t commits = 0;  // that this node has forwarded
  uint64_t waits = 0;
  uint64_t waited_ms = 0;
  uint64_t conflicts = 0;
  uint64_t refused = 0;
  uint64_t unknown = 0;
  uint64_t taken = 0;  // commits of replicas, as the primary
};

void describe(fields::Is<ForwardingStatus> auto& counts, auto field) {
  field("commits", counts.commits);
  field("waits", counts.waits);
  field("waited_ms", counts.waited_ms);
  field("conflicts", counts.conflicts);
  field("refused", counts.refused);
  field("unknown", counts.unknown);
  field("taken", counts.taken);
}

struct LeaseStatus {
  LeaseType type = LeaseType::kStatic;
  LeasePeer holder{};
  std::string durability = "async";
  std::vector<LeaseMemberStatus> members{};
  uint64_t unknown_outcomes = 0;  // these two count commits since the node's start (commit_gate.h)
  uint64_t fallbacks = 0;
  std::optional<ForwardingStatus> forwarding{};  // nothing: replicas refuse writes
  std::string can_lose{};                        // loss.h
  std::vector<std::string> unguarded_writers{};  // FrontEnd::unguarded_writers()
  std::string leads_because{};                   // Decision::reason
  bool takes_writes = false;
};

inline auto names_of(LeaseType /*type*/) { return std::to_array(kLeaseTypeNames); }

void describe(fields::Is<LeaseStatus> auto& lease, auto field) {
  field("type", lease.type);
  field("holder", lease.holder.hostname);
  field("durability", lease.durability);
  field("members", lease.members);
  field("unknown_outcomes", lease.unknown_outcomes);
  field("fallbacks", lease.fallbacks);
  field("forwarding", lease.forwarding,
        {.help = "Only with replica-writes: forward. Counted since the node's start.", .is_omitted_if_null = true});
  field("leads_because", lease.leads_because, {"Why this node is the primary. Empty on other nodes."});
  field("takes_writes", lease.takes_writes, {"This node is the primary, and its lease has not run out."});
  field("can_lose", lease.can_lose, {"What this set-up can lose, in a sentence."});
  field("unguarded_writers", lease.unguarded_writers,
        {"The programs that have committed without the preloaded library since the node's start."});
}

std::string lease_text(const LeaseStatus& lease);

}  // namespace litefs

// What a node tells about its lease, as a part of its status (status.h). The JSON:
//
//   {"type": "static" | "raft" | "etcd" | "consul" | "bucket", "holder": host name or "",
//    "durability": as the PRAGMA has it,
//    "members": [{"node_id", "hostname", "url", "voter", "in_sync"}], "unknown_outcomes", "fallbacks",
//    "can_lose": a sentence, "leads_because": on the primary, a clause, "unguarded_writers": [names of programs],
//    "takes_writes": this node is the primary, and its lease has not run out}
//
// "unknown_outcomes" and "fallbacks" count commits since the node's start (commit_gate.h).
// Thread rule: plain values, any thread.
#pragma once

#include <string>
#include <vector>

#include "base/json_writer.h"
#include "config/lease_options.h"
#include "lease/lease.h"

namespace litefs {

struct LeaseMemberStatus {
  LeasePeer peer{};
  bool is_voter = false;
  bool is_in_sync = false;   // roster.h; never while this node has no primary
  bool was_in_sync = false;  // by the last primary's word, while this node has none
};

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

struct LeaseStatus {
  LeaseType type = LeaseType::kStatic;
  LeasePeer holder{};
  std::string durability = "async";
  std::vector<LeaseMemberStatus> members{};
  uint64_t unknown_outcomes = 0;
  uint64_t fallbacks = 0;
  std::optional<ForwardingStatus> forwarding{};  // nothing: replicas refuse writes
  std::string can_lose{};                        // loss.h
  std::vector<std::string> unguarded_writers{};  // FrontEnd::unguarded_writers()
  std::string leads_because{};                   // Decision::reason
  bool takes_writes = false;
};

void write_lease(JsonWriter& json, const LeaseStatus& lease);
std::string lease_text(const LeaseStatus& lease);

}  // namespace litefs

// What a node tells about its lease, as a part of its status (status.h). The JSON:
//
//   {"type": "static" | "raft" | "etcd" | "consul" | "bucket", "holder": host name or "",
//    "durability": as the PRAGMA has it,
//    "members": [{"node_id", "hostname", "url", "voter", "in_sync"}], "unknown_outcomes", "fallbacks",
//    "can_lose": a sentence, "unguarded_writers": [names of programs]}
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

struct LeaseStatus {
  LeaseType type = LeaseType::kStatic;
  LeasePeer holder{};
  std::string durability = "async";
  std::vector<LeaseMemberStatus> members{};
  uint64_t unknown_outcomes = 0;
  uint64_t fallbacks = 0;
  std::string can_lose{};                        // loss.h
  std::vector<std::string> unguarded_writers{};  // FrontEnd::unguarded_writers()
};

void write_lease(JsonWriter& json, const LeaseStatus& lease);
std::string lease_text(const LeaseStatus& lease);

}  // namespace litefs

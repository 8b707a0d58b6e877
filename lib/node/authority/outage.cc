#include "node/authority/outage.h"

#include <algorithm>
#include <string>

namespace litefs {
namespace {

// Each of these answers why the node may not go on. Empty: it may.

std::string objection_of_set_up(const Evidence& evidence) {
  const Roster& roster = evidence.lease.roster;
  if (evidence.options.lease.bucket.stops_at_outage) return "lease.bucket.on-outage is 'stop'";
  if (roster.stays_ms != 0) return "";
  if (evidence.has_standby) return "an application runs on the primary alone";
  const bool waits = evidence.options.durability.wants_copies() || roster.has_quorum_commits;
  return waits ? "its commits are not asynchronous" : "";
}

std::string objection_of_disk(const Evidence& evidence) {
  const wire::Welcome& self = *evidence.self.answer;
  const Roster& roster = evidence.lease.roster;
  const bool is_last = self.epoch != Epoch() ? self.seen == self.epoch : evidence.disk.was_last_holder;
  if (self.seen_of != self.node || roster.primary != self.node) return "it is not the last primary";
  if (!is_last) return roster.stays_ms != 0 ? "its term has ended" : "it is not the last primary";
  if (self.epoch != Epoch()) return "";
  if (evidence.self.holdings != Holdings::kHistory) return "it has no data";
  for (const wire::DatabaseHeld& held : evidence.self.databases) {
    if (held.id == DatabaseId() || held.position == kUnknownPosition)
      return "the state of '" + held.name + "' is unknown";
  }
  // After a power cut a replica may have commits of this epoch that this node has lost.
  const auto is_self = [&](const Roster::Node& node) { return node.peer.node == self.node; };
  return std::ranges::all_of(roster.nodes, is_self) ? "" : "its replicas may have more than it has";
}

std::string objection_of_voters(const Evidence& evidence) {
  const wire::Welcome& self = *evidence.self.answer;
  for (const NodeId voter : evidence.lease.roster.voters) {
    const auto agrees = [&](const Witness& peer) {
      return peer.answer && peer.answer->node == voter && peer.answer->seen <= self.seen;
    };
    if (voter == self.node || std::ranges::any_of(evidence.peers, agrees)) continue;
    const Roster::Node* const node = evidence.lease.roster.find(voter);
    return "'" + (node != nullptr ? node->peer.hostname : hex16(voter.value)) + "' may have taken over";
  }
  return "";
}

}  // namespace

Decision decide_about_outage(const Evidence& evidence) {
  std::string objection = objection_of_set_up(evidence);
  if (objection.empty()) objection = objection_of_disk(evidence);
  const Decision::Source awaited = objection.empty() ? Decision::Source::kNodes : Decision::Source::kLease;
  if (objection.empty()) objection = objection_of_voters(evidence);
  if (objection.empty()) return {Decision::Verb::kLead, "the store is away, and it knows of no later primary"};
  return {.verb = Decision::Verb::kWait,
          .reason = "this node does not lead without the store, as " + objection,
          .awaited = awaited};
}

// A node that stops gives back a lease whose epoch it has not stored. If a later roster shows that it has led in that
// epoch, its disk has gone back to a snapshot.
bool was_last_epoch_own(NodeId node, Epoch synced, NodeId acquired_by, const Roster* roster) {
  return acquired_by == node && (!roster || roster->epoch <= synced);
}

}  // namespace litefs

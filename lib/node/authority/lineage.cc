#include "node/authority/lineage.h"

#include <algorithm>

namespace litefs {
namespace {

constexpr uint64_t kDerivedBits = 0xffff'ffff'0000'0000;

// Ids are stored and compared across releases: this never changes.
uint64_t derived_bits_of(NodeId original) { return original.value * 0x9e37'79b9'7f4a'7c15 & kDerivedBits; }

// As after a second restore from one backup.
bool are_siblings(NodeId one, NodeId other) {
  return ((one.value ^ other.value) & kDerivedBits) == 0 && (one.value & kDerivedBits) != 0;
}

// A node that the last primary has listed ran beside that primary, and is judged by what the roster says of it. The
// exception is the second of two voters, without which that primary could not go on to make it a voter.
bool may_stand_in(const Roster& roster, NodeId node, NodeId original) {
  if (!(is_derived_from(node, original) || are_siblings(node, original)) || roster.is_voter(node)) return false;
  return !roster.find(node) || (roster.has_quorum_commits && roster.voters.size() == 2 && original != roster.primary);
}

}  // namespace

Epoch first_epoch_of_generation(Epoch known, Clock& clock, Random& random) {
  const uint64_t now_us = static_cast<uint64_t>(clock.wall_ms()) * 1000 + random.u64() % 1000;
  return Epoch{std::max(known.value + wire::kPromotionEpochs, now_us)};
}

uint64_t new_cluster_id(uint64_t configured, Random& random) {
  return configured == 0 ? random.nonzero_u64() : (configured & kDerivedBits) | (random.u64() & ~kDerivedBits) | 1;
}

NodeId derived_node_id(NodeId original, Random& random) {
  return NodeId{derived_bits_of(original) | (random.u64() & ~kDerivedBits) | 1};
}

bool is_derived_from(NodeId node, NodeId original) {
  return original != NodeId() && (node.value & kDerivedBits) == derived_bits_of(original);
}

bool share_a_disk(NodeId one, NodeId other) {
  return one == other || are_siblings(one, other) || is_derived_from(one, other) || is_derived_from(other, one);
}

NodeId voter_behind(NodeId node, const Roster& roster) {
  if (roster.is_voter(node)) return node;
  const auto found = std::ranges::find_if(roster.voters, [&](NodeId voter) { return is_derived_from(node, voter); });
  return found == roster.voters.end() ? node : *found;
}

bool takes_place_of(const LeasePeer& peer, const LeasePeer& listed, const Roster& roster) {
  return peer.url == listed.url || (!roster.is_voter(peer.node) && is_derived_from(peer.node, listed.node));
}

std::optional<Roster> with_stand_ins(const Roster& roster, const std::vector<NodeId>& answering) {
  const auto answers = [&](NodeId node) { return std::ranges::count(answering, node) != 0; };
  Roster next = roster;
  for (Roster::Node& node : next.nodes) {
    const NodeId original = node.peer.node;
    const auto found = std::ranges::find_if(
        answering, [&](NodeId other) { return !next.is_voter(other) && may_stand_in(roster, other, original); });
    if (answers(original) || found == answering.end()) continue;
    node.peer.node = *found;
    std::ranges::replace(next.voters, original, *found);
    std::sort(next.voters.begin(), next.voters.end());
  }
  const auto is_asked = [&](NodeId voter) { return voter == NodeId() || answers(voter); };
  if (next == roster || (roster.relies_on_voters() && !std::ranges::all_of(next.voters, is_asked))) return std::nullopt;
  return next;
}

}  // namespace litefs

#include "node/authority/claims.h"

#include <utility>

#include "base/planted_bug.h"
#include "node/authority/lineage.h"

namespace litefs {

Decision decide_about_primary(const Evidence& evidence) {
  using Verb = Decision::Verb;
  const Witness& other = evidence.peers.front();
  const wire::Welcome &here = *evidence.self.answer, &there = *other.answer;
  if (here.epoch == Epoch()) return {there.epoch < here.seen ? Verb::kRefuse : Verb::kFollow};
  if (evidence.options.lease.elects()) return {there.epoch > here.epoch ? Verb::kFollow : Verb::kLead};
  // A static node that was only started with the wrong configuration has a slightly higher epoch, and is no successor.
  // But two promotions at the same moment have epochs that lie close together too.
  const bool are_promoted = !evidence.self.promoted.empty() && !other.promoted.empty();
  const bool is_later = are_promoted ? std::pair(there.epoch, there.node) > std::pair(here.epoch, here.node)
                                     : is_later_generation(there.epoch, here.epoch);
  return {is_later ? Verb::kFollow : Verb::kLead};
}

Decision decide_about_candidate(const Evidence& evidence) {
  using Verb = Decision::Verb;
  const wire::Welcome &here = *evidence.self.answer, &there = *evidence.peers.front().answer;
  const bool is_taken = there.epoch == here.seen && here.seen_of != NodeId() && here.seen_of != there.node;
  const bool is_newest = there.epoch > here.epoch && there.epoch >= here.seen && (!is_taken || PLANTED("two-promises"));
  const bool has_other_data =
      here.cluster_id != 0 && here.cluster_id != there.cluster_id && evidence.self.holdings != Holdings::kNothing;
  if (!is_newest || there.cluster_id == 0 || there.node == here.node || has_other_data) return {Verb::kWait};
  if (is_later_generation(evidence.disk.overtaken_by, there.epoch)) return {Verb::kRefuse, kSupersededText};
  // Such a voter has dropped databases whose commits it had acknowledged.
  if (!evidence.options.filter.takes_all() && evidence.lease.roster.is_voter(here.node))
    return {Verb::kRefuse, "this voter does not take all databases"};
  // A candidate that has not restored itself may begin with this node's restored data, so it has to try again in an
  // epoch of the new generation.
  const bool outbids =
      evidence.options.lease.elects() && evidence.epoch > there.epoch && !is_later_generation(there.epoch, here.seen);
  Decision decision{Verb::kFollow};
  decision.cluster = there.cluster_id;
  decision.epoch = outbids ? evidence.epoch : there.epoch;
  decision.leader.node = outbids ? NodeId() : there.node;
  return decision;
}

}  // namespace litefs

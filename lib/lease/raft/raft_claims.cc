#include "lease/raft/raft_claims.h"

#include <algorithm>

namespace litefs {

void RaftClaims::begin() {
  const RaftMember* member = core_.latest().with_id(core_.image().id);
  if (!member || core_.latest().cluster == 0) return;
  if (member->peer.node == NodeId() || member->peer.node == context_.self.node) return;
  context_.claim = {.token = context_.random.nonzero_u64(), .waits_since_ms = context_.now_ms};
}

void RaftClaims::receive_here(const RaftMessage& here) {
  if (!context_.claim || context_.is_foreign(here.from) || here.to_token != context_.claim->token) return;
  if (!here.text.empty()) context_.claim->leader_until_ms = context_.now_ms + context_.timeout_ms();
  if (here.is_trial) context_.claim->vouched_until_ms = context_.now_ms + context_.timeout_ms();
}

void RaftClaims::tick() {
  if (!context_.claim) return;
  RaftContext::Claim& claim = *context_.claim;
  const uint64_t token = core_.image().token;
  // Nodes that have moved at the same time may not know each other's URLs. One that has stayed hears them all.
  const bool is_vouched = context_.now_ms < claim.vouched_until_ms && !is_heard(token);
  if (context_.now_ms < claim.leader_until_ms || !(is_vouched || may_resume(token))) {
    claim.waits_since_ms = context_.now_ms;
  }
  if (context_.now_ms - claim.waits_since_ms < context_.timeout_ms() + kResumeRounds * context_.round_ms()) return;
  context_.log.warning("this node takes over the raft vote of its data directory: no leader can be elected without it");
  context_.claim.reset();
}

bool RaftClaims::may_resume(uint64_t token) const {
  const RaftState& state = core_.latest();
  const RaftMember* claimed = state.with_token(token);
  if (token == 0 || !claimed || !claimed->is_voter || is_heard(token)) return false;
  size_t originals = 0;
  for (const RaftMember& member : state.members) {
    // A first voter that no leader has seen cannot vote.
    if (!member.is_voter || member.token == 0) continue;
    if (is_heard(member.token)) {
      ++originals;
    } else if (claimants_of(member.token) != 1) {
      return false;
    }
  }
  return 2 * originals <= state.voters();
}

bool RaftClaims::is_decided(const RaftContact& contact) const {
  const int64_t listens_since_ms = std::max(contact.first_heard_ms, context_.leads_since_ms);
  return contact.said.claims == 0 || context_.now_ms - listens_since_ms >= context_.timeout_ms();
}

bool RaftClaims::is_heard(uint64_t token) const { return token == context_.token() || context_.recent(token); }

size_t RaftClaims::claimants_of(uint64_t token) const {
  size_t count = context_.claim && core_.image().token == token ? 1 : 0;
  for (const auto& [own_token, contact] : context_.contacts) {
    if (contact.said.claims == token && context_.is_recent(contact)) ++count;
  }
  return count;
}

}  // namespace litefs

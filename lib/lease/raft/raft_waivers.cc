#include "lease/raft/raft_waivers.h"

#include <xxhash.h>

#include <algorithm>

namespace litefs {

uint64_t RaftWaivers::question() {
  if (context_.now_ms >= context_.promised_until_ms) return 0;
  if (waivers_.question == 0) waivers_.question = context_.random.nonzero_u64();
  return waivers_.question;
}

void RaftWaivers::answer(uint64_t question, RaftMessage& here) const {
  if (question == 0 || context_.claim || context_.now_ms < context_.relied_until_ms) return;
  here.request = question;
  here.index = hash_of_voters();
}

bool RaftWaivers::receive(const RaftMessage& here) {
  if (here.request == 0 || here.request != waivers_.question || !context_.shares_log(here.from)) return false;
  if (here.index == hash_of_voters()) waivers_.tokens.insert(here.from.token);
  const auto has_waived = [this](const RaftMember& member) {
    if (context_.is_self(member)) return context_.now_ms >= context_.relied_until_ms;
    // A first voter that no leader has seen has no token in the log.
    const RaftSender* const said = context_.recent_at(member.peer.url);
    return !member.is_voter || waivers_.tokens.contains(member.token == 0 && said ? said->token : member.token);
  };
  if (here.from.token != waivers_.holder && !std::ranges::all_of(context_.core.latest().members, has_waived))
    return false;
  waivers_ = {};
  context_.promised_until_ms = context_.now_ms;
  return true;
}

uint64_t RaftWaivers::hash_of_voters() const {
  Bytes ids;
  ByteWriter out(ids);
  for (const RaftMember& member : context_.core.latest().members) {
    if (member.is_voter) out.le64(member.id);
  }
  return static_cast<uint32_t>(XXH3_64bits(ids.data(), ids.size()));  // a message's numbers are small
}

}  // namespace litefs

#include "lease/raft/raft_context.h"

#include <algorithm>

namespace litefs {

bool RaftContext::is_voter() const {
  const RaftMember* member = core.latest().with_id(core.image().id);
  return member && member->is_voter && !claim;
}

int64_t RaftContext::promise(uint64_t to, bool holds) {
  waivers = {.holder = holds || waivers.holder == to ? to : 0};
  promised_until_ms = std::max(promised_until_ms, now_ms + timeout_ms());
  return std::min(timeout_ms(), durable_promise_ms);
}

bool RaftContext::is_foreign(const RaftSender& sender) const {
  const uint64_t cluster = core.committed().cluster;
  return cluster != 0 && sender.cluster != 0 && cluster != sender.cluster;
}

bool RaftContext::shares_log(const RaftSender& sender) const {
  const RaftState& state = core.committed();
  return core.image().id != 0 && !is_foreign(sender) && sender.seed == state.seed &&
         sender.generation == state.generation;
}

void RaftContext::heard(const RaftSender& sender) {
  if (contacts.size() == kContactsMax && !contacts.contains(sender.token)) {
    const auto is_older = [](const auto& a, const auto& b) { return a.second.heard_ms < b.second.heard_ms; };
    contacts.erase(std::min_element(contacts.begin(), contacts.end(), is_older));
  }
  RaftContact& contact = contacts.try_emplace(sender.token, RaftContact{.first_heard_ms = now_ms}).first->second;
  // A claimant's requests do not repeat its claim.
  const uint64_t claims = sender.id == 0 && sender.claims == 0 ? contact.said.claims : sender.claims;
  contact.said = sender;
  contact.said.claims = claims;
  contact.heard_ms = now_ms;
}

const RaftSender* RaftContext::recent(uint64_t token) const {
  const auto found = contacts.find(token);
  return found != contacts.end() && is_recent(found->second) ? &found->second.said : nullptr;
}

const RaftSender* RaftContext::recent_at(const std::string& url) const {
  const RaftContact* last = nullptr;
  for (const auto& [token, contact] : contacts) {
    if (contact.said.peer.url == url && (!last || contact.heard_ms > last->heard_ms)) last = &contact;
  }
  return last && is_recent(*last) ? &last->said : nullptr;
}

RaftPacket RaftContext::packet(const std::string& url, RaftMessage message) const {
  const RaftState& state = core.committed();
  message.from = {.cluster = state.cluster,
                  .seed = state.seed,
                  .generation = state.generation,
                  .token = token(),
                  .id = claim ? 0 : core.image().id,
                  .term = core.image().term,
                  .commit = core.commit_index(),
                  .peer = self,
                  .is_candidate = is_candidate && !yields(),
                  .can_write = disk_trouble.empty(),
                  .seeks = !options.peers.empty(),
                  .wants_vote = options.has_peer(self.url)};
  if (claim && (message.type == RaftType::kHello || message.type == RaftType::kHere)) {
    message.value = core.image().token;
  }
  return {url, encode_raft_message(message)};
}

RaftPacket RaftContext::packet(const RaftMember& member, RaftMessage message) const {
  message.to_id = member.id;
  message.to_token = member.token;
  // A member that has moved says so before any leader can put that into the log.
  const RaftSender* said = recent(member.token);
  return packet(said ? said->peer.url : member.peer.url, std::move(message));
}

void RaftContext::send(RaftPacket packet) {
  // No leader may learn a token that a crash would take back.
  if (durable_promise_ms != 0 && !packet.url.empty() && packet.url != self.url) packets.push_back(std::move(packet));
}

void RaftContext::send(const RaftMember& member, RaftMessage message) {
  if (!is_self(member)) send(packet(member, std::move(message)));
}

void RaftContext::reply(const RaftSender& sender, RaftMessage message) {
  message.to_id = sender.id;
  message.to_token = sender.token;
  send(sender.peer.url, std::move(message));
}

void RaftContext::finish(LeaseDone done, Status status) {
  if (done) calls.push_back({[done = std::move(done), status = std::move(status)](LeaseListener&) { done(status); }});
}

}  // namespace litefs

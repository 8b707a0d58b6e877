#include "lease/raft/raft_requests.h"

#include "lease/raft/raft_roster.h"

namespace litefs {

std::vector<Membership::Member> RaftRequests::members() {
  std::vector<Member> members;
  for (const RaftMember& member : core_.committed().members) {
    const RaftSender* said = member.token == 0 ? context_.recent_at(member.peer.url) : context_.recent(member.token);
    const LeasePeer& peer = context_.is_self(member) ? context_.self : said ? said->peer : member.peer;
    // A voter that is being replaced has no URL, but still counts for a majority.
    if (!peer.url.empty() || member.is_voter) members.push_back({peer, member.is_voter});
  }
  return members;
}

bool RaftRequests::lacks_majority() const {
  // A follower hears the leader alone. A claimant's trouble names the way out.
  if (context_.leader || context_.claim || core_.image().id == 0) return false;
  size_t heard = 0;
  for (const RaftMember& member : core_.latest().members) {
    heard += member.is_voter && (context_.is_self(member) || context_.recent(member.token));
  }
  return 2 * heard <= core_.latest().voters();
}

void RaftRequests::init(LeaseDone done) {
  if (core_.image().id != 0) {
    return context_.finish(std::move(done), Error(ErrorCode::kExists, "this node is of a raft cluster already"));
  }
  begin_alone({.seed = context_.random.nonzero_u64(), .next_id = 2, .members = {{.id = 1}}}, 1);
  begin({.step = Step::kLead, .done = std::move(done)});
}

void RaftRequests::join(const std::string& url, uint64_t cluster_id, bool is_voter, LeaseDone done) {
  context_.leader_hint.clear();
  const RaftMessage message{.type = RaftType::kJoin, .value = cluster_id, .yes = is_voter, .text = context_.self.url};
  begin({.message = message, .first_url = url, .done = std::move(done), .obstacle = "no leader answers by " + url});
}

void RaftRequests::add(const std::string& url, bool is_voter, LeaseDone done) {
  const RaftMessage message{.type = RaftType::kAdd, .yes = is_voter, .text = url};
  begin({.message = message, .done = std::move(done)});
}

void RaftRequests::remove(const std::string& url, LeaseDone done) {
  const RaftMessage message{.type = RaftType::kRemove, .text = url};
  begin({.message = message, .done = std::move(done)});
}

void RaftRequests::recover(LeaseDone done) { begin({.step = Step::kRecover, .done = std::move(done)}); }

void RaftRequests::begin(Request request) {
  if (core_.image().id == 0 && request.message.type != RaftType::kJoin) {
    return context_.finish(std::move(request.done), Error(ErrorCode::kInvalid, "this node is of no raft cluster yet"));
  }
  if (requests_.size() == kRequestsMax) {
    return context_.finish(std::move(request.done), Error(ErrorCode::kBusy, "too many changes are under way"));
  }
  request.message.request = context_.random.nonzero_u64();
  requests_.push_back(std::move(request));
}

void RaftRequests::tick() {
  for (Request& request : requests_) {
    if (request.deadline_ms == 0) request.deadline_ms = context_.now_ms + kRequestMs;
    if (request.step == Step::kAsk && !request.outcome) ask(request);
    if (request.step == Step::kRecover) recover_when_sure(request);
    if (request.step == Step::kLead && core_.leads()) request.outcome = Status();
    if (!request.outcome && context_.now_ms >= request.deadline_ms) {
      const std::string& why = context_.disk_trouble.empty() ? request.obstacle : context_.disk_trouble;
      request.outcome = Error(ErrorCode::kTimedOut, "the change is not complete: " + why);
    }
    if (request.outcome) context_.finish(std::move(request.done), *request.outcome);
  }
  std::erase_if(requests_, [](const Request& request) { return request.outcome.has_value(); });
}

void RaftRequests::ask(const Request& request) {
  if (request.message.type == RaftType::kJoin) {
    // The node at that URL decides which cluster is meant. It answers with its leader where it does not lead.
    context_.send(request.first_url, request.message);
    if (context_.leader_hint != request.first_url) context_.send(context_.leader_hint, request.message);
    if (context_.leader_hint != context_.self.url) return;
  }
  if (core_.leads()) {
    receive_answer(RaftRoster(context_).answer(request.message));
  } else if (context_.leader) {
    context_.send(context_.leader->peer.url, request.message);
  }
}

void RaftRequests::receive_answer(const RaftMessage& answer) {
  for (Request& request : requests_) {
    if (request.message.request != answer.request || request.outcome) continue;
    const auto code = static_cast<ErrorCode>(answer.value);
    if (answer.yes) {
      // members() has to show the change, unless this node hears of none any more.
      const bool has_left = request.message.type == RaftType::kRemove && request.message.text == context_.self.url;
      if (has_left || core_.commit_index() >= answer.index) request.outcome = Status();
    } else if (code == ErrorCode::kBusy) {
      request.obstacle = answer.text;
    } else {
      request.outcome = Error(code, answer.text);
    }
  }
}

void RaftRequests::recover_when_sure(Request& request) {
  if (core_.leads() || context_.leader || (context_.claim && context_.now_ms < context_.claim->leader_until_ms)) {
    request.outcome = Error(ErrorCode::kBusy, "the raft cluster has a leader, and needs no recovery");
    return;
  }
  // A node that has just started has had no time to hear of a leader.
  if (context_.now_ms < context_.promised_until_ms) return;
  RaftState state = core_.latest();
  // The lower half decides between two nodes that were both told to recover.
  state.generation = ((state.generation >> 32) + 1) << 32 | context_.random.u64() >> 32;
  state.epoch.value += kEpochsSkippedByRecovery;
  context_.log.warning("raft cluster is recovered with this node as its only voter");
  begin_alone(std::move(state), core_.image().id);
  request.step = Step::kLead;
}

void RaftRequests::begin_alone(RaftState state, uint64_t id) {
  RaftImage image = core_.image();
  if (state.cluster == 0) state.cluster = context_.random.nonzero_u64();
  for (RaftMember& member : state.members) member.is_voter = member.wants_vote = member.id == id;
  context_.claim.reset();
  image.id = id;
  image.log = {{image.term, std::make_shared<const RaftState>(std::move(state))}};
  core_.reset(std::move(image));
}

}  // namespace litefs

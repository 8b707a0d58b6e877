#include "lease/raft/raft_node.h"

#include <xxhash.h>

#include <algorithm>
#include <set>

#include "lease/raft/raft_claims.h"
#include "lease/raft/raft_roster.h"
#include "lease/raft/raft_waivers.h"

namespace litefs {
namespace {

// Answers the image to start with. The configured peers count only until the node has heard from a leader.
template <class Setup>
RaftImage first_raft_image(const Setup& setup, RaftImage image) {
  RaftState state;
  uint64_t id = 0;
  for (const std::string& url : std::set(setup.options.peers.begin(), setup.options.peers.end())) {
    if (url == setup.self.url) id = state.next_id;
    state.seed = XXH3_64bits_withSeed(url.data(), url.size(), state.seed);
    RaftMember& member = state.members.emplace_back();
    member.id = state.next_id++;
    member.peer.url = url;
    member.is_voter = member.wants_vote = true;
  }
  if (id == 0) state = {};
  const RaftState& known = *image.log.back().state;
  if (image.token == 0 || (known.cluster == 0 && (known.seed != state.seed || image.id != id))) {
    image = RaftImage();
    image.token = setup.random.nonzero_u64();
    image.id = id;
    image.log[0].state = std::make_shared<const RaftState>(std::move(state));
  }
  image.promise_ms = std::max(image.promise_ms, setup.options.election_timeout_ms);
  return image;
}

// Whether this node's raft cluster can never elect again, because a majority of its voters has lost its files and is of
// another one. `highest` must show that this node follows that one's primary, or its data may be another cluster's.
bool is_outlived(const RaftContext& context, Epoch highest) {
  const RaftState& state = context.core.latest();
  const auto is_replaced = [&](const RaftMember& member) {
    const RaftSender* const said = context.recent_at(member.peer.url);
    return member.is_voter && said && context.is_foreign(*said);
  };
  return highest > state.epoch &&
         2 * static_cast<size_t>(std::ranges::count_if(state.members, is_replaced)) > state.voters();
}

}  // namespace

RaftNode::RaftNode(const Setup& setup, const RaftImage& image)
    : clock_(setup.clock),
      context_{RaftCore(first_raft_image(setup, image)), setup.self, setup.options, setup.random, setup.log},
      core_(context_.core),
      requests_(context_) {
  context_.now_ms = clock_.boottime_ms();
  if (image.token == core_.image().token) context_.durable_promise_ms = image.promise_ms;
  // The last run may have made a promise in its last moment.
  old_promises_end_ms_ = context_.now_ms + std::max(context_.durable_promise_ms, context_.round_ms());
  context_.promised_until_ms = old_promises_end_ms_;
  context_.relied_until_ms = context_.now_ms + RaftWaivers::kEarlierRunEndsMs;
  led_term_ = core_.image().term;
  RaftClaims(context_).begin();
  put_off_election();
}

void RaftNode::store(const LeaseNote& note, LeaseDone done) {
  context_.now_ms = clock_.boottime_ms();
  if (note.text.size() > kLeaseNoteBytesMax) {
    context_.finish(std::move(done), Error(ErrorCode::kInvalid, "the lease's note is too long"));
  } else if (!tenure_ || !tenure_->holds() || context_.now_ms >= tenure_->gives_up_ms()) {
    context_.finish(std::move(done), Error(ErrorCode::kReadOnly, "this node does not hold the lease"));
  } else {
    tenure_->store(note, std::move(done));
  }
}

void RaftNode::release(const std::optional<LeasePeer>& successor, LeaseDone done) {
  context_.now_ms = clock_.boottime_ms();
  std::erase_if(context_.calls, [](const RaftCall& call) { return call.is_of_holding; });
  if (!tenure_ || !tenure_->holds()) return context_.finish(std::move(done), {});
  tenure_->release(successor);
  releasing_ = {context_.now_ms + kReleaseMs, std::move(done)};
}

std::string RaftNode::trouble() const {
  if (!context_.disk_trouble.empty()) return context_.disk_trouble;
  for (const auto& [token, contact] : context_.contacts) {
    const std::string& url = contact.said.peer.url;
    if (!context_.is_recent(contact) || !context_.is_foreign(contact.said)) continue;
    if (!context_.options.has_peer(url) && !core_.latest().with_url(url)) continue;
    return url +
           " is of another raft cluster. A node leaves its own, as one from before a restore must, if you stop it, "
           "remove data.dir/raft and start it";
  }
  if (tenure_ && tenure_->holds()) return "";
  if (context_.leader && context_.leader->held.value != 0) return "";
  if (tenure_ || context_.leader) {
    if (context_.is_candidate && context_.is_voter()) return "the raft leader waits for a majority of the voters";
    return "nobody holds the lease: no raft voter that answers is a candidate";
  }
  if (is_removed_) return "this node was removed from its raft cluster; `litefs cluster add` or `join` brings it back";
  if (context_.claim) {
    return "this node's data directory was copied, restored or moved, and it waits for a raft leader to admit it. If a "
           "majority of the voters is lost for good, run 'litefs cluster recover -force' on one node";
  }
  if (core_.image().id == 0 && context_.options.peers.empty()) {
    return "this node is of no raft cluster: it waits for `litefs cluster init` or `join`";
  }
  if (core_.image().id == 0 || (knows_of_cluster_ && core_.latest().cluster == 0)) {
    std::string waits = "this node waits for a raft leader to admit it";
    if (!context_.options.leaves_out(context_.self.url)) return waits;
    return waits + "; its own URL, " + context_.self.url +
           ", is not in lease.raft.peers. If it is to be a voter, set lease.advertise-url to its entry there";
  }
  std::string silent, advice;
  for (const RaftMember& member : core_.latest().members) {
    const RaftSender* said = member.token == 0 ? context_.recent_at(member.peer.url) : context_.recent(member.token);
    if (!member.is_voter || context_.is_self(member) || (said && context_.shares_log(*said))) continue;
    silent += (silent.empty() ? "; missing: " : ", ") + (member.peer.url.empty() ? "a replaced one" : member.peer.url);
    if (!member.peer.url.empty() && !context_.recent_at(member.peer.url)) continue;
    silent += " (has other peers, or has lost its data)";
    advice = ". If too few voters have their data, run 'litefs cluster recover -force' on the one with the newest";
  }
  return "there is no raft leader, which takes a majority of " + std::to_string(core_.latest().voters()) + " voters" +
         silent + advice;
}

Status RaftNode::receive(ByteView bytes) {
  RaftMessage message = TRY(decode_raft_message(bytes));
  const RaftSender& from = message.from;
  if (from.token == context_.token()) return {};
  if (message.type == RaftType::kHello || message.type == RaftType::kHere) message.from.claims = message.value;
  context_.now_ms = clock_.boottime_ms();
  context_.heard(from);
  // A will outlives its node, and perhaps all disks of its cluster. A leader that lives says hello next.
  if (from.cluster != 0 && message.type != RaftType::kTakeOver) knows_of_cluster_ = true;

  // A sender that this node does not know may be of a later part of the log. It may lead and stand, but does not count.
  const RaftMember* member = core_.latest().with_id(from.id);
  const bool may_be_member = context_.shares_log(from) && from.id != core_.image().id && !context_.claim;
  const bool counts = may_be_member && member && member->token == from.token;
  const bool founds = may_be_member && member && member->token == 0 && core_.committed().cluster == 0;
  // The answer to a pre-vote has no term of its own, so a candidate that is behind learns the term only here.
  if ((counts || founds) && from.term > core_.image().term) core_.follow(from.term);
  follow_role();

  const bool is_meant =
      message.to_id == core_.image().id && (message.to_token == 0 || message.to_token == core_.image().token);
  if (message.type >= RaftType::kHello) {
    receive_of_membership(message);
  } else if (may_be_member && is_meant) {
    const bool is_founding_vote = founds && message.type == RaftType::kVote;
    receive_of_member(std::move(message), counts || is_founding_vote);
  } else if (message.type == RaftType::kProbe) {
    say_here(from);
  }
  follow_role();
  return {};
}

void RaftNode::receive_of_membership(const RaftMessage& message) {
  switch (message.type) {
    case RaftType::kHello:
      // A leader says no hello. So this one has started again, or has stepped down.
      if (message.from.token == context_.waivers.holder) context_.leader.reset();
      return say_here(message.from, message.request);
    case RaftType::kHere:
      if (RaftWaivers(context_).receive(message))
        election_ms_ = std::min(election_ms_, context_.now_ms + context_.tick_ms() + chance_ms(context_.round_ms()));
      RaftClaims(context_).receive_here(message);
      if (message.text.empty()) return;
      context_.leader_hint = message.text;
      is_removed_ = message.yes;
      return;
    case RaftType::kWelcome: return receive_welcome(message);
    case RaftType::kAnswer: return requests_.receive_answer(message);
    default:
      if (!tenure_ || (message.type != RaftType::kJoin && !context_.shares_log(message.from)))
        return say_here(message.from);
      context_.reply(message.from, RaftRoster(context_).answer(message));
  }
}

void RaftNode::receive_of_member(RaftMessage message, bool counts) {
  switch (message.type) {
    case RaftType::kAskVote: {
      if (!message.yes && (tenure_ || context_.now_ms < context_.promised_until_ms)) return;
      const uint64_t candidate = message.is_trial ? 0 : message.from.id;
      core_.receive(std::move(message));
      if (candidate != 0 && core_.image().vote == candidate) put_off_election();
      return;
    }
    case RaftType::kVote:
    case RaftType::kAppended:
      if (counts) core_.receive(std::move(message));
      return;
    case RaftType::kPromise:
      if (counts && tenure_) tenure_->receive_promise(message);
      return;
    default: receive_of_leader(std::move(message));
  }
}

void RaftNode::receive_of_leader(RaftMessage message) {
  if (message.term < core_.image().term) return say_here(message.from);
  core_.follow(message.term);
  led_term_ = message.term;
  // Entries bind as probes do: the majority that commits new voters must not elect one of them during the lease.
  const bool is_probe = message.type == RaftType::kProbe;
  const auto promise_ms = static_cast<uint64_t>(context_.promise(message.from.token, is_probe && message.value != 0));
  put_off_election();
  if (is_probe) {
    context_.leader = {message.from.peer, Epoch{message.value}, context_.now_ms};
    is_removed_ = false;
    context_.reply(message.from,
                   {.type = RaftType::kPromise, .term = message.term, .sent_ms = message.sent_ms, .value = promise_ms});
  } else if (message.type == RaftType::kTakeOver) {
    if (!context_.is_voter()) return;
    context_.log.info("raft leader has stepped down for this node").kv("leader", message.from.peer.url);
    context_.leader.reset();
    core_.stand(true);
    if (message.yes) named_term_ = core_.image().term;
  } else if (message.to_token != 0) {
    // Without a token the leader does not know this node yet, and may note another one under its id.
    core_.receive(std::move(message));
  }
}

void RaftNode::receive_welcome(const RaftMessage& welcome) {
  const RaftState& state = *welcome.entries[0].state;
  const RaftMember* member = state.with_token(context_.token());
  if (!member || context_.is_foreign(welcome.from)) return;
  // A node may forget its votes and its log only for an id or a generation that it has never had.
  const bool is_related = core_.committed().cluster != 0 || state.seed == core_.committed().seed;
  const std::pair present(core_.committed().generation, core_.image().id);
  if (is_related && std::pair(state.generation, member->id) <= present) return;
  context_.log.info("raft cluster is joined").kv("leader", welcome.from.peer.url);
  core_.reset({.token = member->token,
               .id = member->id,
               .term = welcome.term,
               .promise_ms = core_.image().promise_ms,
               .first_index = welcome.index,
               .log = welcome.entries});
  context_.claim.reset();
  named_term_ = 0;
  led_term_ = welcome.term;
  put_off_election();
}

void RaftNode::say_here(const RaftSender& to, uint64_t question) {
  RaftMessage here{.type = RaftType::kHere,
                   .yes = core_.committed().has_removed(to.claims != 0 ? to.claims : to.token),
                   .is_trial = RaftClaims(context_).may_resume(to.claims)};
  if (context_.leader) here.text = context_.leader->peer.url;
  if (tenure_) here.text = context_.self.url;
  if (!tenure_) RaftWaivers(context_).answer(question, here);
  context_.reply(to, std::move(here));
}

std::optional<RaftImage> RaftNode::take_write() {
  if (write_ || context_.now_ms < next_write_ms_) return std::nullopt;
  std::optional<RaftImage> image = core_.begin_write();
  if (image) write_ = {.began_ms = context_.now_ms, .promise_ms = image->promise_ms};
  return image;
}

void RaftNode::written(const Status& status) {
  context_.now_ms = clock_.boottime_ms();
  const Write write = *std::exchange(write_, std::nullopt);
  if (!status.ok()) {
    if (context_.disk_trouble.empty()) context_.log.error("raft's file cannot be written").error(status.error());
    context_.disk_trouble = "raft's file cannot be written: " + status.error().message();
    next_write_ms_ = context_.now_ms + context_.round_ms() / 2;
    return;
  }
  if (!context_.disk_trouble.empty()) context_.log.info("raft's file is written again");
  context_.disk_trouble.clear();
  context_.durable_promise_ms = write.promise_ms;
  const bool has_waited = core_.waits_for_disk();
  core_.write_succeeded();
  if (has_waited && !context_.leader) {
    // The votes leave only now, and the other disks may be as slow as this one.
    put_off_election();
    election_ms_ += std::min(context_.now_ms - write.began_ms, 4 * context_.timeout_ms());
  }
  follow_role();
}

int64_t RaftNode::advance(Epoch highest) {
  const int64_t now_ms = context_.now_ms = clock_.boottime_ms();
  if (context_.leader && now_ms >= context_.leader->heard_ms + context_.timeout_ms()) context_.leader.reset();
  if (now_ms >= tick_ms_ && !tenure_ && !context_.leader && is_outlived(context_, highest)) {
    context_.log.warning("this node leaves its raft cluster, whose other voters have begun a new one with its data");
    RaftImage fresh = first_raft_image(context_, RaftImage());
    fresh.promise_ms = std::max(fresh.promise_ms, core_.image().promise_ms);
    core_.reset(std::move(fresh));
    context_.claim.reset();
    named_term_ = 0;
  }
  if (now_ms >= tick_ms_) tick();
  stand_if_due();
  follow_role();
  if (tenure_) tenure_->advance(highest);
  follow_role();
  send_messages();
  observe();
  if (releasing_) {
    // The successor may need this node for its majority until it holds the lease.
    const bool is_over = tenure_ ? !tenure_->is_passing_on() : observed_.holder.has_value();
    if (is_over || now_ms >= releasing_->deadline_ms) context_.finish(std::exchange(releasing_, {})->done, {});
  }
  if (!tenure_) return std::min(tick_ms_, election_ms_);
  return tenure_->holds() ? std::min(tick_ms_, tenure_->gives_up_ms()) : tick_ms_;
}

void RaftNode::tick() {
  tick_ms_ = context_.now_ms + context_.tick_ms();
  if (context_.now_ms >= old_promises_end_ms_) core_.set_promise_ms(context_.timeout_ms());
  if (tenure_) tenure_->tick();
  follow_role();
  RaftClaims(context_).tick();
  requests_.tick();
  if (tenure_ || context_.leader || context_.now_ms < hello_ms_ || context_.durable_promise_ms == 0) return;
  hello_ms_ = context_.now_ms + context_.round_ms() * 2 / 5;
  std::set urls(context_.options.peers.begin(), context_.options.peers.end());
  urls.insert(context_.leader_hint);
  for (const RaftMember& member : core_.latest().members) urls.insert(member.peer.url);
  const uint64_t question = RaftWaivers(context_).question();
  for (const std::string& url : urls) context_.send(url, {.type = RaftType::kHello, .request = question});
}

void RaftNode::stand_if_due() {
  if (tenure_) return;
  // A single voter need not wait, unless it may have lost the file of a cluster that has grown since.
  const bool is_new = core_.latest().cluster == 0;
  const bool is_alone = !is_new && core_.latest().voters() == 1 && context_.is_voter();
  if (!is_alone && context_.now_ms < election_ms_) return;
  put_off_election();
  if (context_.is_voter() && !core_.waits_for_disk() && !(is_new && knows_of_cluster_)) core_.stand(false);
}

int64_t RaftNode::chance_ms(int64_t limit_ms) {
  return static_cast<int64_t>(context_.random.u64() % static_cast<uint64_t>(limit_ms));
}

// From the third term in a row without a leader on, each gets twice the time, up to the timeout: the votes may be slow.
void RaftNode::put_off_election() {
  const uint64_t failures = core_.image().term - std::min(led_term_ + 2, core_.image().term);
  const int64_t pause_ms = std::min(context_.timeout_ms(), context_.round_ms() << std::min<uint64_t>(failures, 8));
  election_ms_ = std::max(context_.now_ms + pause_ms, context_.promised_until_ms) + chance_ms(pause_ms);
  // A preferred voter stands within one round, and has another to collect its votes.
  if (!context_.prefers(context_.self)) election_ms_ += 2 * context_.round_ms();
}

// Has a tenure just while the core leads.
void RaftNode::follow_role() {
  if (tenure_ && (!core_.leads() || tenure_->term() != core_.image().term)) {
    tenure_->end();
    tenure_.reset();
    put_off_election();
  }
  if (!tenure_ && core_.leads()) {
    context_.log.info("raft leader is this node").kv("term", core_.image().term);
    context_.leader.reset();
    context_.leads_since_ms = context_.now_ms;
    led_term_ = core_.image().term;
    tenure_.emplace(context_, named_term_ == core_.image().term);
  }
}

void RaftNode::send_messages() {
  while (std::optional<RaftMessage> message = core_.take_message()) {
    if (message->to_token != 0) {
      const auto asker = context_.contacts.find(message->to_token);
      if (asker != context_.contacts.end()) context_.send(asker->second.said.peer.url, std::move(*message));
    } else if (const RaftMember* member = core_.latest().with_id(message->to_id)) {
      context_.send(*member, std::move(*message));
    }
  }
}

void RaftNode::observe() {
  if (tenure_ && tenure_->holds()) {
    observed_.holder = context_.self;
    return;
  }
  // The listener would count the epoch that this node is about to acquire among those that it has to be above.
  if (tenure_ && tenure_->is_acquiring() && !observed_.holder) return;
  const RaftState& state = core_.committed();
  const bool is_held = context_.leader && context_.leader->held == state.epoch && state.epoch.value != 0;
  const bool has_same_holder = is_held ? observed_.holder == context_.leader->peer : !observed_.holder;
  if (has_same_holder && observed_.epoch == state.epoch && observed_.note == *state.note) return;
  observed_ = {.epoch = state.epoch, .note = *state.note};
  if (is_held) observed_.holder = context_.leader->peer;
  context_.calls.push_back({[seen = observed_](LeaseListener& to) { to.lease_observed(seen); }});
}

std::optional<RaftCall> RaftNode::take_call() {
  if (context_.calls.empty()) return std::nullopt;
  RaftCall call = std::move(context_.calls.front());
  context_.calls.pop_front();
  return call;
}

}  // namespace litefs

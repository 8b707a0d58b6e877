#include "node/failover/static_return.h"

#include <algorithm>
#include <set>
#include <utility>

#include "node/authority/lineage.h"
#include "node/failover/role_machine.h"

namespace litefs {
namespace {

// A round of questions begins at most so often, and waits so long for a node that says nothing.
constexpr int64_t kReturnRoundMinMs = 500;
constexpr int64_t kReturnRoundMaxMs = 3000;

// A node waits as a replica, whose databases are in WAL mode. Only `litefs serve` has chosen that mode anyway. And a
// program that opens a static candidate through the library expects a primary when that call returns.
bool may_wait_at_start(const Options& options) {
  const ServeOptions& serve = options.program.serve;
  return serve.is_on && serve.switches_to_wal && options.takes_peers && options.lease.replica_wait_ms != 0;
}

}  // namespace

StaticReturn::StaticReturn(const RoleParts& parts, RoleMachine& machine)
    : parts_(parts),
      machine_(machine),
      of_last_run_(parts.node.followers()),
      started_wall_ms_(parts.env.clock.wall_ms()),
      noted_(of_last_run_) {}

void StaticReturn::add_last_run(Evidence& evidence) const {
  if (!may_wait_at_start(parts_.options)) return;
  evidence.disk.followers = of_last_run_;
  evidence.disk.started_wall_ms = started_wall_ms_;
}

void StaticReturn::begin(const std::string& why) {
  parts_.env.log.info("this node asks the others before it takes writes").kv("why", why);
  trouble_ = why;
  delays_start_ = machine_.state().role() == NodeRole::kStarting;
  if (delays_start_) machine_.lease().static_lease()->withhold();
  epoch_ = parts_.node.epoch();
  began_ms_ = parts_.threads.loop.now_ms();
  machine_.tracker().lease_acquired();  // DATA/node names no successor
  // Replicas that call are kept waiting, which tells where they are now.
  parts_.primary.end();
  parts_.primary.catch_up();
}

void StaticReturn::tick() {
  const RoleState& state = machine_.state();
  if (state.is_stopping()) return;
  if (trouble_.empty()) {
    if (state.role() != NodeRole::kCatchingUp) delays_start_ = false;
    return note_followers(0);
  }
  if (is_taking_) return;
  if (state.holds_lease() || machine_.tracker().replica()->connected() ||
      is_later_generation(parts_.node.epoch(), epoch_))
    return end();
  const int64_t round_ms = parts_.threads.loop.now_ms() - asked_ms_;
  if (!inquiry_) {
    if (round_ms >= kReturnRoundMinMs) ask();
  } else if (inquiry_->is_complete() || (round_ms >= kReturnRoundMaxMs && !inquiry_->has_busy_node())) {
    judge(std::exchange(inquiry_, nullptr)->nodes());
  }
}

void StaticReturn::stop() {
  inquiry_.reset();
  if (trouble_.empty()) note_followers(parts_.env.clock.wall_ms());
}

void StaticReturn::note_followers(int64_t stopped_wall_ms) {
  const NodeRole role = machine_.state().role();
  if (role != NodeRole::kPrimary && role != NodeRole::kReplica) return;
  LastFollowers now{.stopped_wall_ms = stopped_wall_ms};
  if (role == NodeRole::kPrimary && may_wait_at_start(parts_.options)) {
    for (const Followers::Follower& follower : parts_.followers.all()) {
      if (follower.is_candidate) now.peers.push_back({.node = follower.peer.node, .url = follower.peer.url});
    }
  }
  if (std::exchange(noted_, now) == now) return;
  writes_.post("the connected replicas", [&node = parts_.node, now] { return node.set_followers(now); });
}

void StaticReturn::ask() {
  std::set<std::string> urls;
  for (const std::string& url : machine_.other_nodes()) urls.insert(url);
  for (const LeasePeer& follower : (delays_start_ ? of_last_run_ : noted_).peers) urls.insert(follower.url);
  // A node that calls as a replica has not been promoted. It is still asked, but a firewall may keep the question out.
  for (const std::string& caller : parts_.server.waiting_urls())
    std::erase_if(noted_.peers, [&](const LeasePeer& follower) { return follower.url == caller; });
  asked_ms_ = parts_.threads.loop.now_ms();
  inquiry_ = std::make_unique<Inquiry>(parts_.threads.loop, std::vector(urls.begin(), urls.end()),
                                       question_of(parts_.node, wire::kKindSurvey), [] {});
}

void StaticReturn::judge(const std::vector<Witness>& peers) {
  Evidence evidence = parts_.own_evidence(Occasion::kStart, machine_.lease().self().url);
  evidence.peers = peers;
  if (delays_start_) {
    add_last_run(evidence);
    evidence.disk.followers.peers = noted_.peers;
  }
  Decision decision = decide(evidence);
  if (decision.verb == Decision::Verb::kWait && asked_ms_ - began_ms_ >= parts_.options.lease.replica_wait_ms) {
    evidence.has_waited = true;
    decision = decide(evidence);
  }
  if (decision.verb == Decision::Verb::kLead) return take_lease(evidence, decision);
  trouble_ = decision.reason;
  if (decision.verb != Decision::Verb::kFollow) return;
  parts_.env.log.info("another node has been made the primary").kv("why", decision.reason);
  machine_.tracker().note_holder(decision.leader.url, epoch_);
  machine_.tracker().follow(decision.leader, decision.epoch);
  end();
}

void StaticReturn::take_lease(const Evidence& evidence, const Decision& decision) {
  Epoch seen = parts_.node.epoch();
  std::vector<std::string> ahead;
  for (const Witness& peer : evidence.peers) {
    if (!decision.fetches.contains(peer.url)) continue;
    ahead.push_back(peer.url);
    seen = std::max(seen, peer.answer->seen);
  }
  is_taking_ = true;
  const std::string doubt = evidence.has_waited ? decision.reason : "";
  machine_.lease().static_lease()->take_back(Epoch{seen.value + 1}, [this, ahead, doubt](const Status& taken) {
    is_taking_ = false;
    trouble_ = taken.ok() ? "" : "this node cannot take its lease back: " + taken.error().message();
    if (!taken.ok()) return;
    if (!doubt.empty()) parts_.env.log.warning("lease.replica-wait is over, and this node leads").kv("why", doubt);
    machine_.set_nodes_ahead(ahead);
  });
}

// Another node leads, or the operator has promoted this one.
void StaticReturn::end() {
  trouble_.clear();
  inquiry_.reset();
  if (machine_.state().holds_lease()) return;
  parts_.primary.end();
  parts_.server.admit_waiting();
}

}  // namespace litefs

// RoleMachine: a term as the primary, from its beginning to its end.
//
// Taking over:
// 1. The node gets every transaction (candidacy.cc).
// 2. Where commits wait for a quorum, a majority of the voters gets them, too. Until then another candidate could go on
//    without some that were never acknowledged, and so they are not shown.
// 3. Each database begins to capture (db/lifecycle/promotion.h). The role is announced.
//
// Stepping down: commits are refused, each database becomes a replica's (db/lifecycle/demotion.h), the lease is given
// back.
//
// A handoff has these in another order, so that nothing is refused or lost: the databases first, while commits under
// way still pass; then the successor gets the rest; then the lease passes. Up to there it can be taken back.
#include <future>

#include "node/failover/candidacy.h"
#include "node/failover/role_machine.h"

namespace litefs {
namespace {

// For transactions under way, where the lease is lost. Databases that take longer follow later.
constexpr int64_t kDemotionMs = 100;
// A candidate that cannot take over leaves the lease to others for this long, and by chance up to twice as long.
constexpr int64_t kFailedPauseMs = 1000;
constexpr int64_t kShownMaxMs = 1000;
// Of each step at a stop.
constexpr int64_t kStopStepMs = 2000;

Error term_is_over() { return Error(ErrorCode::kCancelled, "this node has lost the lease"); }

}  // namespace

// Runs `job` on the loop's thread. False: the term is over, and it has not run.
bool RoleMachine::in_term(uint64_t term, const std::function<void()>& job) {
  bool lasts = false;
  parts_.access.run([&] {
    lasts = term == term_ && held_;
    if (lasts) job();
  });
  return lasts;
}

// ---- taking over ----

void RoleMachine::begin_term() {
  const uint64_t term = ++term_;
  parts_.followers.open();
  // A static primary has started its databases so.
  if (parts_.databases.epoch() == held_->epoch) return announce();
  if (role_ != NodeRole::kStarting) is_promoted_ = true;
  noted_primary_.clear();
  parts_.primary.catch_up();
  parts_.server.goodbye(wire::GoodbyeReason::kOther, "this node is becoming the primary", "");
  set_role(NodeRole::kCatchingUp);
  jobs_.post([this, term] {
    const Status taken = take_over(term);
    if (taken.ok()) return;
    in_term(term, [&] {
      const bool is_outbid = taken.error().code() == ErrorCode::kBusy;
      trouble_ = taken.error().message();
      const int64_t pause_ms = kFailedPauseMs + static_cast<int64_t>(parts_.env.random.u64() % kFailedPauseMs);
      step_down(taken.error(), is_outbid || is_forced_ ? kFailedPauseMs / 10 : pause_ms);
    });
  });
}

Status RoleMachine::take_over(uint64_t term) {
  Candidacy::Terms terms;
  terms.others = [this] { return ahead_.empty() ? other_nodes() : ahead_; };
  terms.is_over = [this, term] { return term != term_; };
  const auto read_terms = [&] {
    terms.epoch = held_->epoch;
    terms.cluster_id = held_->note.cluster_id;
    terms.roster = roster_;
    terms.url = is_promoted_ ? settings_.url : "";
    terms.is_forced = is_forced_ || !elects();
  };
  if (!in_term(term, read_terms)) return term_is_over();
  parts_.gate.forget_doubts();
  // One that still captures stands where it does, and can fetch nothing.
  if (parts_.databases.is_due()) static_cast<void>(align_for(kDemotionMs).ok());
  const Roster roster = TRY(Candidacy(parts_, *replica_, std::move(terms)).run());
  TRY(settings_.before_writes());
  if (elects()) TRY(establish(term, roster));
  return take_writes(term);
}

Status RoleMachine::establish(uint64_t term, const Roster& roster) {
  const bool needs_majority = roster.has_quorum_commits || parts_.gate.wants_quorum();
  in_term(term, [&] {
    const auto stored = [this](const LeaseNote& note) {
      take_note(note);
      parts_.access.notify();
    };
    keeper_ =
        std::make_unique<RosterKeeper>(RosterKeeper::Parts{*lease_, parts_.followers, loop_, self(),
                                                           parts_.node.cluster(), [this] { return parts_.positions(); },
                                                           [this] { return parts_.gate.wants_quorum(); }, stored},
                                       roster, held_->epoch);
    had_majority_ms_ = loop_.now_ms();
    keeper_->look();
    if (!needs_majority) return;
    trouble_ = "this node waits until a majority of the voters has caught up with it";
    serve_replicas();
  });
  // check_majority() ends the term where too few come.
  // A database that this node cannot read is not shown, and so need not be on a majority.
  const auto is_synced = [this](NodeId node) {
    const std::vector<Followers::Follower> all = parts_.followers.all();
    return node == parts_.node.node() || std::any_of(all.begin(), all.end(), [&](const auto& one) {
             return one.peer.node == node && one.has_said_synced;
           });
  };
  parts_.access.wait(LoopAccess::kForEverMs, [&] {
    if (term != term_) return true;
    // The note must name this node before it writes what a successor needs.
    const Roster::Node* noted = keeper_->roster().find(parts_.node.node());
    const bool is_noted = keeper_->is_stored() || (held_->note.cluster_id != 0 && noted && noted->is_in_sync);
    return is_noted && (!needs_majority || is_forced_ || is_majority(keeper_->roster().voters, is_synced));
  });
  return term == term_ ? Status() : term_is_over();
}

Status RoleMachine::take_writes(uint64_t term) {
  const auto open = [this] {
    parts_.gate.set_lease_end(held_until_ms_);
    parts_.databases.set_epoch(held_->epoch);
    settings_.changed();
  };
  if (!in_term(term, open)) return term_is_over();
  // The tick goes on with it.
  if (!align_for(kDemotionMs).ok() && role_ == NodeRole::kCatchingUp && elects()) TRY(wait_shown(term));
  return in_term(term, [this] { announce(); }) ? Status() : term_is_over();
}

// A full disk, or an application that has borrowed a write lock, keeps commits from being applied. A primary must show
// them.
Status RoleMachine::wait_shown(uint64_t term) {
  bool is_forced = false;
  for (int64_t waited_ms = 0; in_term(term, [&] { is_forced = is_forced_; }) && !is_forced; waited_ms += kDemotionMs) {
    const std::string name = parts_.databases.held_back();
    if (name.empty()) break;
    const Status aligned = align_for(kDemotionMs);
    if (aligned.ok()) break;
    if (waited_ms < kShownMaxMs) continue;
    const bool is_locked = aligned.error().code() == ErrorCode::kBusy;
    return Error(ErrorCode::kUnavailable,
                 is_locked ? "an application has the write lock of '" + name + "'" : aligned.error().message());
  }
  return {};
}

void RoleMachine::serve_replicas() {
  parts_.primary.begin(held_->epoch);
  parts_.server.admit_waiting();
}

void RoleMachine::announce() {
  parts_.env.log.info("primary").kv("epoch", held_->epoch).kv("addr", parts_.server.address());
  const std::vector<std::string> others = other_nodes();
  ahead_.clear();
  trouble_.clear();
  is_forced_ = false;
  primary_ = LeasePeer();
  primary_epoch_ = held_->epoch;
  replica_->forget_primary();
  serve_replicas();
  if (!held_) return;  // one of them has seen a higher epoch
  set_role(NodeRole::kPrimary);
  settings_.ready();
  if (others.empty() || succession_) return;
  wire::Hello hello = question_of(parts_.node, wire::kKindPrimary);
  hello.epoch = held_->epoch;
  hello.hostname = parts_.options.hostname;
  // Replicas know where the configured primary is: they only dial again at once.
  hello.url = is_promoted_ ? settings_.url : "";
  const auto superseded = [this](const wire::Welcome& there, const std::string& url) {
    // In a later turn, as it ends the succession.
    loop_.post([=, this] { heard_of_primary({there.cluster_id, there.node, there.epoch, there.hostname, url}); });
  };
  succession_ = std::make_unique<Succession>(loop_, parts_.env.log, others, hello, superseded);
}

// ---- stepping down ----

void RoleMachine::end_term(const Error& why) {
  ++term_;
  held_.reset();
  expiry_->stop();
  parts_.gate.set_lease_end(0);
  parts_.databases.set_epoch(Epoch());
  parts_.followers.close(Error(ErrorCode::kReadOnly, "this node is not the primary any more: " + why.message()));
  parts_.followers.set_voters({});
  parts_.primary.end();
  observed_.holder.reset();
  keeper_.reset();
  succession_.reset();
  ahead_.clear();
}

// `pause_ms`: for how long the node does not compete then.
void RoleMachine::step_down(const Error& why, int64_t pause_ms) {
  if (!held_) return;
  if (role_ == NodeRole::kCatchingUp) {
    repeats_.line(LogLevel::kWarning, "this node cannot become the primary", "candidate", why.message(), loop_.now_ms())
        .error(why);
  } else {
    parts_.env.log.warning("this node is not the primary any more").error(why);
  }
  end_term(why);
  must_release_ = elects();
  competes_from_ms_ = loop_.now_ms() + pause_ms;
  compete();
  set_role(NodeRole::kSteppingDown);
  parts_.server.goodbye(wire::GoodbyeReason::kHandoff, why.message(), primary_.url);
  parts_.server.admit_waiting();
  jobs_.post([this, term = term_.load()] {
    const Status aligned = align_for(kDemotionMs);
    if (!aligned.ok()) {
      parts_.env.log.warning("a database follows the new primary when its transaction has ended")
          .error(aligned.error());
    }
    parts_.access.run([&] {
      if (term != term_) return;
      if (std::exchange(must_release_, false)) lease_->release(std::nullopt, [](const Status&) {});
      set_role(NodeRole::kReplica);
      follow_known();
    });
  });
}

// A coordinator leaves the lease to a primary that has lost its voters, though they may reach each other.
void RoleMachine::check_majority() {
  const std::vector<Followers::Follower> followers = parts_.followers.all();
  const auto is_there = [&](NodeId node) {
    return node == parts_.node.node() ||
           std::any_of(followers.begin(), followers.end(), [&](const auto& one) { return one.peer.node == node; });
  };
  const Durability& usual = parts_.options.durability.otherwise;
  const bool is_primary = role_ != NodeRole::kCatchingUp;
  const bool is_needed =
      is_primary ? usual.level == Durability::Level::kQuorum && !usual.falls_back : parts_.databases.epoch().value == 0;
  if (!is_needed || is_majority(keeper_->roster().voters, is_there)) had_majority_ms_ = loop_.now_ms();
  if (loop_.now_ms() - had_majority_ms_ < Candidacy::kPatienceMs) return;
  trouble_ = "no majority of the voters follows this node";
  step_down(Error(ErrorCode::kUnavailable, trouble_),
            is_primary ? parts_.options.lease.demote_delay_ms : kFailedPauseMs);
}

void RoleMachine::check_fitness() {
  fitness_.look(role_ == NodeRole::kPrimary || replica_->connected(), loop_.now_ms());
  if (role_ != NodeRole::kPrimary || is_handing_off_ || keeps_lease_ || !fitness_.take_handoff(loop_.now_ms())) return;
  hand_off("", [this](const Status& passed) {
    if (passed.ok()) loop_.post([this] { fitness_.handed_off(); });
  });
}

// ---- handoff ----

void RoleMachine::hand_off(const std::string& name, std::function<void(const Status&)> done) {
  if (is_handing_off_ || is_stopping_) return done(Error(ErrorCode::kBusy, kHandoffLater));
  if (!held_) return done(Error(ErrorCode::kReadOnly, "this node is not the primary"));
  if (is_called(self(), name)) return done(Error(ErrorCode::kInvalid, "'" + name + "' is this node"));
  is_handing_off_ = true;
  jobs_.post([=, this, term = term_.load()] {
    const Status passed = pass_lease(term, name, kHandoffMaxMs);
    parts_.access.run([this] { is_handing_off_ = is_stopping_; });
    done(passed);
  });
}

// The first to have all that is here now.
Result<LeasePeer> RoleMachine::find_successor(uint64_t term, const std::string& name, int64_t max_ms) {
  const Positions positions = parts_.positions();
  const std::string who = name.empty() ? "" : " '" + name + "'";
  Result<LeasePeer> found = term_is_over();
  parts_.access.wait(max_ms, [&] {
    if (term != term_) return true;
    found = Error(ErrorCode::kNotFound, "no replica" + who + " is connected");
    bool may_come = false;
    for (const Followers::Follower& follower : parts_.followers.all()) {
      const LeasePeer& peer = follower.peer;
      if (!name.empty() && !is_called(peer, name)) continue;
      if (!follower.is_candidate || !may_lead(peer.node)) {
        if (!may_come) found = Error(ErrorCode::kInvalid, "'" + peer.hostname + "' is no candidate, or has no vote");
      } else if (parts_.followers.has_all(peer.node, positions)) {
        found = peer;
        return true;
      } else {
        found = Error(ErrorCode::kBusy, "'" + peer.hostname + "' has not caught up");
        may_come = true;
      }
    }
    return !may_come;
  });
  return found;
}

bool RoleMachine::may_lead(NodeId node) {
  if (!lease_->membership()) return true;
  const std::vector<Membership::Member> members = lease_->membership()->members();
  return std::any_of(members.begin(), members.end(),
                     [&](const auto& one) { return one.is_voter && one.peer.node == node; });
}

Status RoleMachine::pass_lease(uint64_t term, const std::string& name, int64_t max_ms) {
  TRY(find_successor(term, name, max_ms));
  bool stops = false;
  const auto pause = [&] {
    parts_.databases.set_epoch(Epoch());
    set_role(NodeRole::kSteppingDown);
    stops = is_stopping_;
  };
  if (!in_term(term, pause)) return term_is_over();
  const Status paused = align_for(max_ms);
  const Result<LeasePeer> successor =
      paused.ok() ? find_successor(term, name, max_ms)
                  : Error(ErrorCode::kBusy, "a transaction does not end, in " + paused.error().message());
  if (!successor.ok()) {
    if (!stops) TRY(take_writes(term));
    return successor.error();
  }
  if (stops && elects()) close_roster(term);
  const auto pass = [&] {
    const LeasePeer& to = successor.value();
    parts_.env.log.info("handing off").kv("to", to.hostname).kv("url", to.url);
    end_term(Error(ErrorCode::kReadOnly, "it has handed off"));
    lease_->release(to, [](const Status&) {});
    if (elects()) parts_.server.goodbye(wire::GoodbyeReason::kHandoff, "another node is to be the primary", to.url);
    primary_ = to;
    noted_primary_ = to.url;
    set_role(NodeRole::kReplica);
  };
  return in_term(term, pass) ? Status() : term_is_over();
}

// ---- stop ----

void RoleMachine::close_roster(uint64_t term) {
  if (!in_term(term, [this] { keeper_->close(); })) return;
  parts_.access.wait(kStopStepMs, [&] { return term != term_ || keeper_->is_stored(); });
}

// Answers whether the lease has passed to a successor.
bool RoleMachine::leave_cluster(uint64_t term) {
  const Status passed = pass_lease(term, "", kStopStepMs);
  if (!in_term(term, [this] { parts_.databases.set_epoch(Epoch()); })) return passed.ok();
  parts_.env.log.info("no handoff").kv("why", passed.error().message());
  static_cast<void>(align_for(kDemotionMs).ok());  // the stop captures the rest
  const Positions positions = parts_.positions();
  parts_.access.wait(kStopStepMs, [&] {
    const std::vector<Followers::Follower> all = parts_.followers.all();
    return std::all_of(all.begin(), all.end(), [&](const auto& one) {
      return !one.is_synced || parts_.followers.has_all(one.peer.node, positions);
    });
  });
  close_roster(term);
  return false;
}

void RoleMachine::stop() {
  const Error stops(ErrorCode::kReadOnly, "the node stops");
  const auto is_released = std::make_shared<bool>(true);
  const auto release = [&] {
    if (!held_ || (!elects() && role_ != NodeRole::kCatchingUp)) return;
    end_term(stops);
    set_role(NodeRole::kSteppingDown);
    *is_released = false;
    lease_->release(std::nullopt, [this, is_released](const Status&) {
      *is_released = true;
      parts_.access.notify();
    });
  };
  const Epoch epoch = parts_.node.epoch();
  const auto left = std::make_shared<std::promise<bool>>();
  std::future<bool> has_passed = left->get_future();
  parts_.access.run([&] {
    is_stopping_ = is_handing_off_ = true;
    compete();
    if (role_ == NodeRole::kCatchingUp) release();
    jobs_.post([this, left, term = term_.load(), leads = elects() && held_] {
      left->set_value(leads && leave_cluster(term));
    });
  });
  // The successor may need this node for its majority.
  if (has_passed.get()) parts_.access.wait(kStopStepMs, [&] { return announced_ > epoch; });
  parts_.access.run(release);
  parts_.access.wait(kStopStepMs, [&] { return *is_released; });
  jobs_.stop();
  parts_.access.run([&] {
    ticker_->stop();
    parts_.followers.close(stops);
    if (replica_) replica_->stop();
  });
}

}  // namespace litefs

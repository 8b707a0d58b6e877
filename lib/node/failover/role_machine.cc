#include "node/failover/role_machine.h"

#include <future>

#include "base/check.h"
#include "node/authority/decide.h"
#include "node/authority/home.h"
#include "node/authority/lineage.h"
#include "node/cluster/identity.h"
#include "node/cluster/other_nodes.h"
#include "node/cluster/start_role.h"
#include "node/core/backup_control.h"
#include "node/core/death_witness.h"
#include "node/core/files_control.h"
#include "node/core/request_gate.h"
#include "node/core/traces.h"
#include "node/failover/candidacy.h"
#include "node/failover/fetcher.h"

namespace litefs {
namespace {

constexpr int64_t kRoleTickMs = 100;
// So long before its lease ends a primary begins to take its writers' locks.
constexpr int64_t kStepDownEarlyMs = 30;
// With lease.promote: on-write, the writers that have waited get so long before the lease goes on.
constexpr int64_t kTermMinMs = 500;
// How long a change of role waits for transactions that are under way. Databases that take longer follow later.
constexpr int64_t kReconcileMs = 100;
constexpr std::chrono::milliseconds kReconcilePause{1};
// How long each step may take when the node stops.
constexpr int64_t kStopStepMs = 2000;
constexpr int64_t kAppliedMaxMs = 1000;
constexpr int64_t kKeeperStuckMs = 10'000;
// A client cannot ask again for a stream of events that answers its write, as in a chat. So a handoff that can wait
// does not cut such a stream, unless the stream is older than this and may be endless.
constexpr int64_t kStreamedWriteMaxMs = 600'000;

std::string obstacle_of(const Followers::Follower& follower, const Roster& roster) {
  const std::optional<VoterDurability> setting = VoterDurability::parse(follower.durability);
  return setting ? durability_obstacle(follower.peer.node, *setting, roster) : "";
}

}  // namespace

// ---- one handoff ----

// One attempt of a primary to pass the lease to a replica, so that no commit is refused or lost:
//
// 1. A successor catches up while writes go on. Then the proxy's writes end, and new writes wait. An application that
//    runs only on the primary is stopped.
// 2. Each database is demoted (db/lifecycle/demotion.h), while commits that are under way still pass.
// 3. The successor gets the remaining commits, or the backup does.
// 4. The lease passes.
//
// Before step 4 the handoff can be taken back. If the term ends, the handoff ends at its next step.
//
// Thread rule: a job of the role machine.
class RoleMachine::Handoff {
 public:
  // `trouble`: as RoleDeparture has it.
  Handoff(RoleMachine& machine, std::shared_ptr<PrimaryTerm> term, std::string trouble = "")
      : machine_(machine), parts_(machine.parts_), term_(std::move(term)), trouble_(std::move(trouble)) {}

  // `name`: the successor, as is_called() has it; empty: any that can be. After an error this node takes writes again,
  // unless it stops or the term is over.
  Status run(const std::string& name, int64_t max_ms);
  // The same for a node that has asked through the bucket, and gets the rest from the backup.
  Status run_through_bucket(const LeasePeer& successor);
  // Frees the reserve, and tries run(). If the term lasts after a success, there was no room for that, but the node can
  // step down without losing a confirmed commit.
  Status leave_full_disk();
  // Waits until the backup has all that is committed.
  Status upload(int64_t max_ms);
  // For an elected primary that stops. Answers whether the lease has passed to a successor. If not, the replicas have
  // had time to get the rest, and the caller gives the lease back.
  bool run_at_stop();

 private:
  Result<LeasePeer> find_successor(const std::string& name, int64_t max_ms);
  Result<LeasePeer> find_among(const std::string& name, const std::vector<NodeId>& only, int64_t max_ms);
  Status put_off_return() const;
  Status log_commits();
  bool is_return_home(NodeId successor) const;
  bool may_lead(NodeId node) const;
  void close_roster();

  RoleMachine& machine_;
  const RoleParts& parts_;
  const std::shared_ptr<PrimaryTerm> term_;
  const std::string trouble_;
  std::optional<LeasePeer> distant_;  // the successor of run_through_bucket()
  bool tries_home_ = true;            // no wait for the home region has been in vain
};

Status RoleMachine::Handoff::run(const std::string& name, int64_t max_ms) {
  const LeasePeer found = TRY(find_successor(name, max_ms));
  // A command may have taken the HALT lock since the request came. The other node will ask again.
  const auto check_not_kept = [this]() -> Status {
    if (!distant_ || !machine_.state_.keeps_lease()) return {};
    return Error(ErrorCode::kBusy, "a command keeps the lease here");
  };
  TRY(check_not_kept());
  // A return home is worth no failed request, neither a running one nor one that waits for the pause's end.
  const bool can_wait = trouble_.empty() && !name.empty() && is_return_home(found.node);
  const auto would_cut_stream = [&] {
    return can_wait && parts_.env.proxied_writes && parts_.env.proxied_writes->has_stream(kStreamedWriteMaxMs);
  };
  if (would_cut_stream()) return put_off_return();
  const RequestPause proxied_writes(
      parts_.env.proxied_writes, parts_.env.log, "the handoff",
      can_wait ? std::min(kHandoffMaxMs, parts_.options.proxy.primary_wait_ms / 2) : RequestPause::kUsualMaxMs);
  if ((can_wait && !proxied_writes.have_ended()) || would_cut_stream()) return put_off_return();
  if (!proxied_writes.have_ended())
    parts_.env.log.warning("the handoff does not wait any longer for the proxy's writes");
  TRY(machine_.outage_.hands_off());
  TRY(machine_.standby_.stop());
  parts_.databases.catch_up();
  bool stops = false;
  Status may_pause;
  const auto pause = [&] {
    may_pause = check_not_kept();
    if (may_pause.ok()) {
      parts_.databases.set_epoch(Epoch());
      machine_.set_role(NodeRole::kSteppingDown);
    }
    stops = machine_.state_.is_stopping();
  };
  if (!term_->run(pause)) return term_is_over();
  TRY(may_pause);
  if (parts_.env.before_demotion) parts_.env.before_demotion();
  const Status paused = machine_.reconcile_for(max_ms);
  const Result<LeasePeer> successor =
      paused.ok() ? find_successor(name, max_ms)
                  : Error(ErrorCode::kBusy, "a transaction does not end, in " + paused.error().message());
  if (!successor.ok()) {
    if (!stops) TRY(machine_.take_writes(*term_));
    return successor.error();
  }
  if (!stops) machine_.settings_.before_lease_passes();
  if (stops && parts_.elects()) close_roster();
  return term_->run([&] { machine_.pass_lease(successor.value(), trouble_); }) ? Status() : term_is_over();
}

Status RoleMachine::Handoff::put_off_return() const {
  parts_.env.log.info("the return to the home region is put off, as a write still runs");
  return Error(ErrorCode::kBusy, "a request still writes; 'litefs handoff' without a name does not wait for it");
}

Status RoleMachine::Handoff::run_through_bucket(const LeasePeer& successor) {
  distant_ = successor;
  return run("", kHandoffMaxMs);
}

// A commit into a WAL that needs no new space succeeds although the log cannot take it.
Status RoleMachine::Handoff::log_commits() {
  parts_.databases.catch_up();
  for (const std::shared_ptr<Database>& database : parts_.store.open_ones()) {
    if (database->state() == DatabaseState::kReady && database->captures()) TRY(database->update_position());
  }
  return {};
}

Status RoleMachine::Handoff::leave_full_disk() {
  const bool must_log = LeaseFitness::confirms_alone(parts_.options);
  static_cast<void>(parts_.reserve.release().ok());  // the steps below tell if there is too little room
  const Status logged = log_commits();
  if (logged.ok() && run("", kStopStepMs).ok()) return {};
  if (!must_log) return {};
  // The application is not ended for a handoff that would leave its commits behind.
  Status is_safe = logged.ok() ? log_commits() : logged;
  if (is_safe.ok()) {
    const Result<LeasePeer> successor = find_successor("", kStopStepMs);
    if (!successor.ok()) is_safe = successor.error();
  }
  return is_safe;
}

Status RoleMachine::Handoff::upload(int64_t max_ms) {
  std::vector<std::pair<std::string, Position>> positions;
  for (const std::shared_ptr<Database>& database : parts_.store.all()) {
    if (database->state() == DatabaseState::kReady && database->captures()) TRY(database->update_position());
    if (database->position() != Position()) positions.emplace_back(database->name(), database->position());
  }
  return parts_.env.backup->upload(positions, {.timeout_ms = max_ms});
}

bool RoleMachine::Handoff::run_at_stop() {
  const Status passed = run("", kStopStepMs);
  if (!term_->run([this] { parts_.databases.set_epoch(Epoch()); })) return passed.ok();
  parts_.env.log.info("no handoff").kv("why", passed.error().message());
  static_cast<void>(machine_.reconcile_for(kReconcileMs).ok());  // the stop captures the rest
  const Positions positions = parts_.positions();
  parts_.access.wait(kStopStepMs, [&] {
    const std::vector<Followers::Follower> all = parts_.followers.members();
    return std::all_of(all.begin(), all.end(), [&](const auto& one) {
      return !one.is_synced || parts_.followers.has_all(one.peer.node, positions);
    });
  });
  close_roster();
  return false;
}

Result<LeasePeer> RoleMachine::Handoff::find_successor(const std::string& name, int64_t max_ms) {
  if (distant_) {
    TRY(upload(max_ms));
    return *distant_;
  }
  std::vector<NodeId> preferred;
  if (name.empty() && tries_home_) term_->run([&] { preferred = preferred_successors(machine_.lease_.roster()); });
  if (preferred.empty()) return find_among(name, {}, max_ms);
  Result<LeasePeer> found = find_among(name, preferred, max_ms / 2);
  tries_home_ = found.ok();
  return found.ok() ? found : find_among(name, {}, max_ms / 2);
}

// Finds the first replica that has all of this node's present commits. `only`: empty for any node.
Result<LeasePeer> RoleMachine::Handoff::find_among(const std::string& name, const std::vector<NodeId>& only,
                                                   int64_t max_ms) {
  const Positions positions = parts_.positions();
  const std::string who = name.empty() ? "" : " '" + name + "'";
  Result<LeasePeer> found = term_is_over();
  parts_.access.wait(max_ms, [&] {
    if (term_->is_over()) return true;
    found = Error(ErrorCode::kNotFound, "no replica" + who + " is connected");
    bool may_come = false;
    for (const Followers::Follower& follower : parts_.followers.all()) {
      const LeasePeer& peer = follower.peer;
      if (!name.empty() && !is_called(peer, name)) continue;
      if (!only.empty() && std::ranges::count(only, peer.node) == 0) continue;
      if (!follower.is_candidate || !may_lead(peer.node)) {
        if (!may_come) found = Error(ErrorCode::kInvalid, "'" + peer.hostname + "' is no candidate, or has no vote");
      } else if (peer.url.empty() && !parts_.env.bucket) {  // the bucket carries the commits of such a primary
        if (!may_come) found = Error(ErrorCode::kInvalid, "'" + peer.hostname + "' has no port; set its http.addr");
      } else if (const std::string obstacle = obstacle_of(follower, machine_.lease_.roster()); !obstacle.empty()) {
        if (!may_come) found = Error(ErrorCode::kInvalid, "'" + peer.hostname + "' cannot be the primary: " + obstacle);
      } else if (follower.has_disk_trouble) {
        if (!may_come) found = Error(ErrorCode::kUnavailable, "the disk of '" + peer.hostname + "' takes no writes");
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

bool RoleMachine::Handoff::is_return_home(NodeId successor) const {
  const LeaseOptions& options = parts_.options.lease;
  const auto is_it_at_home = [&](const Followers::Follower& one) {
    return one.peer.node == successor && one.region == options.home_region;
  };
  return !options.home_region.empty() && !is_at_home(options) &&
         std::ranges::any_of(parts_.followers.members(), is_it_at_home);
}

bool RoleMachine::Handoff::may_lead(NodeId node) const {
  Membership* const membership = machine_.lease_.backend().membership();
  if (!membership) return true;
  const std::vector<Membership::Member> members = membership->members();
  return std::any_of(members.begin(), members.end(),
                     [&](const auto& one) { return one.is_voter && one.peer.node == node; });
}

void RoleMachine::Handoff::close_roster() {
  if (!term_->run([this] { term_->keeper()->close(); })) return;
  parts_.access.wait(kStopStepMs, [&] { return term_->is_over() || term_->keeper()->is_stored(); });
}

// ---- start and stop ----

RoleMachine::RoleMachine(const RoleParts& parts, Settings settings)
    : parts_(parts),
      settings_(std::move(settings)),
      loop_(parts.threads.loop),
      repeats_(parts.env.log),
      ticker_(parts.pulse.timer([this] { tick(); })),
      expiry_(loop_.timer([this] { check_deadline(); })) {
  parts_.primary.set_owner(*this);
  parts_.server.share_port(kLeasePreface, [this](std::unique_ptr<Stream> stream, ByteView received) {
    if (replica()) lease_.backend().accept(std::move(stream), received);  // else the node is starting
  });
}

Status RoleMachine::open() {
  if (const Status listens = parts_.reserve.lend([this] { return standby_.listen(); }); !listens.ok()) {
    parts_.env.log.warning("no application can be run on the primary alone").error(listens.error());
  }
  TRY(outage_.open());
  if (parts_.elects()) return lease_.open_elected();
  const Options& options = parts_.options;
  if (!options.candidate) tracker_.start_with("http://" + options.primary.text());
  is_promoted_ = parts_.node.promoted() == kSelf;
  if (options.candidate) parts_.databases.set_epoch(parts_.node.epoch());
  if (options.candidate) parts_.gate.set_lease_end(kLeaseForEver);
  former_roster_ = stored_roster(parts_.env.files, options);
  return lease_.open_static(tracker_.primary().url);
}

void RoleMachine::look_for_lost_transactions() {
  if (parts_.elects() || !parts_.options.candidate) return;
  Evidence evidence = parts_.own_evidence(Occasion::kStart, settings_.url);
  evidence.lease.roster = former_roster_;
  if (former_roster_.nodes.empty()) return_.add_last_run(evidence);
  evidence.peers = ask_nodes(parts_.env, parts_.node, parts_.node.replicas(), kAnswerMaxMs, wire::kKindSurvey);
  Epoch seen;
  const Decision decision = decide(evidence);
  if (decision.verb != Decision::Verb::kLead && !evidence.disk.followers.peers.empty()) {
    parts_.gate.set_lease_end(0);
    parts_.databases.set_epoch(Epoch());
    return parts_.access.run([&] { return_.begin(decision.reason); });
  }
  parts_.access.run([&] { reason_ = decision.reason; });
  std::vector<std::string> ahead;
  for (const auto& [url, positions] : decision.fetches) {
    // A database that is not started may have more than its log says, and can fetch nothing now.
    const auto takes = [this](const auto& wanted) {
      const std::shared_ptr<Database> database = parts_.store.find(wanted.first);
      return !database || database->state() == DatabaseState::kReady || database->info().is_missing;
    };
    if (std::none_of(positions.begin(), positions.end(), takes)) continue;
    ahead.push_back(url);
    seen = std::max(seen, std::ranges::find(evidence.peers, url, &Witness::url)->answer->seen);
  }
  if (ahead.empty() || !parts_.join(parts_.node.cluster(), Epoch{seen.value + 1}, parts_.node.node()).ok()) return;
  parts_.env.log.warning("this primary is behind its replicas, and takes their transactions back before it writes");
  parts_.gate.set_lease_end(0);
  parts_.databases.set_epoch(Epoch());
  parts_.access.run([&] { ahead_ = std::move(ahead); });
}

void RoleMachine::serve(int64_t primary_wait_ms) {
  bool is_static_primary = !parts_.elects() && parts_.options.candidate;
  if (is_static_primary) parts_.access.run([&] { is_static_primary = !return_.delays_start(); });
  if (!is_static_primary) static_cast<void>(reconcile_for(0).ok());  // tick() tries again
  parts_.access.run([&] {
    tracker_.make_replica(primary_wait_ms, [this] {
      trouble_.clear();
      election_.follows();
      note_beginning_soon();
    });
    lease_.backend().start(*this);
    ticker_->start(0, kRoleTickMs);
    if (is_static_primary) return;
    replica()->attach_all();
    set_role(NodeRole::kReplica);
    tracker_.follow_known();
  });
  parts_.access.wait(LoopAccess::kForEverMs, [&] {
    return !is_static_primary || role() == NodeRole::kPrimary || role() == NodeRole::kReplica;
  });
}

void RoleMachine::stop(bool has_users) {
  const Error stops(ErrorCode::kReadOnly, "the node stops");
  const auto is_released = std::make_shared<bool>(true);
  // Else the lease runs out: after the guard has ended the application, and while the backup may still get the rest.
  bool may_release = true;
  const auto release = [&] {
    if (!state_.holds_lease() || (!parts_.elects() && role() != NodeRole::kCatchingUp)) return;
    end_term(stops);
    set_role(NodeRole::kSteppingDown);
    if (!may_release) return;
    *is_released = false;
    lease_.backend().release(std::nullopt, [this, is_released](const Status&) {
      *is_released = true;
      parts_.access.notify();
    });
  };
  const Epoch epoch = parts_.node.epoch();
  const auto left = std::make_shared<std::promise<bool>>();
  std::future<bool> has_passed = left->get_future();
  parts_.access.run([&] {
    state_.begin_stop();
    if (!parts_.elects()) return_.stop();
    election_.update();
    if (role() == NodeRole::kCatchingUp) release();
    // What is written to a primary's files until the next start is an ordinary commit then.
    const bool may_hand_off = has_users && parts_.options.takes_peers;
    keeps_capturing_ = parts_.env.bucket && !may_hand_off && parts_.followers.all().empty();
    post_job([this, left, &may_release, term = state_.term()] {
      may_release = standby_.stop().ok();
      const bool passed = parts_.elects() && term && !keeps_capturing_ && Handoff(*this, term).run_at_stop();
      if (parts_.env.bucket && term && term->run([] {}))
        may_release = Handoff(*this, term).upload(parts_.options.backup.stop_timeout_ms / 2).ok() && may_release;
      left->set_value(passed);
    });
  });
  // The successor may need this node for its majority.
  if (has_passed.get()) parts_.access.wait(kStopStepMs, [&] { return tracker_.announced() > epoch; });
  parts_.access.run(release);
  parts_.access.wait(kStopStepMs, [&] { return *is_released; });
  jobs_.stop();
  parts_.access.run([&] {
    ticker_->stop();
    parts_.followers.close(stops);
    if (replica()) replica()->stop();
  });
}

// ---- what others may ask ----

std::string RoleMachine::trouble() {
  if (lease_.is_of_other_cluster()) return other_cluster_text(parts_.node.cluster(), lease_.observed().note.cluster_id);
  if (parts_.node.is_superseded()) return kSupersededText;
  if (!return_.trouble().empty() && !state_.holds_lease()) return return_.trouble();
  for (const Roster::Latecomer& late : roster().latecomers) {
    if (late.has_files && trouble_.empty()) return late_files_text(late.url);
  }
  const std::string lease = replica() ? outage_.trouble() + lease_.backend().trouble() : "";
  return trouble_.empty() || lease.empty() ? trouble_ + lease : trouble_ + "; " + lease;
}

std::vector<std::string> RoleMachine::other_nodes() {
  std::vector<std::string> urls;
  if (roster().nodes.empty()) urls = parts_.node.replicas();
  const std::string& first_data = parts_.options.lease.first_data;
  if (roster().nodes.empty() && parts_.elects() && first_data != kAnyFirstData) urls.push_back(first_data);
  if (!parts_.elects()) urls.insert(urls.end(), {settings_.configured_primary, tracker_.primary().url});
  // They may have other addresses than the roster knows.
  for (const std::string& url : parts_.server.waiting_urls()) urls.push_back(url);
  for (const Roster::Node& node : roster().nodes) {
    if (node.peer.node != parts_.node.node()) urls.push_back(node.peer.url);
  }
  if (Membership* membership = lease_.backend().membership()) {
    for (const Membership::Member& member : membership->members()) urls.push_back(member.peer.url);
  }
  std::sort(urls.begin(), urls.end());
  urls.erase(std::unique(urls.begin(), urls.end()), urls.end());
  std::erase(urls, "");
  std::erase(urls, settings_.url);
  return urls;
}

std::vector<LeaseMemberStatus> RoleMachine::members() {
  if (lease_.search()) return {};  // it knows only the primary
  // Only a primary keeps the roster true.
  const bool has_primary = state_.keeper() || (replica() && replica()->connected());
  std::vector<LeaseMemberStatus> members;
  const auto add = [&](const LeasePeer& peer, bool is_voter, bool is_in_sync) {
    members.push_back({peer, is_voter, is_in_sync && has_primary, is_in_sync && !has_primary});
  };
  if (Membership* membership = lease_.backend().membership()) {
    for (const Membership::Member& member : membership->members()) {
      const Roster::Node* known = roster().find(member.peer.node);
      add(member.peer, member.is_voter, known && known->is_in_sync);
    }
    return members;
  }
  for (const Roster::Node& node : roster().nodes) add(node.peer, roster().is_voter(node.peer.node), node.is_in_sync);
  return members;
}

// ---- time ----

void RoleMachine::tick() {
  const bool is_settled = role() == NodeRole::kPrimary && !state_.is_handing_off() && !parts_.databases.is_due();
  if (!is_settled || !parts_.followers.is_unused() || standby_.has_guards()) parts_.pulse.wake();
  // The loop's clock stands still while the machine is suspended.
  check_deadline();
  outage_.tick();
  parts_.gate.tick();
  if (state_.keeper()) state_.keeper()->look();
  if (state_.keeper()) check_majority();
  if (!parts_.elects()) return_.tick();
  if (role() != NodeRole::kPrimary && !return_.delays_start()) replica()->tick();
  if (lease_.search()) look_for_primary(*lease_.search());
  replica()->renew_stamp(role() == NodeRole::kPrimary);
  parts_.databases.notice_capturing();
  if (parts_.databases.is_due() && !keeps_capturing_) reconcile_soon();
  standby_.check_suspension(lease_.observed());
  standby_.start_waiting_guards();
  check_application();
  if (parts_.elects()) check_durability();
  if (parts_.elects()) check_fitness();
  // A configured primary that has lost its disk listens only briefly before it restores (backup/bootstrap/callers.h).
  if (!parts_.elects() && state_.holds_lease() && parts_.env.backup && !settings_.configured_primary.empty()) {
    state_.term()->tell_others_again(settings_.configured_primary);
  }
  election_.update();
  tracker_.publish();
  parts_.access.notify();
}

void RoleMachine::look_for_primary(PrimarySearch& search) {
  if (replica()->is_referred()) search.learn(replica()->referral()->url);
  if (replica()->is_referred() && !replica()->connected()) return;  // it waits for its relay
  if (!replica()->hears_source()) return search.search();
  search.rest(*replica()->primary(), tracker_.primary().url);
}

void RoleMachine::take_deadline() {
  PrimaryTerm& term = *state_.term();
  term.set_until_ms(lease_.deadline_ms());
  if (term.until_ms() == kLeaseForEver) return standby_.set_deadline(kLeaseForEver);
  standby_.set_deadline(term.exclusive_until_ms() - kStepDownEarlyMs);
  parts_.gate.extend_lease(term.writes_until_ms());
  leave_will();
  expiry_->start(term.writes_until_ms() - kStepDownEarlyMs - parts_.env.clock.boottime_ms());
}

// The lease may have been renewed while the loop was held up.
void RoleMachine::check_deadline() {
  if (!state_.holds_lease()) return;
  take_deadline();
  if (parts_.env.clock.boottime_ms() < state_.term()->writes_until_ms() - kStepDownEarlyMs) return;
  step_down(Error(ErrorCode::kTimedOut, "its lease has run out"), 0);
}

void RoleMachine::check_majority() {
  const bool is_primary = role() != NodeRole::kCatchingUp;
  const int64_t patience_ms = Candidacy::kPatienceMs * (1 + (is_primary ? 0 : election_.failures()));
  if (!state_.term()->has_lost_majority(is_primary, patience_ms)) return;
  trouble_ = "no majority of the voters follows this node";
  step_down(Error(ErrorCode::kUnavailable, trouble_),
            is_primary ? parts_.options.lease.demote_delay_ms : Election::kFailedPauseMs);
}

// Only a primary keeps the roster true.
void RoleMachine::check_durability() {
  if (role() != NodeRole::kPrimary && !replica()->connected()) return;
  const std::string disagreement = durability_disagreement(roster());
  if (disagreement.empty()) return;
  repeats_.line(LogLevel::kWarning, kDurabilityDisagreementText, "durability", disagreement, loop_.now_ms())
      .kv("voters", disagreement);
  const bool is_busy = state_.is_handing_off() || state_.is_stopping() || state_.keeps_lease();
  if (role() != NodeRole::kPrimary || is_busy) return;
  const std::string obstacle = durability_obstacle(parts_.node.node(), VoterDurability(parts_.options), roster());
  if (obstacle.empty()) return;
  const auto done = [this, obstacle, term = state_.term()](const Status& passed) {
    loop_.post([=, this] {
      if (!passed.ok() && !term->is_over()) step_down(Error(ErrorCode::kInvalid, obstacle), Election::kFailedPauseMs);
    });
  };
  hand_off("", done, {}, obstacle);
}

void RoleMachine::check_fitness() {
  fitness_.look(role() == NodeRole::kPrimary || unreleased_until_ms_ || replica()->connected(), loop_.now_ms());
  const bool follows = role() == NodeRole::kReplica && !state_.is_stopping() && replica()->first_sync().is_ready();
  election_.home().look(*replica(), follows && fitness_.is_fit() && !application_.is_in_doubt());
  const std::optional<DiskTrouble> trouble = parts_.disk.trouble();
  if (trouble) check_disk(*trouble);
  // The job of step_down() may be stuck on the disk, or may have given up waiting for the application.
  if (unreleased_until_ms_ && (trouble || role() == NodeRole::kReplica)) finish_step_down();
  if (role() != NodeRole::kPrimary || state_.is_handing_off() || state_.keeps_lease()) return;
  if (!fitness_.take_handoff(loop_.now_ms())) return;
  const auto done = [this](const Status& passed) {
    if (passed.ok()) loop_.post([this] { fitness_.handed_off(); });
  };
  hand_off("", done, {}, "it cannot serve a database");
}

// A disk that hangs or fails may block any job, so the node then steps down on the loop's thread alone.
void RoleMachine::check_disk(const DiskTrouble& trouble) {
  if (!state_.holds_lease()) return;
  const Error why(ErrorCode::kIo, trouble.text());
  if (role() == NodeRole::kCatchingUp) {
    if (trouble.kind == DiskTrouble::Kind::kHung && roster().nodes.size() > 1) step_down_for_other(why);
    return;
  }
  const bool is_full = trouble.kind == DiskTrouble::Kind::kFull;
  if (is_full && (state_.is_handing_off() || state_.is_stopping())) return;
  if (!fitness_.take_disk_handoff(roster(), is_full, loop_.now_ms())) return;
  parts_.env.log.warning("this primary gives way because of its disk").error(why);
  is_full ? leave_full_disk(why) : step_down_for_other(why);
}

void RoleMachine::leave_full_disk(const Error& why) {
  state_.begin_handoff();
  post_job([this, why, term = state_.term()] {
    const Status may_leave = Handoff(*this, term, why.message()).leave_full_disk();
    parts_.access.run([&] {
      state_.end_handoff();
      if (term->is_over() || state_.is_stopping()) return;
      if (may_leave.ok() && fitness_.is_replaceable(roster())) return step_down_for_other(why);
      if (role() == NodeRole::kPrimary) standby_.start();
      if (!may_leave.ok())
        parts_.env.log.warning("this primary stays, as no other node has all its commits").error(may_leave.error());
    });
  });
}

void RoleMachine::check_application() {
  if (!application_.look(role() == NodeRole::kPrimary) || state_.is_handing_off() || state_.is_stopping()) return;
  const std::string next = parts_.elects() && !state_.keeps_lease() ? fitness_.next_candidate() : "";
  if (!application_.take_handoff(next)) return;
  const auto done = [this, next](const Status& passed) {
    loop_.post([this, next, passed] { application_.end_handoff(next, passed.ok()); });
  };
  const bool is_unhealthy = application().is_unhealthy;
  hand_off(next, done, {},
           is_unhealthy ? "the application fails application.health-url" : "the application keeps failing");
}

// ---- the lease ----

void RoleMachine::lease_acquired(const LeaseState& state, int64_t until_ms) {
  if (state_.is_stopping() || !may_be_primary(parts_.options))
    return lease_.backend().release(std::nullopt, [](const Status&) {});
  const bool was_resumed = outage_.lease_acquired(state.epoch) && role() == NodeRole::kPrimary;
  if (state_.holds_lease()) end_term(Error(ErrorCode::kReadOnly, "another epoch begins"));
  if (was_resumed) parts_.gate.set_lease_end(until_ms);  // as in a handoff, the commits under way still pass
  // A static primary has started its databases so.
  const bool captures = parts_.databases.epoch() == state.epoch;
  if (!captures && role() != NodeRole::kStarting) is_promoted_ = parts_.elects() || parts_.node.promoted() == kSelf;
  state_.begin_term(std::make_shared<PrimaryTerm>(parts_, state, is_promoted_));
  standby_.begin_term(state.epoch);
  unreleased_until_ms_.reset();
  lease_.take_note(state.note);
  lease_.set_deadline_ms(until_ms);
  take_deadline();
  parts_.followers.open();
  if (captures) return announce();
  catch_up({});
}

void RoleMachine::lease_renewed(int64_t until_ms) {
  lease_.set_deadline_ms(until_ms);
  parts_.gate.extend_lease(until_ms);
  loop_.post([this] { check_deadline(); });
}

// A coordinator's lease is left to run out unless a candidate has the data: a restart within that time saves the
// commits that the backup lacks. Raft's voters elect soon in any case.
void RoleMachine::leave_will() {
  if (!parts_.env.witness) return;
  const bool passes_on = parts_.options.lease.type == LeaseType::kRaft || !fitness_.next_candidate().empty();
  parts_.env.witness->leave(state_.holds_lease() && passes_on ? lease_.backend().will() : "");
}

void RoleMachine::lease_lost(const Error& why) {
  step_down(why, 0);
  unreleased_until_ms_.reset();
}

void RoleMachine::lease_observed(const LeaseState& state) {
  outage_.observe(state);
  lease_.observe(state);
  standby_.check_suspension(state);
  election_.update();
  if (state.holder && state.holder->node != parts_.node.node()) tracker_.follow(*state.holder, state.epoch);
  parts_.access.notify();
}

bool RoleMachine::lease_requested(const LeasePeer& by) {
  // Without a connection, only such a request tells of another candidate. A handoff would need the disk.
  if (const std::optional<DiskTrouble> trouble = parts_.disk.trouble();
      trouble && trouble->kind != DiskTrouble::Kind::kFull) {
    step_down_for_other(Error(ErrorCode::kIo, trouble->text()));
    return true;
  }
  if (role() != NodeRole::kPrimary || state_.is_handing_off() || state_.keeps_lease()) return false;
  const auto tell = [log = parts_.env.log, by](const Status& passed) {
    if (!passed.ok()) log.warning("the lease is not handed off").kv("to", by.hostname).error(passed.error());
  };
  hand_off(hex16(by.node.value), tell, by);
  return true;
}

// ---- what other nodes say ----

Evidence RoleMachine::evidence_about(Occasion occasion, const NodeIdentity& other) const {
  Evidence evidence{occasion, parts_.options, own_witness(parts_.node, settings_.url)};
  if (const std::shared_ptr<PrimaryTerm> term = state_.term()) {
    evidence.self.answer->epoch = term->epoch();
    if (term->is_promoted()) evidence.self.promoted = kSelf;
  }
  wire::Welcome& said = evidence.peers.emplace_back(Witness{other.url}).answer.emplace();
  said.cluster_id = other.cluster_id;
  said.node = other.node;
  said.epoch = other.epoch;
  return evidence;
}

bool RoleMachine::told_of_primary(const NodeIdentity& primary) {
  // That node may still have been a replica when this node last announced itself to it.
  if (state_.term() && !parts_.elects() && primary.epoch <= state_.term()->epoch()) state_.term()->tell_others_again();
  // In a HELLO only a promoted node names its URL.
  return judge_announcement(primary, primary.url);
}

// `primary` has said that it is the primary. False: this node knows of a higher epoch. `promoted` is the URL of
// `primary` if that node is known to have been promoted.
bool RoleMachine::judge_announcement(const NodeIdentity& primary, const std::string& promoted) {
  if (state_.role() == NodeRole::kStarting) return true;  // the primary repeats its announcement
  Evidence evidence = evidence_about(Occasion::kAnnouncement, primary);
  evidence.peers.front().promoted = promoted;
  const Decision::Verb verb = decide(evidence).verb;
  if (verb != Decision::Verb::kFollow) return verb == Decision::Verb::kLead;
  tracker_.note_announced(primary.epoch);
  parts_.access.notify();
  const bool is_replica = !state_.term();
  if (is_replica && primary.epoch == parts_.node.epoch() && tracker_.replica()->connected()) return true;
  if (is_replica && primary.url.empty()) {
    tracker_.follow_known();
  } else {
    replaced_by(primary);
  }
  return true;
}

// `primary` is the new primary, or is about to become the primary.
void RoleMachine::replaced_by(const NodeIdentity& primary) {
  const std::string url = primary.url.empty() ? settings_.configured_primary : primary.url;
  if (!url.empty()) tracker_.note_holder(url, primary.epoch);
  tracker_.follow({primary.node, primary.hostname, url}, primary.epoch);
  step_down_for_other(Error(ErrorCode::kReadOnly, "the node '" + primary.hostname + "' (" + url +
                                                      ") has been made the primary. What this one alone has is kept "
                                                      "('litefs kept list')"));
}

void RoleMachine::promise(const NodeIdentity& candidate, std::function<void(const Status&)> done) {
  if (state_.role() == NodeRole::kStarting)
    return loop_.post([done] { done(Error(ErrorCode::kBusy, "the node is starting")); });
  if (candidate.kind == wire::kKindResumption) {
    if (candidate.cluster_id == parts_.node.cluster()) return outage_.note_resumable(candidate.epoch, done);
    return loop_.post([done] { done(Error(ErrorCode::kInvalid, "this node is of another cluster")); });
  }
  Evidence evidence = evidence_about(Occasion::kPromise, candidate);
  // The evidence lists no databases, as there may be very many.
  if (!parts_.may_join(candidate.cluster_id)) evidence.self.holdings = Holdings::kHistory;
  evidence.epoch = parts_.node.restored_epoch();
  evidence.disk.overtaken_by = parts_.node.overtaken_by();
  evidence.lease.roster = lease_.roster();
  const Decision decision = decide(evidence);
  if (decision.verb != Decision::Verb::kFollow)
    return loop_.post([=] { done(decision.verb == Decision::Verb::kRefuse ? decision.error() : Status()); });
  tracker_.begin_promise();
  if (state_.holds_lease() || !candidate.url.empty()) replaced_by(candidate);
  post_job([=, this] {
    const Status stored = parts_.join(decision.cluster, decision.epoch, decision.leader.node);
    parts_.wait_applied(*tracker_.replica());
    loop_.post([=, this] {
      done(stored);
      tracker_.end_promise();
    });
  });
}

Result<NodeIdentity> RoleMachine::feeds_as(const NodeIdentity& replica) {
  NodeIdentity as = parts_.primary.identity();
  const std::string node = "node '" + as.hostname + "' ";
  if (replica.kind == wire::kKindFetch) {
    const EpochsSeen own = parts_.node.epochs();
    if (own.seen != replica.epoch || own.seen_of != replica.node) {
      return Error(ErrorCode::kInvalid, node + "has promised another epoch");
    }
    as.epoch = replica.epoch;
    return as;
  }
  if (!parts_.options.filter.takes_all() && parts_.options.filter != replica.filter) {
    return Error(ErrorCode::kInvalid,
                 node + "has some databases only: it feeds replicas with the same lease.databases");
  }
  ReplicaRole* const own_replica = tracker_.replica();
  if (own_replica) TRY(own_replica->check_fed(replica));
  if (state_.role() != NodeRole::kReplica || !own_replica->has_caught_up()) {
    const std::string& source = parts_.options.source_url;
    if (source.empty() || (own_replica && own_replica->connected())) {
      return Error(ErrorCode::kBusy, node + "has not caught up with a primary");
    }
    return Error(ErrorCode::kInvalid, node + "is not fed by its own source, " + source +
                                          "; replication.source must lead to the primary, and not round in a loop");
  }
  const wire::Welcome primary = *own_replica->primary();
  return NodeIdentity{primary.cluster_id, primary.node, primary.epoch, primary.hostname, primary.url};
}

Status RoleMachine::check_replica(const NodeIdentity& replica, const std::map<std::string, wire::DatabaseHeld>& held) {
  RosterKeeper* const keeper = state_.keeper();
  if (!keeper) return {};
  // A node that is refused here has learned this epoch, and may call again before the roster names it.
  const Epoch seen = !keeper->is_stored() && replica.epoch == state_.term()->epoch() ? Epoch() : replica.epoch;
  if (!may_be_late(keeper->roster(), replica.url, seen)) return {};
  // A replica that the roster has dropped, and that returns on a new disk, is not one of the first nodes.
  if (!keeper->roster().latecomer_at(replica.url) && std::ranges::count(parts_.node.replicas(), replica.url) != 0)
    return {};
  std::vector<wire::DatabaseHeld> databases;
  for (const auto& [name, database] : held) databases.push_back(database);
  if (!is_late_with_files(keeper->roster(), replica.url, seen, databases)) return {};
  if (!replica.is_read_replica) keeper->note_late_files(replica.url);
  keeper->look();
  return Error(ErrorCode::kInvalid, late_files_text(replica.url));
}

std::optional<int64_t> RoleMachine::lag_to_tell_ms() {
  if (state_.role() != NodeRole::kReplica) return 0;
  tracker_.replica()->look_at_lag();
  return tracker_.replica()->lag_ms();
}

void RoleMachine::followers_changed() {
  if (state_.keeper()) leave_will();
  if (RosterKeeper* keeper = state_.keeper()) keeper->look();
  parts_.access.notify();
}

void RoleMachine::acknowledged(const std::string& name, TxId to_sync) {
  if (to_sync.value != 0) parts_.server.want_sync(name, to_sync);
  if (state_.is_handing_off()) parts_.access.notify();
}

void RoleMachine::handoff_wanted(NodeId replica) {
  const auto is_it = [&](const Followers::Follower& one) { return one.peer.node == replica; };
  if (state_.holds_lease() && std::ranges::none_of(parts_.followers.members(), is_it)) return;
  if (state_.keeps_lease())
    return loop_.post([=, this] {
      parts_.server.tell(replica, {wire::Handoff::Step::kRefused, wire::Handoff::kLater});
    });
  hand_off(hex16(replica.value), [this, replica](const Status& passed) {
    if (passed.ok()) return;
    loop_.post([=, this] { parts_.server.tell(replica, {wire::Handoff::Step::kRefused, passed.error().message()}); });
  });
}

void RoleMachine::higher_epoch_seen(Epoch epoch, NodeId seen_by) {
  const std::shared_ptr<PrimaryTerm> term = state_.term();
  if (!term || (!parts_.elects() && is_later_generation(epoch, term->epoch()))) return;
  post_job([this, epoch] {
    const Status noted = parts_.join(parts_.node.cluster(), epoch, NodeId());
    if (!noted.ok()) parts_.env.log.error("cannot note the epoch that was seen").error(noted.error());
  });
  if (parts_.elects()) return step_down_for_other(Error(ErrorCode::kReadOnly, "a replica has seen a higher epoch"));
  // The replica reconnects every few seconds.
  repeats_
      .line(LogLevel::kError,
            "a replica has seen a higher epoch than this primary's; restart this node, whose next epoch is above it; "
            "lease.candidate must be true on one node only",
            hex16(seen_by.value), "epoch " + std::to_string(epoch.value), loop_.now_ms())
      .kv("node", seen_by)
      .kv("epoch", epoch)
      .kv("own", term->epoch());
}

// ---- jobs ----

void RoleMachine::reconcile_soon() {
  if (role() == NodeRole::kStarting || is_reconciling_.exchange(true)) return;
  post_job([this] {
    is_reconciling_ = false;
    if (parts_.databases.is_due()) static_cast<void>(reconcile_for(0).ok());  // tick() tries again
  });
}

// Polls, as nothing tells when an application ends its transaction.
Status RoleMachine::reconcile_for(int64_t max_ms) {
  const auto until = parts_.env.runtime.now() + std::chrono::milliseconds(max_ms);
  for (const uint64_t generation = state_.generation();; parts_.env.runtime.sleep_for(kReconcilePause)) {
    Status reconciled = parts_.databases.align();
    if (reconciled.ok()) settings_.changed();
    if (reconciled.ok() || generation != state_.generation() || parts_.env.runtime.now() >= until) return reconciled;
  }
}

void RoleMachine::note_beginning_soon() {
  if (parts_.options.lease.first_data.empty()) return;
  post_job([this] {
    if (const Status noted = note_beginning(parts_.env.files, parts_.options); !noted.ok())
      parts_.env.log.error("cannot note that the cluster has begun, so remove cluster.first-data").error(noted.error());
  });
}

// ---- becoming the primary ----

void RoleMachine::set_role(NodeRole role) {
  state_.set_role(role);
  tracker_.publish();
  settings_.changed();
  parts_.access.notify();
}

// Begins a term in this node's own last epoch, with a lease that has run out.
void RoleMachine::resume(const Decision& decision) {
  const LeaseState last{lease_.self(), parts_.node.epoch(), {parts_.node.cluster(), lease_.roster().text()}};
  state_.begin_term(std::make_shared<PrimaryTerm>(parts_, last, is_promoted_));
  lease_.set_deadline_ms(parts_.env.clock.boottime_ms());
  state_.term()->set_until_ms(lease_.deadline_ms());
  standby_.begin_term(last.epoch);
  reason_ = decision.reason;
  parts_.followers.open();
  catch_up(decision.fetches);
}

// `fetches`: of a resumption. An election finds its own.
void RoleMachine::catch_up(const std::map<std::string, Positions>& fetches) {
  tracker_.lease_acquired();
  parts_.primary.catch_up();
  parts_.server.goodbye(wire::GoodbyeReason::kOther, "this node is becoming the primary", "");
  set_role(NodeRole::kCatchingUp);
  post_job([this, fetches, term = state_.term(), is_resumed = outage_.is_resumed()] {
    const Status taken = is_resumed ? activate_resumed(*term, fetches) : activate(*term);
    if (taken.ok()) return;
    term->run([&] {
      const bool is_outbid = taken.error().code() == ErrorCode::kBusy;
      // Being outbid passes, and must not hide what the nodes wait for.
      if (!is_outbid || trouble_.empty()) trouble_ = taken.error().message();
      step_down(taken.error(), is_outbid ? 0 : Election::kFailedPauseMs);
    });
  });
}

// A job takes a node that has acquired the lease to the point at which it takes writes:
//
// 1. The node fetches every transaction (candidacy.cc).
// 2. Where commits wait for a quorum, a majority of the voters gets those transactions too. Until then another
//    candidate could go on without some that were never acknowledged, so this node does not show them.
// 3. Each database begins to capture (db/lifecycle/promotion.h).
// 4. The application's directories get the files that they lack. The node announces its role.
//
// kCancelled: the term is over. kBusy: a higher epoch has begun. Any other error says why this node cannot be the
// primary.
Status RoleMachine::activate(PrimaryTerm& term) {
  Candidacy::Terms terms;
  terms.others = [this] { return ahead_ ? *ahead_ : other_nodes(); };
  terms.is_over = [&term] { return term.is_over(); };
  terms.may_wait = [this, &term](const std::string& why) {
    if (term.is_over() || election_.is_forced()) return false;
    trouble_ = why;
    return true;
  };
  terms.store_note = [this](const LeaseNote& note, LeaseDone done) {
    lease_.backend().store(note, std::move(done));
  };
  Status has_voters;
  const auto read_terms = [&] {
    terms.epoch = term.epoch();
    terms.cluster_id = parts_.node.cluster_of_lease(term.lease().note.cluster_id);
    terms.roster = lease_.roster();
    // A coordinator that was emptied or restored may have lost a note that dropped this node from the voters.
    const Result<Roster> noted = Roster::parse(term.lease().note.text);
    if (!noted.ok() && !election_.is_forced()) has_voters = noted.error();
    if (!noted.ok() || noted.value() != terms.roster) terms.roster = terms.roster.needing_majority();
    terms.url = settings_.url;
    terms.is_promoted = term.is_promoted();
    terms.is_forced = election_.is_forced();
    terms.was_released = !lease_.observed().holder && lease_.observed().epoch == terms.roster.epoch;
    terms.trace = term.lease().trace;
    terms.resumable = outage_.resumable();
  };
  if (!term.run(read_terms)) return term_is_over();
  if (!has_voters.ok()) {
    return Error(ErrorCode::kInvalid, has_voters.error().message() +
                                          ", so this node cannot find the acknowledged writes. Let another node "
                                          "lead, or go on from what is here by 'litefs promote -force'");
  }
  parts_.gate.forget_doubts();
  // A database that still captures, as on a primary, cannot fetch.
  if (parts_.databases.is_due()) static_cast<void>(reconcile_for(kReconcileMs).ok());
  const bool holds_application = terms.roster.holds_application;
  Decision decision = TRY(Candidacy(parts_, *replica(), std::move(terms)).run());
  decision.roster.holds_application = holds_application;  // also if force has begun the roster anew
  term.run([&] { reason_ = decision.reason; });
  TRY(settings_.before_writes());
  if (parts_.elects()) TRY(wait_for_majority(term, decision.roster));
  return take_writes(term);
}

// For a node that goes on in its own epoch (store_outage.h). Of step 1 only `fetches` are left.
Status RoleMachine::activate_resumed(PrimaryTerm& term, const std::map<std::string, Positions>& fetches) {
  Roster roster;
  if (!term.run([&] { roster = lease_.roster(); })) return term_is_over();
  parts_.gate.forget_doubts();
  if (parts_.databases.is_due()) static_cast<void>(reconcile_for(kReconcileMs).ok());
  const Fetcher fetcher(parts_, *replica(), [&term] { return term.is_over(); });
  fetcher.leave_primary();
  for (const auto& [url, wanted] : fetches) TRY(fetcher.fetch(url, wanted));
  TRY(settings_.before_writes());
  TRY(wait_for_majority(term, roster));
  return take_writes(term);
}

// Step 2.
Status RoleMachine::wait_for_majority(PrimaryTerm& term, const Roster& roster) {
  const bool needs_majority = roster.has_quorum_commits || parts_.gate.wants_quorum() ||
                              StrictestDurability(parts_.options, roster.durabilities).has_quorum();
  term.run([&] {
    const bool has_stand_ins = roster.has_quorum_commits && roster.voters != lease_.roster().voters;
    term.keep_roster(lease_, roster, has_stand_ins && !election_.is_forced(),
                       std::bind_front(&StoreOutage::allows_note, &outage_),
                       std::bind_front(&StoreOutage::wanted_stay_ms, &outage_));
    if (!needs_majority) return;
    trouble_ = "this node waits until a majority of the voters has caught up with it";
    term.serve_replicas();
  });
  // check_majority() ends the term if too few voters connect.
  // A database that this node cannot read is not shown, and so need not be on a majority.
  const auto is_synced = [this](NodeId node) {
    const std::vector<Followers::Follower> all = parts_.followers.members();
    return node == parts_.node.node() || std::any_of(all.begin(), all.end(), [&](const auto& one) {
             return one.peer.node == node && one.has_said_synced;
           });
  };
  parts_.access.wait(LoopAccess::kForEverMs, [&] {
    if (term.is_over()) return true;
    const RosterKeeper& keeper = *term.keeper();
    // The note must name this node before it writes what a successor needs.
    const Roster::Node* noted = keeper.roster().find(parts_.node.node());
    const bool is_noted =
        keeper.is_stored() || (term.lease().note.cluster_id == parts_.node.cluster() && noted && noted->is_in_sync);
    return is_noted &&
           (!needs_majority || election_.is_forced() || is_majority(keeper.roster().voters, is_synced));
  });
  return term.is_over() ? term_is_over() : Status();
}

// Steps 3 and 4. A handoff that is taken back needs only these.
Status RoleMachine::take_writes(PrimaryTerm& term) {
  const auto open = [&] {
    parts_.gate.set_lease_end(term.writes_until_ms());
    parts_.databases.set_epoch(term.epoch());
    settings_.changed();
  };
  if (!term.run(open)) return term_is_over();
  // Each plain file has a lock to exchange. A writer with the library has that done for its database at once.
  const ServeOptions& serve = parts_.options.program.serve;
  if (serve.is_on && serve.offers_preload && role() == NodeRole::kCatchingUp)
    parts_.databases.put_off_evicted();
  // tick() reconciles the databases that take longer.
  const bool is_reconciled = reconcile_for(kReconcileMs).ok();
  if (!is_reconciled && role() == NodeRole::kCatchingUp && parts_.elects()) TRY(wait_until_applied(term));
  // Until the keeper leads, it puts aside what is written in the directories.
  if (parts_.env.keeper && role() == NodeRole::kCatchingUp) {
    Status placed = parts_.env.keeper->wait_placed(
        {.timeout_ms = kKeeperStuckMs, .is_cancelled = [&term] { return term.is_over(); }});
    // A static primary has nobody to give way to. Its application waits instead (standby_server.h).
    if (!placed.ok() && parts_.elects()) return placed;
  }
  return term.run([this] { announce(); }) ? Status() : term_is_over();
}

// A full disk, or an application that has borrowed a write lock, keeps commits from being applied. A primary must show
// them.
Status RoleMachine::wait_until_applied(PrimaryTerm& term) {
  bool is_forced = false;
  const auto read_force = [&] { is_forced = election_.is_forced(); };
  for (int64_t waited_ms = 0; term.run(read_force) && !is_forced; waited_ms += kReconcileMs) {
    const std::string name = parts_.databases.held_back();
    if (name.empty()) break;
    const Status reconciled = reconcile_for(kReconcileMs);
    if (reconciled.ok()) break;
    if (waited_ms < kAppliedMaxMs) continue;
    const bool is_locked = reconciled.error().code() == ErrorCode::kBusy;
    return Error(ErrorCode::kUnavailable,
                 is_locked ? "an application has the write lock of '" + name + "'" : reconciled.error().message());
  }
  return {};
}

void RoleMachine::announce() {
  CHECK(state_.holds_lease());
  const std::shared_ptr<PrimaryTerm> term = state_.term();
  parts_.env.log.info("primary").kv("epoch", term->epoch()).kv("addr", parts_.server.address()).kv("why", reason_);
  const std::vector<std::string> others = other_nodes();
  ahead_.reset();
  trouble_.clear();
  election_.won();
  note_beginning_soon();
  outage_.became_primary();
  announced_ms_ = loop_.now_ms();
  tracker_.became_primary(term->epoch());
  term->serve_replicas();
  if (term->is_over()) return;  // one of them has seen a higher epoch
  set_role(NodeRole::kPrimary);
  standby_.check_suspension(term->lease());
  if (state_.keeper()) standby_.set_held(state_.keeper()->holds_application());
  if (!state_.is_stopping()) standby_.start();
  if (standby_.is_suspended()) post_job([this] { standby_.resume(); });
  settings_.ready();
  term->tell_others(others, settings_.url, std::bind_front(&RoleMachine::heard_of_primary, this));
}

// Posted, because the announcement can end the term or the inquiry that calls this function.
void RoleMachine::heard_of_primary(const wire::Welcome& there, const std::string& url) {
  loop_.post([=, this] { judge_announcement({there.cluster_id, there.node, there.epoch, there.hostname, url}); });
}

// ---- stepping down ----

void RoleMachine::end_term(const Error& why) {
  expiry_->stop();
  standby_.end_term();
  state_.end_term(why);
  leave_will();
  lease_.forget_holder();
  ahead_.reset();
}

// Commits are refused, each database becomes a replica's (db/lifecycle/demotion.h), the lease is given back.
// `pause_ms`: for how long the node does not compete then; a candidate that fails backs off from there.
void RoleMachine::step_down(const Error& why, int64_t pause_ms) {
  if (!state_.holds_lease()) return;
  if (role() == NodeRole::kCatchingUp) {
    repeats_.line(LogLevel::kWarning, "this node cannot become the primary", "candidate", why.message(), loop_.now_ms())
        .error(why);
    pause_ms = election_.failed(pause_ms);
  } else {
    parts_.env.log.warning("this node is not the primary any more").error(why);
    settings_.left({"", why.message()});
  }
  if (parts_.elects()) unreleased_until_ms_ = state_.term()->exclusive_until_ms();
  end_term(why);
  election_.pause(pause_ms);
  set_role(NodeRole::kSteppingDown);
  parts_.server.goodbye(wire::GoodbyeReason::kHandoff, why.message(), tracker_.primary().url);
  parts_.server.admit_waiting();
  post_job([this, generation = state_.generation()] {
    standby_.prepare_demotion();
    const Status reconciled = reconcile_for(kReconcileMs);
    if (!reconciled.ok()) {
      parts_.env.log.warning("a database follows the new primary when its transaction has ended")
          .error(reconciled.error());
    }
    standby_.wait_halted();  // finish_step_down() looks again
    parts_.access.run([&] {
      if (generation == state_.generation()) finish_step_down();
    });
  });
}

// A frozen application has nothing to wait for then.
void RoleMachine::step_down_for_other(const Error& why) {
  step_down(why, 0);
  standby_.abandon(why.message());
}

// If a guard does not say that its application is halted, the lease is released when the term would have run out. By
// then the kernel has halted the application.
void RoleMachine::finish_step_down() {
  if (unreleased_until_ms_ && (standby_.are_halted() || parts_.env.clock.boottime_ms() >= *unreleased_until_ms_)) {
    unreleased_until_ms_.reset();
    lease_.backend().release(std::nullopt, [](const Status&) {});
  }
  if (role() == NodeRole::kReplica) return;
  set_role(NodeRole::kReplica);
  tracker_.follow_known();
}

void RoleMachine::give_way(const std::string& url, Epoch epoch, NodeId node) {
  if (!state_.holds_lease() || epoch <= state_.term()->epoch()) return;
  if (!parts_.elects()) tracker_.follow({node, "", url}, epoch);
  step_down_for_other(Error(ErrorCode::kReadOnly, kSupersededText));
}

// ---- handoff ----

void RoleMachine::hand_off(const std::string& name, const LeaseDone& done, const std::optional<LeasePeer>& distant,
                           const std::string& trouble) {
  if (state_.is_handing_off()) return done(Error(ErrorCode::kBusy, wire::Handoff::kLater));
  if (!state_.holds_lease()) return done(Error(ErrorCode::kReadOnly, "this node is not the primary"));
  if (is_called(lease_.self(), name)) return done(Error(ErrorCode::kInvalid, "'" + name + "' is this node"));
  // Only an elected lease tells the successor of that.
  if (standby_.is_held() && !parts_.elects())
    return done(Error(ErrorCode::kInvalid, "the application is stopped; run 'litefs app start' first"));
  if (outage_.is_store_away())
    return done(Error(ErrorCode::kUnavailable, "the lease cannot pass: " + lease_.backend().trouble()));
  state_.begin_handoff();
  const int64_t wait_ms = parts_.options.lease.promotes_on_write ? announced_ms_ + kTermMinMs - loop_.now_ms() : 0;
  post_job([=, this, term = state_.term()] {
    if (wait_ms > 0) parts_.access.wait(wait_ms, [&] { return term->is_over(); });
    Handoff handoff(*this, term, trouble);
    const Status passed = distant ? handoff.run_through_bucket(*distant) : handoff.run(name, kHandoffMaxMs);
    parts_.access.run([this] {
      state_.end_handoff();
      if (role() == NodeRole::kPrimary && !state_.is_stopping()) standby_.start();
    });
    done(passed);
  });
}

void RoleMachine::pass_lease(const LeasePeer& to, const std::string& trouble) {
  settings_.left({to.hostname, trouble});
  if (!trouble.empty()) election_.home().gave_way();
  parts_.env.log.info("handing off").kv("to", to.hostname).kv("url", to.url);
  end_term(Error(ErrorCode::kReadOnly, "it has handed off"));
  lease_.backend().release(to, [this](const Status& released) {
    if (!released.ok() && !parts_.elects()) return_.begin("the handoff has failed: " + released.error().message());
  });
  if (parts_.elects())
    parts_.server.goodbye(wire::GoodbyeReason::kHandoff, "another node is to be the primary", to.url);
  tracker_.handed_off(to);
  set_role(NodeRole::kReplica);
}

}  // namespace litefs

#include "node/failover/role_machine.h"

#include <future>

#include "base/check.h"
#include "node/authority/decide.h"
#include "node/cluster/identity.h"
#include "node/cluster/start_role.h"
#include "node/core/death_witness.h"
#include "node/core/traces.h"
#include "node/failover/candidacy.h"

namespace litefs {
namespace {

constexpr int64_t kRoleTickMs = 100;
// So long before its lease ends a primary begins to take its writers' locks.
constexpr int64_t kStepDownEarlyMs = 30;
// With lease.promote: on-write, the writers that have waited get so long before the lease goes on.
constexpr int64_t kTermMinMs = 500;

void note_beginning_soon(const RoleParts& parts, RoleJobs& jobs) {
  if (parts.options.lease.first_data.empty()) return;
  jobs.post([&parts] {
    if (const Status noted = note_beginning(parts.env.files, parts.options); !noted.ok())
      parts.env.log.error("cannot note that the cluster has begun, so remove cluster.first-data").error(noted.error());
  });
}

}  // namespace

RoleMachine::RoleMachine(const RoleParts& parts, Settings settings)
    : parts_(parts),
      settings_(std::move(settings)),
      loop_(parts.threads.loop),
      repeats_(parts.env.log),
      peers_(parts_, settings_, state_, lease_, tracker_, jobs_,
             {.step_down = [this](const Error& why) { step_down_for_other(why); },
              .hand_off = [this](const std::string& name, const LeaseDone& done) { hand_off(name, done); },
              .note_resumable = [this](Epoch epoch, const LeaseDone& done) { outage_.note_resumable(epoch, done); },
              .followers_changed = [this] { leave_will(); }}),
      outage_(parts_, {settings_, state_, lease_, tracker_, standby_, jobs_},
              {.extended = [this] { take_deadline(); },
               .resume = [this](const Decision& decision) { resume(decision); },
               .step_down = [this](const Error& why) { step_down_for_other(why); },
               .heard_of_primary = std::bind_front(&RoleMachine::heard_of_primary, this)}),
      return_(parts_, {state_, lease_, tracker_},
              {.others = [this] { return other_nodes(); },
               .leads = [this](const std::vector<std::string>& ahead) { ahead_ = ahead; }}),
      ticker_(parts.pulse.timer([this] { tick(); })),
      expiry_(loop_.timer([this] { check_deadline(); })) {
  parts_.primary.set_owner(peers_);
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
    // One that is not started may have more than its log says, and takes nothing now.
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
  if (!is_static_primary) static_cast<void>(jobs_.align_for(0).ok());  // the tick goes on with it
  parts_.access.run([&] {
    tracker_.make_replica(primary_wait_ms, [this] {
      trouble_.clear();
      election_.follows();
      note_beginning_soon(parts_, jobs_);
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
    jobs_.post([this, left, &may_release, term = state_.term()] {
      may_release = standby_.stop().ok();
      const bool passed = parts_.elects() && term && !keeps_capturing_ && handoff(term).run_at_stop();
      if (parts_.env.bucket && term && term->run([] {}))
        may_release = handoff(term).upload(parts_.options.backup.stop_timeout_ms / 2).ok() && may_release;
      left->set_value(passed);
    });
  });
  // The successor may need this node for its majority.
  if (has_passed.get()) parts_.access.wait(LeaseHandoff::kStopStepMs, [&] { return tracker_.announced() > epoch; });
  parts_.access.run(release);
  parts_.access.wait(LeaseHandoff::kStopStepMs, [&] { return *is_released; });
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
  if (parts_.databases.is_due() && !keeps_capturing_) align_soon();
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
  jobs_.post([this, why, term = state_.term()] {
    const Status may_leave = handoff(term, why.message()).leave_full_disk();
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
  jobs_.post([this, fetches, term = state_.term(), is_resumed = outage_.is_resumed()] {
    const Status taken = is_resumed ? activation(term).resume(fetches) : activation(term).run();
    if (taken.ok()) return;
    term->run([&] {
      const bool is_outbid = taken.error().code() == ErrorCode::kBusy;
      // Being outbid passes, and must not hide what the nodes wait for.
      if (!is_outbid || trouble_.empty()) trouble_ = taken.error().message();
      step_down(taken.error(), is_outbid ? 0 : Election::kFailedPauseMs);
    });
  });
}

PrimaryActivation RoleMachine::activation(const std::shared_ptr<PrimaryTerm>& term) {
  PrimaryActivation::Calls calls;
  calls.others = [this] { return ahead_ ? *ahead_ : other_nodes(); };
  calls.waits = [this](const std::string& why) { trouble_ = why; };
  calls.decided = [this](const std::string& why) { reason_ = why; };
  calls.announce = [this] { announce(); };
  return {parts_, {settings_, state_, election_, lease_, *replica(), jobs_, outage_}, std::move(calls), term};
}

void RoleMachine::announce() {
  CHECK(state_.holds_lease());
  const std::shared_ptr<PrimaryTerm> term = state_.term();
  parts_.env.log.info("primary").kv("epoch", term->epoch()).kv("addr", parts_.server.address()).kv("why", reason_);
  const std::vector<std::string> others = other_nodes();
  ahead_.reset();
  trouble_.clear();
  election_.won();
  note_beginning_soon(parts_, jobs_);
  outage_.became_primary();
  announced_ms_ = loop_.now_ms();
  tracker_.became_primary(term->epoch());
  term->serve_replicas();
  if (term->is_over()) return;  // one of them has seen a higher epoch
  set_role(NodeRole::kPrimary);
  standby_.check_suspension(term->lease());
  if (state_.keeper()) standby_.set_held(state_.keeper()->holds_application());
  if (!state_.is_stopping()) standby_.start();
  if (standby_.is_suspended()) jobs_.post([this] { standby_.resume(); });
  settings_.ready();
  term->tell_others(others, settings_.url, std::bind_front(&RoleMachine::heard_of_primary, this));
}

// In a later turn, as it can end the term or the inquiry that calls.
void RoleMachine::heard_of_primary(const wire::Welcome& there, const std::string& url) {
  loop_.post([=, this] { peers_.heard_of_primary({there.cluster_id, there.node, there.epoch, there.hostname, url}); });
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
  jobs_.post([this, generation = state_.generation()] {
    standby_.prepare_demotion();
    const Status aligned = jobs_.align_for(RoleJobs::kAlignMs);
    if (!aligned.ok()) {
      parts_.env.log.warning("a database follows the new primary when its transaction has ended")
          .error(aligned.error());
    }
    standby_.wait_halted();  // finish_step_down() looks again
    parts_.access.run([&] {
      if (generation == state_.generation()) finish_step_down();
    });
  });
}

// Another node leads, has led or is to lead, so a frozen application has nothing to wait for.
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
  jobs_.post([=, this, term = state_.term()] {
    if (wait_ms > 0) parts_.access.wait(wait_ms, [&] { return term->is_over(); });
    const Status passed =
        distant ? handoff(term).run_through_bucket(*distant) : handoff(term, trouble).run(name, LeaseHandoff::kMaxMs);
    parts_.access.run([this] {
      state_.end_handoff();
      if (role() == NodeRole::kPrimary && !state_.is_stopping()) standby_.start();
    });
    done(passed);
  });
}

LeaseHandoff RoleMachine::handoff(const std::shared_ptr<PrimaryTerm>& term, const std::string& trouble) {
  LeaseHandoff::Calls calls;
  calls.has_trouble = !trouble.empty();
  calls.stop_application = [this]() -> Status {
    TRY(outage_.hands_off());
    return standby_.stop();
  };
  calls.pause_writes = [this] {
    parts_.databases.set_epoch(Epoch());
    set_role(NodeRole::kSteppingDown);
  };
  calls.pass_lease = [this, trouble](const LeasePeer& to) {
    settings_.left({to.hostname, trouble});
    if (!trouble.empty()) election_.home().gave_way();
    pass_lease(to);
  };
  calls.before_lease_passes = settings_.before_lease_passes;
  calls.resume_writes = [this, term] { return activation(term).take_writes(); };
  return {parts_, state_, lease_, jobs_, std::move(calls), term};
}

void RoleMachine::pass_lease(const LeasePeer& to) {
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

#include "node/failover/role_machine.h"

#include "lease/coordinator/coordinator_lease.h"
#include "lease/raft/raft_lease.h"
#include "node/cluster/identity.h"
#include "node/core/version.h"
#include "node/failover/candidacy.h"

namespace litefs {
namespace {

constexpr int64_t kRoleTickMs = 100;
// So long before its lease ends a primary begins to take its writers' locks.
constexpr int64_t kStepDownEarlyMs = 30;
constexpr std::chrono::milliseconds kAlignPause{1};

}  // namespace

RoleMachine::RoleMachine(const RoleParts& parts, Settings settings)
    : parts_(parts),
      settings_(std::move(settings)),
      loop_(parts.threads.loop),
      repeats_(parts.env.log),
      disk_(Strand::create(parts.threads.workers)),
      ticker_(loop_.timer([this] { tick(); })),
      expiry_(loop_.timer([this] { step_down(Error(ErrorCode::kTimedOut, "its lease has run out"), 0); })) {
  parts_.primary.set_owner(*this);
  parts_.server.share_port(kLeasePreface, [this](std::unique_ptr<Stream> stream, ByteView received) {
    if (replica_) lease_->accept(std::move(stream), received);  // else the node is starting
  });
}

Status RoleMachine::open() {
  const Options& options = parts_.options;
  const NodeEnvironment& env = parts_.env;
  const LeaseEnvironment environment{env.runtime, loop_,   env.files,        env.clock,
                                     env.random,  env.log, options.data_dir, self()};
  if (!elects()) {
    if (!options.candidate) noted_primary_ = primary_.url = "http://" + options.primary.text();
    is_promoted_ = TRY(parts_.node.promoted(settings_.configured_role)) == kSelf;
    const auto grant = [this](const LeasePeer& to) {
      parts_.server.tell(to.node, {.step = wire::Handoff::Step::kGranted});
      parts_.server.goodbye(wire::GoodbyeReason::kHandoff, "another node has been made the primary", to.url);
    };
    auto lease = std::make_unique<StaticLease>(
        environment,
        StaticLease::Parts{parts_.node, parts_.reserve, disk_, settings_.configured_role, primary_.url, grant});
    static_ = lease.get();
    lease_ = std::move(lease);
    if (options.candidate) parts_.databases.set_epoch(parts_.node.epoch());
    if (options.candidate) parts_.gate.set_lease_end(kLeaseForEver);
    return env.files.remove_if_there(roster_path(options));
  }
  const LeaseType type = options.lease.type;
  const auto make = type == LeaseType::kRaft ? raft_lease : type == LeaseType::kEtcd ? etcd_lease : consul_lease;
  lease_ = TRY(make(environment, options.lease));
  if (!TRY(env.files.exists(roster_path(options)))) {
    // The lease was static. The first candidate overwrites what DATA/node says of its last primary.
    const NodeId last = parts_.node.epochs().seen_of;
    if (last == NodeId() || last == parts_.node.node()) return {};
    const std::string text = roster_after_static_lease(last).text();
    TRY(parts_.reserve.lend([&] { return env.files.write_atomically(roster_path(options), as_bytes(text)); }));
  }
  const Bytes text = TRY(env.files.read_all(roster_path(options), kLeaseNoteBytesMax));
  const Result<Roster> roster = Roster::parse(std::string(text.begin(), text.end()));
  if (!roster.ok()) return roster.error().with_context(roster_path(options));
  roster_ = roster.value();
  return {};
}

void RoleMachine::look_for_lost_transactions() {
  if (elects() || !parts_.options.candidate) return;
  std::vector<SurveyAnswer> answers = {parts_.own_answer()};
  Epoch seen;
  for (const OtherNode& other :
       ask_nodes(parts_.env, parts_.node, parts_.node.replicas(), kAnswerMaxMs, wire::kKindSurvey)) {
    // Not one that has been a primary itself since, or has followed another.
    if (!other.answer || other.answer->seen_of != parts_.node.node()) continue;
    answers.push_back({other.answer->node, other.url, Epoch(), other.databases});
    seen = std::max(seen, other.answer->seen);
  }
  const Survey survey(Roster(), answers);
  std::vector<std::string> ahead;
  for (const auto& [url, positions] : survey.to_fetch()) {
    // One that is not started may have more than its log says, and takes nothing now.
    const auto takes = [this](const auto& wanted) {
      const std::shared_ptr<Database> database = parts_.store.find(wanted.first);
      return !database || database->state() == DatabaseState::kReady;
    };
    if (std::any_of(positions.begin(), positions.end(), takes)) ahead.push_back(url);
  }
  if (ahead.empty() || !parts_.join(parts_.node.cluster(), Epoch{seen.value + 1}, parts_.node.node()).ok()) return;
  parts_.env.log.warning("this primary is behind its replicas, and takes their transactions back before it writes");
  parts_.gate.set_lease_end(0);
  parts_.databases.set_epoch(Epoch());
  parts_.access.run([&] { ahead_ = std::move(ahead); });
}

void RoleMachine::serve(int64_t primary_wait_ms) {
  const bool is_static_primary = !elects() && parts_.options.candidate;
  if (!is_static_primary) static_cast<void>(align_for(0).ok());  // the tick goes on with it
  parts_.access.run([&] {
    make_replica(primary_wait_ms);
    lease_->start(*this);
    ticker_->start(0, kRoleTickMs);
    if (is_static_primary) return;
    replica_->attach_all();
    set_role(NodeRole::kReplica);
    follow_known();
  });
  parts_.access.wait(LoopAccess::kForEverMs,
                     [&] { return !is_static_primary || role_ == NodeRole::kPrimary || role_ == NodeRole::kReplica; });
}

void RoleMachine::make_replica(int64_t primary_wait_ms) {
  const Options& options = parts_.options;
  const bool has_source = !options.source_url.empty();
  ReplicaRoleOptions replica;
  replica.self.hostname = options.hostname;
  replica.self.url = settings_.url;
  replica.self.software = this_software();
  replica.self.is_candidate = may_be_primary(options);
  replica.self.takes_replica = has_source;
  replica.self.filter = options.filter;
  replica.is_elected = elects();
  replica.primary_url = has_source ? options.source_url : primary_.url;
  if (!elects() && !has_source) replica.configured_url = settings_.configured_primary;
  replica.primary_wait_ms = primary_wait_ms;
  replica.reconnect_max_ms = options.lease.reconnect_delay_ms;
  replica.welcomed = [this] { welcomed(); };
  replica.ready = settings_.ready;
  replica.changed = [this] { parts_.access.notify(); };
  replica.source_changed = [this] {
    if (!held_) parts_.server.goodbye(wire::GoodbyeReason::kOther, "its own source has changed", "");
  };
  replica.handoff = [this](const wire::Handoff& answer) { handoff_answered(answer); };
  replica_ = std::make_unique<ReplicaRole>(parts_.store, parts_.node, parts_.threads, parts_.env.clock,
                                           parts_.env.random, parts_.env.log, replica);
}

// ---- what others may ask ----

void RoleMachine::set_role(NodeRole role) {
  role_ = role;
  observe();
  settings_.changed();
  parts_.access.notify();
}

// Notes what other threads may ask for: .primary and .lag.
void RoleMachine::observe() {
  const bool follows = role_ == NodeRole::kReplica;
  if (follows) replica_->look_at_lag();
  const bool is_named = !replica_->connected() && !primary_.hostname.empty();
  std::string hostname = replica_->primary() && !is_named ? replica_->primary()->hostname : primary_.hostname;
  if (role_ == NodeRole::kPrimary) hostname.clear();
  bool is_other;
  {
    MutexLock lock(mutex_);
    lag_ms_ = follows ? replica_->lag_ms() : std::nullopt;
    is_other = std::exchange(primary_hostname_, hostname) != hostname;
    primary_url_ = primary_.url;
    reaches_primary_ = follows && replica_->connected();
  }
  if (is_other) settings_.changed();
}

std::string RoleMachine::primary_hostname() {
  MutexLock lock(mutex_);
  return primary_hostname_;
}

std::string RoleMachine::primary_url() {
  MutexLock lock(mutex_);
  return primary_url_;
}

std::optional<int64_t> RoleMachine::lag_ms() {
  if (parts_.databases.epoch().value != 0) return 0;
  MutexLock lock(mutex_);
  return lag_ms_;
}

std::string RoleMachine::trouble() {
  const uint64_t cluster_id = observed_.note.cluster_id;
  if (cluster_id != 0 && !parts_.may_join(cluster_id))
    return other_cluster(parts_.node.cluster(), cluster_id).message();
  const std::string lease = replica_ ? lease_->trouble() : "";
  return trouble_.empty() || lease.empty() ? trouble_ + lease : trouble_ + "; " + lease;
}

std::vector<std::string> RoleMachine::other_nodes() {
  std::vector<std::string> urls;
  if (roster().nodes.empty()) urls = parts_.node.replicas();
  if (!elects()) urls.insert(urls.end(), {settings_.configured_primary, primary_.url});
  // They may have other addresses than the roster knows.
  for (const std::string& url : parts_.server.waiting_urls()) urls.push_back(url);
  for (const Roster::Node& node : roster().nodes) {
    if (node.peer.node != parts_.node.node()) urls.push_back(node.peer.url);
  }
  if (Membership* membership = lease_->membership()) {
    for (const Membership::Member& member : membership->members()) urls.push_back(member.peer.url);
  }
  std::sort(urls.begin(), urls.end());
  urls.erase(std::unique(urls.begin(), urls.end()), urls.end());
  std::erase(urls, "");
  std::erase(urls, settings_.url);
  return urls;
}

std::vector<LeaseMemberStatus> RoleMachine::members() {
  // Only a primary keeps the roster true.
  const bool has_primary = keeper_ || (replica_ && replica_->connected());
  std::vector<LeaseMemberStatus> members;
  const auto add = [&](const LeasePeer& peer, bool is_voter, bool is_in_sync) {
    members.push_back({peer, is_voter, is_in_sync && has_primary, is_in_sync && !has_primary});
  };
  if (Membership* membership = lease_->membership()) {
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
  // The loop's clock stands still while the machine is suspended.
  if (held_) lease_renewed(held_until_ms_);
  parts_.gate.tick();
  if (keeper_) keeper_->look();
  if (keeper_) check_majority();
  if (role_ != NodeRole::kPrimary) replica_->tick();
  if (parts_.databases.is_due()) align_soon();
  if (elects()) check_fitness();
  compete();
  observe();
  parts_.access.notify();
}

void RoleMachine::align_soon() {
  if (role_ == NodeRole::kStarting || is_aligning_.exchange(true)) return;
  jobs_.post([this] {
    is_aligning_ = false;
    if (parts_.databases.is_due()) static_cast<void>(align_for(0).ok());  // the tick goes on with it
  });
}

// Nothing tells when an application ends its transaction.
Status RoleMachine::align_for(int64_t max_ms) {
  const auto until = parts_.env.runtime.now() + std::chrono::milliseconds(max_ms);
  for (const uint64_t term = term_;; parts_.env.runtime.sleep_for(kAlignPause)) {
    const Status aligned = parts_.databases.align();
    if (aligned.ok()) settings_.changed();
    if (aligned.ok() || term != term_ || parts_.env.runtime.now() >= until) return aligned;
  }
}

// ---- the lease ----

void RoleMachine::compete() {
  const uint64_t cluster_id = observed_.note.cluster_id;
  const bool yields = !is_forced_ && roster_.nodes.size() > 1 && fitness_.yields(loop_.now_ms());
  const bool competes = elects() && parts_.options.candidate && !is_stopping_ && loop_.now_ms() >= competes_from_ms_ &&
                        !yields && (cluster_id == 0 || parts_.may_join(cluster_id));
  if (std::exchange(is_competing_, competes) != competes) lease_->set_candidate(competes);
}

void RoleMachine::compete_now(bool is_forced) {
  is_forced_ = is_forced;
  competes_from_ms_ = 0;
  compete();
}

void RoleMachine::lease_acquired(const LeaseState& state, int64_t until_ms) {
  if (is_stopping_ || !may_be_primary(parts_.options)) return lease_->release(std::nullopt, [](const Status&) {});
  if (held_) end_term(Error(ErrorCode::kReadOnly, "another epoch begins"));
  held_ = state;
  must_release_ = false;
  take_note(state.note);
  lease_renewed(until_ms);
  begin_term();
}

void RoleMachine::lease_renewed(int64_t until_ms) {
  if (!held_) return;
  held_until_ms_ = until_ms;
  if (until_ms == kLeaseForEver) return;
  parts_.gate.extend_lease(until_ms);
  expiry_->start(std::max<int64_t>(0, until_ms - kStepDownEarlyMs - parts_.env.clock.boottime_ms()));
}

void RoleMachine::lease_lost(const Error& why) {
  step_down(why, 0);
  must_release_ = false;
}

void RoleMachine::lease_observed(const LeaseState& state) {
  observed_ = state;
  take_note(state.note);
  compete();
  if (state.holder && state.holder->node != parts_.node.node()) follow(*state.holder, state.epoch);
  parts_.access.notify();
}

void RoleMachine::take_note(const LeaseNote& note) {
  if (note.cluster_id == 0) return;
  const Result<Roster> roster = parts_.may_join(note.cluster_id)
                                    ? Roster::parse(note.text)
                                    : other_cluster(parts_.node.cluster(), note.cluster_id);
  if (!roster.ok()) {
    repeats_.line(LogLevel::kError, "the lease is not for this node", "note", "other", loop_.now_ms())
        .error(roster.error());
    return;
  }
  const bool is_same_cluster = note.cluster_id == parts_.node.cluster();
  if (is_same_cluster && (roster.value().epoch < roster_.epoch || roster.value() == roster_)) return;
  roster_ = roster.value();
  disk_->post([this, note] {
    Status stored = parts_.join(note.cluster_id, Epoch(), NodeId());
    if (stored.ok()) stored = parts_.env.files.write_atomically(roster_path(parts_.options), as_bytes(note.text));
    if (!stored.ok()) parts_.env.log.warning("cannot note the cluster's nodes").error(stored.error());
  });
}

void RoleMachine::follow(const LeasePeer& primary, Epoch epoch) {
  if (elects() && epoch < primary_epoch_) return;
  if (primary.url != primary_.url || primary_epoch_ == Epoch())
    parts_.env.log.info("replica").kv("primary", primary.url);
  primary_ = primary;
  primary_epoch_ = epoch;
  follow_known();
}

void RoleMachine::follow_known() {
  parts_.primary.set_primary_url(primary_.url);
  const std::string& url = parts_.options.source_url.empty() ? primary_.url : parts_.options.source_url;
  if (role_ == NodeRole::kReplica && promises_ == 0 && !url.empty()) replica_->follow(url);
  observe();
}

}  // namespace litefs

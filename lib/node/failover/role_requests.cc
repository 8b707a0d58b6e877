#include "node/failover/role_requests.h"

#include "base/error_cause.h"
#include "config/primary_alone.h"
#include "node/authority/decide.h"
#include "node/authority/lineage.h"
#include "node/cluster/other_nodes.h"
#include "node/cluster/read_replica.h"
#include "node/core/backup_control.h"
#include "node/core/request_gate.h"
#include "node/failover/application_check.h"
#include "node/failover/role_machine.h"
#include "tls/security.h"

namespace litefs {
namespace {

// How long a primary that is connected may take for a handoff: when asked, and before it is passed over by force.
constexpr int64_t kAskedMaxMs = 4 * RoleMachine::kHandoffMaxMs;
constexpr int64_t kForcedMaxMs = 2000;
// From a handoff until the lease is here, or the successor has announced itself.
constexpr int64_t kPassMaxMs = 10'000;
// How long a static promotion waits to hear of epochs that other nodes know. It can do without them.
constexpr int64_t kEpochsMaxMs = 1000;
constexpr int64_t kTurnPauseMs = 200;
constexpr int64_t kTakeOverMaxMs = 60'000;
constexpr const char* kWhereToHandOff = "hand off %, or run 'litefs promote' on the successor";
constexpr const char* kWhereToControl = "run this %";
// Longer than any sleep of SQLite's busy handler.
constexpr std::chrono::seconds kRefusalLasts{2};
// Longer than a holder takes for a handoff, or keeps the lease for a start. Its renewal counts only after the first
// second, as an earlier one may have been its last.
constexpr int64_t kKeptAfterMs = 6000;
constexpr int64_t kRenewalCountsAfterMs = 1000;
// Beyond the election timeout: how long a command waits for raft's voters to be heard.
constexpr int64_t kMajorityMs = 2500;
// For a new voter that commits cannot do without, to get the databases.
constexpr int64_t kCountedMaxMs = 60'000;

Error node_stops() { return Error(ErrorCode::kCancelled, "the node stops"); }
Error store_is_away() { return {ErrorCode::kUnavailable, "this node cannot get the lease, as the store is away"}; }

}  // namespace

void RoleRequests::stop() {
  is_stopping_ = true;
  parts_.access.notify();
  thread_.stop();
}

void RoleRequests::post(Done done, std::function<Result<std::string>()> request) {
  std::function<void()> job = [=, this] {
    if (is_stopping_) return done(node_stops());
    if (machine_.role() == NodeRole::kStarting) return done(Error(ErrorCode::kBusy, "the node is starting"));
    const Result<std::string> answer = request();
    done(!answer.ok() && is_stopping_ ? node_stops() : answer);
  };
  if (thread_.try_post(job)) return;
  done(is_stopping_ ? node_stops() : Error(ErrorCode::kUnavailable, "no thread can be started for the request"));
}

// For what an operator asks. That may be the way out of a start that hangs, so it ends a wait for the application.
void RoleRequests::post_command(std::atomic<int>& waiting, Done done, std::function<Result<std::string>()> request) {
  ++waiting;
  const auto count_out = [&waiting, is_counted = std::make_shared<bool>(true)] {
    if (std::exchange(*is_counted, false)) --waiting;
  };
  const auto answer = [count_out, done = std::move(done)](const Result<std::string>& result) {
    count_out();
    done(result);
  };
  post(answer, [count_out, request = std::move(request)] {
    count_out();
    return request();
  });
}

std::function<Status()> RoleRequests::interruption() {
  return [this]() -> Status {
    if (is_stopping_) return node_stops();
    const bool is_overtaken =
        waiting_promotions_ > 0 || (waiting_commands_ > 0 && machine_.role() == NodeRole::kPrimary);
    return is_overtaken ? Error(ErrorCode::kCancelled, "another command has ended the wait for it") : Status();
  };
}

bool RoleRequests::wait(int64_t max_ms, const std::function<bool()>& holds) {
  return parts_.access.wait(max_ms, [&] { return is_stopping_ || holds(); }) && !is_stopping_;
}

// Begins something on the loop's thread, and waits for its end.
Status RoleRequests::wait_for(const std::function<void(LeaseDone)>& begin) {
  const auto end = std::make_shared<std::optional<Status>>();
  const auto done = [end, &access = parts_.access, &loop = parts_.threads.loop](const Status& status) {
    loop.post([=, &access] {
      *end = status;
      access.notify();
    });
  };
  parts_.access.run([&] { begin(done); });
  return wait(LoopAccess::kForEverMs, [&] { return end->has_value(); }) ? **end : node_stops();
}

// Keeps the home region from undoing what an operator has asked for. Answers the former choice.
Roster::Home::Choice RoleRequests::note_choice(Roster::Home::Choice choice) {
  auto former = Roster::Home::Choice::kNone;
  if (parts_.options.lease.home_region.empty()) return former;
  const RoleState& state = machine_.state();
  parts_.access.run([&] {
    if (!state.keeper()) return;
    former = state.keeper()->next_roster().home.choice;
    state.keeper()->set_choice(choice);
  });
  wait(kPassMaxMs, [&] { return !state.keeper() || state.keeper()->roster().home.choice == choice; });
  return former;
}

// ---- promote ----

void RoleRequests::promote(bool force, Done done) {
  post_command(waiting_promotions_, std::move(done), [this, force]() -> Result<std::string> {
    TRY(become_primary(force));
    if (force && parts_.env.backup) parts_.env.backup->take_over();
    note_choice(Roster::Home::Choice::kPrimary);
    return std::string("this node is the primary");
  });
}

void RoleRequests::promote_in_turn(Done done) {
  const auto answered = [this, done, epoch = parts_.node.epoch()](const Result<std::string>& promoted) {
    if (promoted.ok() || is_stopping_) return done(promoted);
    const bool is_later = promoted.error().cause() == ErrorCause::kHandoffLater;
    bool follows = false;
    parts_.access.run([&] { follows = machine_.replica()->connected(); });
    if (!is_later && !(follows && parts_.node.epoch() > epoch)) return done(promoted);
    wait(kTurnPauseMs, [] { return false; });
    promote_in_turn(done);
  };
  post(answered, [this]() -> Result<std::string> {
    TRY(become_primary(false));
    return std::string();
  });
}

void RoleRequests::promote_for_write(const LeaseDone& done, bool is_of_sqlite) {
  if (refuses_writers()) return done(store_is_away());
  bool is_asking = false;
  Status last;
  {
    MutexLock lock(mutex_);
    is_asking = std::exchange(is_asking_for_writers_, true);
    const bool is_old = !is_asking && parts_.env.runtime.now() - writers_answered_at_ > kRefusalLasts;
    if (is_old || machine_.role() == NodeRole::kPrimary) writers_outcome_ = {};
    if (is_of_sqlite) last = writers_outcome_;
    if (last.ok()) (is_of_sqlite ? sqlite_writers_ : writers_).push_back(done);
  }
  if (!last.ok()) done(last);
  if (is_asking) return;
  const auto answer_all = [this](const Result<std::string>& promoted) {
    const Status outcome = promoted.ok() ? Status() : promoted.error();
    std::vector<LeaseDone> writers;
    {
      MutexLock lock(mutex_);
      writers.swap(writers_);
      std::ranges::copy(std::exchange(sqlite_writers_, {}), std::back_inserter(writers));
      is_asking_for_writers_ = false;
      writers_outcome_ = outcome;
      writers_answered_at_ = parts_.env.runtime.now();
    }
    for (const LeaseDone& writer : writers) writer(outcome);
  };
  post(answer_all, [this]() -> Result<std::string> {
    for (const auto until = parts_.env.runtime.now() + std::chrono::milliseconds(kAskedMaxMs);;) {
      wait(kAskedMaxMs, [this] { return machine_.role() != NodeRole::kSteppingDown; });
      const Status promoted = become_primary(false, true);
      if (promoted.ok()) return std::string();
      if (refuses_writers()) return store_is_away();
      // Another node may have been quicker, or the store may have failed once.
      if (parts_.env.runtime.now() >= until || promoted.error().code() == ErrorCode::kInvalid) return promoted.error();
      wait(kTurnPauseMs, [this] { return machine_.role() == NodeRole::kPrimary; });
      if (is_stopping_) return node_stops();
    }
  });
}

Status RoleRequests::become_primary(bool force, bool is_for_write) {
  if (machine_.role() == NodeRole::kPrimary) return {};
  if (!may_be_primary(parts_.options)) {
    return Error(ErrorCode::kInvalid, parts_.options.lease.elects()
                                          ? "this node is no candidate (lease.candidate)"
                                          : "a node with lease.databases or replication.source cannot be the primary");
  }
  if (const std::optional<DiskTrouble> trouble = parts_.disk.trouble(); trouble && !force)
    return Error(ErrorCode::kUnavailable, trouble->text());
  bool is_connected = false;
  parts_.access.run([&] { is_connected = machine_.role() == NodeRole::kReplica && machine_.replica()->connected(); });
  if (is_connected) {
    const bool passes_over = force && !parts_.options.lease.elects();
    const Status asked = ask_for_handoff(passes_over ? kForcedMaxMs : kAskedMaxMs);
    if (asked.ok()) return wait_taken_over();
    if (!passes_over) return asked;
  }
  return parts_.options.lease.elects() ? win_election(force, is_for_write) : take_static_lease(force);
}

Status RoleRequests::ask_for_handoff(int64_t max_ms) {
  const Epoch epoch = parts_.node.epoch();
  std::optional<Error> refusal;
  parts_.access.run([this] {
    machine_.tracker().take_refusal();
    machine_.replica()->want_handoff();
    machine_.lease().backend().hurry();
  });
  const bool has_ended = wait(max_ms, [&] {
    refusal = machine_.tracker().take_refusal();
    return refusal || machine_.state().holds_lease() || !machine_.replica()->connected() || parts_.node.epoch() > epoch;
  });
  if (refusal) return refusal->with_context("the primary does not hand off");
  bool holds = false;
  const auto is_decided = [&] {
    holds = machine_.state().holds_lease();
    return holds || (machine_.replica()->connected() && parts_.node.epoch() > epoch);
  };
  if (has_ended && wait(std::min(max_ms, kPassMaxMs), is_decided) && holds) return {};
  return Error(ErrorCode::kUnavailable, "the primary has not handed off to this node; see 'litefs status'");
}

Status RoleRequests::wait_taken_over() {
  Status taken = node_stops();
  wait(LoopAccess::kForEverMs, [&] {
    if (machine_.state().holds_lease() && machine_.role() == NodeRole::kCatchingUp) return false;
    const std::string why = machine_.trouble();
    taken = machine_.state().holds_lease()
                ? Status()
                : Error(ErrorCode::kUnavailable, why.empty() ? "another node has got the lease" : why);
    return true;
  });
  return taken;
}

Status RoleRequests::take_static_lease(bool force) {
  bool holds = false;
  std::vector<std::string> others;
  std::string doubt;
  parts_.access.run([&] {
    holds = machine_.state().holds_lease();
    doubt = machine_.static_return().trouble();
    others = machine_.other_nodes();
  });
  if (holds) return wait_taken_over();
  if (!force && !doubt.empty()) return Error(ErrorCode::kUnavailable, doubt);
  Evidence evidence = parts_.own_evidence(Occasion::kPromotion, machine_.settings().url);
  evidence.is_forced = force;
  evidence.lease.holder = machine_.primary_url();
  if (!force) {
    others = parts_.node.replicas();
    others.push_back(evidence.lease.holder);
  }
  try {
    evidence.peers = ask_nodes(parts_.env, parts_.node, others, force ? kEpochsMaxMs : kAnswerMaxMs);
  } catch (const std::system_error& error) {
    return Error(ErrorCode::kUnavailable, std::string("the other nodes cannot be asked: ") + error.what());
  }
  evidence.has_last_primarys_end = !force && has_last_primarys_end();
  if (const Decision decision = decide(evidence); decision.verb != Decision::Verb::kLead) return decision.error();
  Epoch known;
  for (const Witness& peer : evidence.peers) {
    if (peer.answer) known = std::max({known, peer.answer->seen, peer.answer->epoch});
  }
  if (is_stopping_) return node_stops();
  Status taken = wait_for([&](LeaseDone done) {
    machine_.election().compete_now(force);
    machine_.lease().static_lease()->take(known, std::move(done));
  });
  if (taken.ok()) taken = wait_taken_over();
  parts_.access.run([this] { machine_.election().compete_now(false); });
  return taken;
}

// Whether the primary has stopped in order, and this node has all that it had.
bool RoleRequests::has_last_primarys_end() {
  std::optional<Positions> ends;
  parts_.access.run([&] { ends = machine_.replica()->stopped_at(); });
  parts_.wait_applied(*machine_.replica());
  return ends && std::all_of(ends->begin(), ends->end(), [this](const auto& end) {
           const std::shared_ptr<Database> database = parts_.store.find(end.first);
           return database && database->info().received == end.second;
         });
}

// As wait(). A holder's long transaction must not keep this node's readers behind a writer that waits.
bool RoleRequests::wait_as_writer(int64_t max_ms, const std::function<bool()>& holds) {
  Clock& clock = parts_.env.clock;
  const int64_t until_ms = clock.boottime_ms() + max_ms;
  Epoch epoch;
  for (int64_t awake_ms = clock.boottime_ms(); clock.boottime_ms() < until_ms && !is_stopping_;) {
    int64_t renewed_ms = 0;
    parts_.access.run([&] {
      if (epoch != machine_.lease_state().epoch) awake_ms = clock.boottime_ms();  // each holder has its time
      epoch = machine_.lease_state().epoch;
      renewed_ms = machine_.lease().backend().renewed_by_other_ms();
      if (machine_.lease().backend().is_holder_waking()) holder_waking_ms_ = awake_ms = clock.boottime_ms();
    });
    if (wait(kTurnPauseMs, holds)) return true;
    if (clock.boottime_ms() < awake_ms + kKeptAfterMs || renewed_ms < awake_ms + kRenewalCountsAfterMs) continue;
    const Error kept(ErrorCode::kBusy, "another node keeps the lease, as for a long transaction or the halt lock");
    std::vector<LeaseDone> writers;
    {
      MutexLock lock(mutex_);
      writers.swap(sqlite_writers_);
      writers_outcome_ = kept;
    }
    for (const LeaseDone& writer : writers) writer(kept);
  }
  return false;
}

Status RoleRequests::win_election(bool force, bool is_for_write) {
  const LeaseOptions& lease = parts_.options.lease;
  const int64_t expiry_ms = lease.type == LeaseType::kRaft ? lease.raft.election_timeout_ms : lease.coordinator.ttl_ms;
  if (force) TRY(check_majority(expiry_ms + kMajorityMs));
  parts_.access.run([&] {
    machine_.election().compete_now(force);
    machine_.lease().backend().request(true);
  });
  Status won = node_stops();
  // An attempt that is under way may not be a forced one, the next may begin a generation, and one may be outbid.
  for (int attempts = force ? 4 : 1; attempts > 0 && !won.ok(); --attempts) {
    bool follows = false;
    const auto has_outcome = [&] {
      follows = !machine_.state().holds_lease() && machine_.replica()->connected();
      return follows || machine_.state().holds_lease() || (is_for_write && refuses_writers());
    };
    const int64_t max_ms = 2 * expiry_ms + kPassMaxMs;
    const bool is_decided = is_for_write ? wait_as_writer(max_ms, has_outcome) : wait(max_ms, has_outcome);
    won = follows ? ask_for_handoff(kAskedMaxMs) : Status();
    if (won.ok()) won = wait_taken_over();
    if (!is_decided) break;
  }
  parts_.access.run([this] {
    machine_.election().compete_now(false);
    machine_.lease().backend().request(false);
  });
  if (!won.ok()) TRY(check_majority(0));
  return won;
}

// Waits for a majority of raft's voters. Without one neither force nor a removal helps.
Status RoleRequests::check_majority(int64_t max_ms) {
  std::string why;
  const auto has_majority = [&] {
    const Membership* const membership = machine_.lease().backend().membership();
    why = machine_.lease().backend().trouble();
    return !membership || !membership->lacks_majority();
  };
  if (wait(max_ms, has_majority)) return {};
  return Error(ErrorCode::kUnavailable, why +
                                            ". Start the missing voters. If a majority is lost for good, run 'litefs "
                                            "cluster recover -force' on the node with the highest positions");
}

// ---- handoff ----

void RoleRequests::hand_off(const std::string& name, Done done) {
  // At once, as an earlier handoff may wait for its successor for long.
  if (machine_.role() == NodeRole::kReplica) return done(not_primary(kWhereToHandOff));
  post_command(waiting_commands_, std::move(done), [this, name] { return pass_lease(name); });
}

// `advice` has "%" for the primary's place.
Error RoleRequests::not_primary(const std::string& advice) {
  const std::string primary = machine_.primary_hostname();
  const std::string place = primary.empty() ? "there" : "on '" + primary + "'";
  return Error(ErrorCode::kReadOnly,
               "this node is not the primary: " + std::string(advice).replace(advice.find('%'), 1, place));
}

Result<std::string> RoleRequests::pass_lease(const std::string& name) {
  if (machine_.role() != NodeRole::kPrimary) return not_primary(kWhereToHandOff);
  const bool is_held = machine_.application().is_held;
  std::optional<ApplicationCheck> check;
  if (runs_on_primary_alone(parts_.options) && !is_held) check.emplace(parts_, machine_, interruption());
  const bool has_worked = check && check->works_here();
  const Epoch epoch = parts_.node.epoch();
  // Without a name the operator only wants the role off this node, as the hooks before a stop do.
  const auto former = note_choice(name.empty() ? Roster::Home::Choice::kNone : Roster::Home::Choice::kSuccessor);
  const Status passed = wait_for([&](LeaseDone done) { machine_.hand_off(name, std::move(done)); });
  if (!passed.ok()) note_choice(former);
  TRY(passed);
  // A slow successor's application must be checked too.
  const int64_t max_ms = check ? kTakeOverMaxMs : kPassMaxMs;
  if (!wait(max_ms, [&] { return machine_.tracker().announced() > epoch; })) {
    return Error(ErrorCode::kTimedOut,
                 "this node has handed off, and the successor has not taken over; see 'litefs status'");
  }
  const Status started = check ? check->wait_for_successor(has_worked) : Status();
  const std::string undone = check && started.ok() ? check->undone_changes() : "";
  if (started.ok()) {
    return "'" + machine_.primary_hostname() + "' is the primary" + (undone.empty() ? "" : "; but " + undone) +
           (is_held ? "; the application stays stopped, so only 'litefs app start' there will show whether it works"
                    : "");
  }
  if (started.error().code() == ErrorCode::kCancelled)
    return started.error().with_context("this node has handed off, and the application has not answered yet");
  const Error why = started.error().with_context("the application does not work on '" + check->hostname() + "'");
  if (started.error().code() == ErrorCode::kReadOnly) return started.error();
  if (!has_worked) return why;
  const Error outcome = take_role_back(why);
  note_choice(former);
  return outcome;
}

// The successor may be passing the role on by itself, for the same reason.
Error RoleRequests::take_role_back(const Error& why) {
  parts_.env.log.warning("this node takes the role back").error(why);
  ApplicationCheck check(parts_, machine_, interruption());
  const auto until = parts_.env.runtime.now() + std::chrono::milliseconds(kTakeOverMaxMs);
  Status taken;
  while (!(taken = become_primary(false)).ok() && !is_stopping_ && parts_.env.runtime.now() < until)
    wait(kTurnPauseMs, [this] { return machine_.role() == NodeRole::kPrimary; });
  if (!taken.ok())
    return why.with_message(why.message() + ". This node cannot take the role back: " + taken.error().message());
  Status started = check.wait_here();
  if (!started.ok() && started.error().code() == ErrorCode::kCancelled) started = {};
  return why.with_message(why.message() + ". This node is the primary again" +
                          (started.ok() ? ""
                                        : ", but its application does not work either, perhaps because the other "
                                          "has migrated the data: " +
                                              started.error().message()));
}

// ---- the application ----

void RoleRequests::control_application(const std::string& action, Done done) {
  if (!is_app_action(action)) return done(Error(ErrorCode::kInvalid, "the action is not stop, start or restart"));
  if (machine_.role() == NodeRole::kReplica) return done(not_primary(kWhereToControl));
  post_command(waiting_commands_, std::move(done), [this, action] { return carry_out(action); });
}

Result<std::string> RoleRequests::carry_out(const std::string& action) {
  if (machine_.role() != NodeRole::kPrimary) return not_primary(kWhereToControl);
  bool is_guarded = false;
  parts_.access.run([&] { is_guarded = machine_.standby().is_guarded(); });
  if (!is_guarded) {
    return Error(ErrorCode::kUnsupported,
                 "this is for an application that runs on the primary alone, by if-primary; this node has none");
  }
  const bool is_noted = TRY(note_hold(action == "stop"));
  const std::string unnoted = is_noted ? "" : ". The store is away, so a failover before it is back would undo that";
  const Status stopped = action == "start" ? Status() : stop_application();
  if (action == "stop") {
    TRY(stopped);
    return std::string("the application is stopped until 'litefs app start'") +
           (parts_.elects() ? unnoted : ", or until this node restarts");
  }
  ApplicationCheck check(parts_, machine_, interruption());
  parts_.access.run([this] { machine_.standby().set_held(false); });
  TRY(stopped);
  const Status started = check.wait_here();
  if (!started.ok()) return started.error().with_context("the application has not answered");
  return "the application runs" + unnoted;
}

// As a job, so that no handoff has the proxy's gate meanwhile.
Status RoleRequests::stop_application() {
  return wait_for([this](const LeaseDone& done) {
    machine_.post_job([this, done] {
      const RequestPause pause(parts_.env.proxied_writes, parts_.env.log, "the application's stop",
                               RequestPause::kUsualMaxMs);
      done(machine_.standby().hold());
    });
  });
}

// In the roster, so that no successor starts the application in the midst of a migration. False: only this node has
// noted it so far, as the store is away.
Result<bool> RoleRequests::note_hold(bool holds) {
  if (!parts_.elects()) return true;
  const RoleState& state = machine_.state();
  bool is_noted = false, is_kept = false;
  const auto note = [&] {
    if (!state.keeper()) return true;
    state.keeper()->set_holds_application(holds);
    is_noted =
        state.keeper()->roster().holds_application == holds && state.keeper()->next_roster().holds_application == holds;
    is_kept = machine_.outage().is_store_away();
    if (is_kept) machine_.outage().keep_hold(holds);
    return is_noted || is_kept;
  };
  wait(kPassMaxMs, note);
  if (is_noted || is_kept) return is_noted;
  parts_.access.run([&] {
    if (state.keeper()) state.keeper()->set_holds_application(machine_.standby().is_held());
  });
  return Error(ErrorCode::kUnavailable, "the lease takes no note of that, so nothing is changed; see 'litefs status'");
}

void RoleRequests::superseded(Epoch epoch, NodeId node) {
  const Epoch own = parts_.databases.epoch();
  if (own.value == 0 || epoch <= own) return;
  // The backup does not say where that node is. One that replaces the configured primary has its URL.
  const RoleSettings& settings = machine_.settings();
  const std::string url =
      settings.configured_primary.empty() ? "http://" + parts_.options.primary.text() : settings.configured_primary;
  const bool goes_on = node == NodeId() || (parts_.elects() && !is_later_generation(epoch, own));
  const Status noted = parts_.reserve.lend([&] {
    if (goes_on) return parts_.node.raise_epoch(epoch, node);
    return parts_.elects() ? parts_.node.set_overtaken_by(epoch)
                           : parts_.node.set_superseded(url, settings.configured_role, epoch, node);
  });
  if (!noted.ok()) parts_.env.log.error("cannot note the epoch that the backup has").error(noted.error());
  if (goes_on) return;
  thread_.post([=, this] {
    if (!wait(LoopAccess::kForEverMs, [this] { return machine_.role() != NodeRole::kStarting; })) return;
    parts_.access.run([&] { machine_.give_way(url, epoch, node); });
  });
}

// ---- cluster ----

void RoleRequests::change_cluster(const std::vector<std::string>& words, Done done) {
  post(std::move(done), [this, words]() -> Result<std::string> {
    if (machine_.lease().search()) return change_on_read_replica(words);
    if (words.size() == 2 && words[0] == "remove" && parts_.options.lease.elects()) return remove(words[1]);
    if (parts_.options.lease.type == LeaseType::kRaft && !words.empty()) return change_members(words);
    return Error(ErrorCode::kUnsupported, "this is for lease.type: raft; with another lease a node joins by starting");
  });
}

Result<std::string> RoleRequests::change_on_read_replica(const std::vector<std::string>& words) {
  if (words.size() != 4 || words[0] != "join" || words[3] != "non-voter") {
    return Error(ErrorCode::kInvalid,
                 std::string("this node is a read replica, so change the cluster on a member; ") + kHowToGiveVote);
  }
  const uint64_t cluster_id = TRY(parse_hex16(words[2]));
  wait(kPassMaxMs, [this] { return parts_.node.cluster() != 0; });
  if (parts_.node.cluster() == cluster_id) return std::string("this node follows as a read replica");
  return Error(ErrorCode::kInvalid, "this node is a read replica, and finds no such cluster by lease.raft.peers");
}

bool RoleRequests::has_read_replica_at(const std::string& url) {
  const auto is_there = [&](const Followers::Follower& one) { return one.peer.url == url; };
  return std::ranges::any_of(parts_.followers.all(), is_there) &&
         std::ranges::none_of(parts_.followers.members(), is_there);
}

Result<std::string> RoleRequests::change_members(const std::vector<std::string>& words) {
  const std::string& verb = words[0];
  const auto change = [this](const std::function<void(Membership&, LeaseDone)>& begin) {
    return wait_for([&](LeaseDone done) { begin(*machine_.lease().backend().membership(), std::move(done)); });
  };
  if (verb == "init" || verb == "recover") {
    if (!parts_.options.candidate) return Error(ErrorCode::kInvalid, "this node is no candidate (lease.candidate)");
    TRY(change(
        [&](Membership& members, LeaseDone done) { verb == "init" ? members.init(done) : members.recover(done); }));
    TRY(win_election(verb == "recover"));
    return "this node is the primary, and the only voter, of cluster " + hex16(parts_.node.cluster());
  }
  const bool is_voter = words.back() != "non-voter";
  const size_t count = words.size() - !is_voter;
  if (!(verb == "add" && count == 2) && !(verb == "join" && count == 3))
    return Error(ErrorCode::kInvalid, "no such request");
  if (Security* security = parts_.env.security;
      words[1].starts_with("https://") && !(security && security->credentials())) {
    return Error(ErrorCode::kInvalid, "the URL has https://, but this node has neither a secret nor certificates");
  }
  const std::string url = "http://" + TRY(parse_http_url(words[1])).text();
  const std::string as = is_voter ? " is a voter" : " is a member without a vote";
  if (verb == "add" && has_read_replica_at(url)) {
    if (!is_voter) return url + " follows as a read replica";
    return Error(ErrorCode::kInvalid, url + " is a read replica; " + kHowToGiveVote);
  }
  if (verb == "add") {
    TRY(change([&](Membership& members, LeaseDone done) { members.add(url, is_voter, done); }));
    TRY(wait_counted(url, is_voter));
    return url + as;
  }
  const uint64_t cluster_id = TRY(parse_hex16(words[2]));
  if (!parts_.may_join(cluster_id)) {
    return Error(ErrorCode::kInvalid, "this node has databases of cluster " + hex16(parts_.node.cluster()));
  }
  if (is_voter && (!parts_.options.filter.takes_all() || !parts_.options.source_url.empty())) {
    return Error(ErrorCode::kInvalid, "a node with lease.databases or replication.source joins with -non-voter");
  }
  TRY(change([&](Membership& members, LeaseDone done) { members.join(url, cluster_id, is_voter, done); }));
  TRY(wait_counted(machine_.lease().self().url, is_voter));
  return "this node" + as;
}

// Raft's voters elect a primary, but commits and surveys count those of the roster, which follows (roster_keeper.h).
Status RoleRequests::wait_counted(const std::string& url, bool is_voter) {
  const auto is_counted = [&] {
    const Roster& roster = machine_.roster();
    if (roster.voters.empty() && !machine_.lease_state().holder) return true;  // no primary has counted any
    const std::vector<LeaseMemberStatus> members = machine_.members();
    return std::any_of(members.begin(), members.end(), [&](const LeaseMemberStatus& member) {
      return member.peer.url == url && roster.is_voter(member.peer.node) == is_voter;
    });
  };
  if (wait(kCountedMaxMs, is_counted)) return {};
  return Error(ErrorCode::kTimedOut, url +
                                         " is a member, but commits do not count by the new voters yet: there is no "
                                         "primary, or too few have caught up. That goes on; run this again to wait");
}

Result<std::string> RoleRequests::remove(const std::string& name) {
  TRY(check_majority(parts_.options.lease.raft.election_timeout_ms + kMajorityMs));
  std::optional<LeasePeer> found;
  const Status removed = wait_for([&](LeaseDone done) {
    for (const LeaseMemberStatus& member : machine_.members()) {
      if (!is_called(member.peer, name)) continue;
      if (found) return done(Error(ErrorCode::kInvalid, "several nodes are called '" + name + "': name one by its id"));
      found = member.peer;
    }
    if (!found) return done(Error(ErrorCode::kNotFound, "there is no node '" + name + "'; see 'litefs cluster list'"));
    const std::optional<LeasePeer>& holder = machine_.lease_state().holder;
    if (holder && holder->node == found->node)
      return done(Error(ErrorCode::kBusy, "it is the primary: hand off first"));
    if (Membership* membership = machine_.lease().backend().membership()) return membership->remove(found->url, done);
    if (!machine_.state().keeper())
      return done(Error(ErrorCode::kReadOnly, "this node is not the primary: remove it there"));
    machine_.state().keeper()->forget(found->node);
    done({});
  });
  if (!removed.ok() && removed.error().code() == ErrorCode::kTimedOut) TRY(check_majority(0));
  TRY(removed);
  if (wait(kPassMaxMs, [&] { return !machine_.roster().is_voter(found->node) || found->node == parts_.node.node(); })) {
    return "'" + name + "' is removed";
  }
  return Error(ErrorCode::kTimedOut,
               "'" + name + "' still counts: it runs, or too few of the other voters have caught up");
}

bool RoleRequests::refuses_writers() { return machine_.outage().refuses_writers(); }
bool RoleRequests::is_joining() { return machine_.outage().is_joining(); }
bool RoleRequests::is_resumed() { return machine_.outage().is_resumed(); }
void RoleRequests::keep_lease(bool keeps) { machine_.keep_lease(keeps); }

}  // namespace litefs

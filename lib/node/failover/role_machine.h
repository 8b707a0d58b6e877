// The node's role, and every transition of it (docs/internals/architecture.md section 10).
//
//   starting ──► replica ──► catching up ──► primary ──► stepping down ──► replica
//
// That is the usual way; role_state.cc has the table of all transitions. The lease says when. What must happen at once
// happens on the loop's thread: commits are refused, sessions end. What waits for disk or peers is a job of the
// machine's own thread, one at a time. A *term* is one time of holding the lease; a job of a term that is over ends at
// its next step.
//
// The machine's parts change no role themselves:
//
//   RoleState          the role and the term; checks each change
//   PrimaryTerm        what exists only while this node holds the lease
//   LeaseClient        the lease's backend, and what it said last
//   Election           when this node competes, or asks for the role as it is in the home region
//   PrimaryTracker     whom this node follows
//   StandbyServer      the applications that run on the primary alone
//   ApplicationFitness what a primary does about an application that fails
//   StoreOutage        whether this node goes on while the bucket is away
//   StaticReturn       whether a static primary may take its lease back
//
// Thread rule: the loop's thread, where a function does not say otherwise.
#pragma once

#include <algorithm>
#include <atomic>
#include <optional>

#include "base/repeat_log.h"
#include "env/worker_pool.h"
#include "node/failover/application_fitness.h"
#include "node/failover/election.h"
#include "node/failover/primary_tracker.h"
#include "node/failover/standby_server.h"
#include "node/failover/static_return.h"
#include "node/failover/store_outage.h"
#include "node/status/lease_status.h"

namespace litefs {

class RoleMachine final : private LeaseListener, private PrimaryRole::Owner {
 public:
  using Settings = RoleSettings;
  // How long a handoff may wait for its successor while writes go on, and then again with writes paused.
  static constexpr int64_t kHandoffMaxMs = 5000;

  // By the thread that starts and stops the node, in this order. open() before the loop runs.
  RoleMachine(const RoleParts& parts, Settings settings);
  ~RoleMachine() override { stop_lease(); }
  Status open();
  // A static primary asks its replicas whether they have more than it has. Then serve() takes that back first.
  // If one of them is silent, and may have been promoted, serve() begins without the lease.
  void look_for_lost_transactions();
  void serve(int64_t primary_wait_ms);
  // Hands off, or gives the lease back, where it is elected. `has_users`: as FrontEnd::has_users().
  void stop(bool has_users);
  // When the loop has stopped. A lease that is still held runs out.
  void stop_lease() { lease_.stop(); }

  // Any thread.
  NodeRole role() const { return state_.role(); }
  std::string primary_hostname() { return tracker_.primary_hostname(); }
  bool reaches_primary() const { return tracker_.reaches_primary(); }
  std::string primary_url() { return tracker_.primary_url(); }
  std::optional<int64_t> lag_ms() { return tracker_.lag_ms(); }
  ApplicationState application() const { return application_.state(); }
  // Meanwhile other nodes ask for a handoff in vain.
  void keep_lease(bool keeps) { state_.keep_lease(keeps); }
  // Runs `job` on the machine's own thread, after the jobs before it. Once the node serves, no other thread changes
  // the roles of the databases.
  void post_job(std::function<void()> job) { jobs_.post(std::move(job)); }
  // Has a job promote or demote the databases whose role differs from the node's.
  void reconcile_soon();

  const RoleState& state() const { return state_; }
  LeaseClient& lease() { return lease_; }
  Election& election() { return election_; }
  PrimaryTracker& tracker() { return tracker_; }
  StoreOutage& outage() { return outage_; }
  StandbyServer& standby() { return standby_; }
  const StaticReturn& static_return() const { return return_; }

  // Null before serve().
  ReplicaRole* replica() { return tracker_.replica(); }
  const Roster& roster() const { return state_.keeper() ? state_.keeper()->roster() : lease_.roster(); }
  const LeaseState& lease_state() const { return state_.holds_lease() ? state_.term()->lease() : lease_.observed(); }
  // Why this node is not the primary, or has none; empty: nothing is known to be wrong.
  std::string trouble();
  // Why this node is the primary. Empty: it is not.
  std::string reason() const { return role() == NodeRole::kPrimary ? reason_ : ""; }
  std::vector<std::string> other_nodes();
  std::vector<LeaseMemberStatus> members();
  std::optional<GuardStage> guard_stage() const { return application_.stage(); }

  // `name`: the successor, as is_called() has it; empty: any that can be. `done` is called once, on any thread.
  // `distant`: it has asked through the bucket. `trouble`: as RoleDeparture has it.
  void hand_off(const std::string& name, const LeaseDone& done, const std::optional<LeasePeer>& distant = {},
                const std::string& trouble = "");
  // A static primary steps down, as `node` is the primary in a later epoch. It looks for that node at `url`.
  void give_way(const std::string& url, Epoch epoch, NodeId node);
  // Another node leads, has led or is to lead. Does nothing unless this node holds the lease.
  void step_down_for_other(const Error& why);
  void heard_of_primary(const wire::Welcome& there, const std::string& url);
  const Settings& settings() const { return settings_; }

  // For StoreOutage: the term has a later end; this node begins a term in its own last epoch.
  void take_deadline();
  void resume(const Decision& decision);
  // For StaticReturn: the node is about to get the lease, and the nodes at these URLs have transactions that it lacks.
  void set_nodes_ahead(std::vector<std::string> urls) { ahead_ = std::move(urls); }

 private:
  class Handoff;

  void tick();
  void look_for_primary(PrimarySearch& search);
  void leave_will();
  void check_deadline();
  void check_majority();
  void check_durability();
  void check_fitness();
  void check_disk(const DiskTrouble& trouble);
  void leave_full_disk(const Error& why);
  void check_application();

  // LeaseListener. An elected lease calls highest_epoch() and lease_renewed() on its own thread (lease_thread.h).
  Epoch highest_epoch() override { return std::max(parts_.node.epoch(), parts_.node.restored_epoch()); }
  void lease_acquired(const LeaseState& state, int64_t until_ms) override;
  void lease_renewed(int64_t until_ms) override;
  void lease_lost(const Error& why) override;
  void lease_observed(const LeaseState& state) override;
  bool lease_requested(const LeasePeer& by) override;

  // PrimaryRole::Owner. These calls come from within sessions.
  bool told_of_primary(const NodeIdentity& primary) override;
  void promise(const NodeIdentity& candidate, std::function<void(const Status&)> done) override;
  Result<NodeIdentity> feeds_as(const NodeIdentity& replica) override;
  Status check_replica(const NodeIdentity& replica, const std::map<std::string, wire::DatabaseHeld>& held) override;
  std::optional<int64_t> lag_to_tell_ms() override;
  void followers_changed() override;
  void acknowledged(const std::string& name, TxId to_sync) override;
  void handoff_wanted(NodeId replica) override;
  void higher_epoch_seen(Epoch epoch, NodeId seen_by) override;
  bool judge_announcement(const NodeIdentity& primary, const std::string& promoted = "");
  Evidence evidence_about(Occasion occasion, const NodeIdentity& other) const;
  void replaced_by(const NodeIdentity& primary);

  // The transitions.
  void set_role(NodeRole role);
  void catch_up(const std::map<std::string, Positions>& fetches);
  void announce();
  void end_term(const Error& why);
  void step_down(const Error& why, int64_t pause_ms);
  void finish_step_down();
  void pass_lease(const LeasePeer& to, const std::string& trouble);
  void note_beginning_soon();

  // These run in jobs.
  Status activate(PrimaryTerm& term);
  Status activate_resumed(PrimaryTerm& term, const std::map<std::string, Positions>& fetches);
  Status wait_for_majority(PrimaryTerm& term, const Roster& roster);
  Status take_writes(PrimaryTerm& term);
  Status wait_until_applied(PrimaryTerm& term);
  // Calls DatabaseRoles::align() until it succeeds, `max_ms` have passed, or a term begins or ends. The thread that
  // starts the node may call it too, while there is no job yet.
  Status reconcile_for(int64_t max_ms);

  // The order matters for their end: the jobs end first, and the term and the replica end before the lease.
  const RoleParts parts_;
  const Settings settings_;
  EventLoop& loop_;
  RepeatLog repeats_;
  LeaseFitness fitness_{parts_};
  StandbyServer standby_{parts_, settings_};
  ApplicationFitness application_{parts_, standby_};
  LeaseClient lease_{parts_, settings_};
  RoleState state_{parts_};
  PrimaryTracker tracker_{parts_, settings_, state_, lease_};
  Election election_{parts_, state_, lease_, fitness_};
  StoreOutage outage_{parts_, *this};
  StaticReturn return_{parts_, *this};
  std::unique_ptr<Timer> ticker_;
  std::unique_ptr<Timer> expiry_;

  // The only nodes from which a static primary fetches when it gets its lease back.
  std::optional<std::vector<std::string>> ahead_;
  std::string trouble_;
  std::string reason_;
  int64_t announced_ms_ = 0;
  // The deadline of a term that is over, while the lease does not know that.
  std::optional<int64_t> unreleased_until_ms_;
  bool keeps_capturing_ = false;  // to the end of the stop
  bool is_promoted_ = false;      // and not only configured as the primary
  Roster former_roster_;          // of an elected lease, if the lease is static since this start

  std::atomic<bool> is_reconciling_{false};
  WorkerPool jobs_{parts_.env.runtime, "roles", 1};
};

}  // namespace litefs

// The node's role, and all that changes it (docs/internals/architecture.md section 10).
//
//   starting ──► replica ──► catching up ──► primary ──► stepping down ──► replica
//
// The lease says when. What must happen at once happens on the loop's thread: commits are refused, sessions end. What
// waits for disk or peers is a job of the machine's own thread, one at a time. A *term* is one time of holding the
// lease; a job of a term that is over ends at its next step.
//
//   role_machine.cc          start, what the lease says, what others may ask
//   role_machine_primary.cc  taking over, stepping down, handoff, stop
//   role_machine_peers.cc    what other nodes say
//
// Thread rule: the loop's thread, where a function does not say otherwise.
#pragma once

#include <atomic>

#include "node/cluster/static_lease.h"
#include "node/cluster/succession.h"
#include "node/failover/lease_fitness.h"
#include "node/failover/role_parts.h"
#include "node/failover/roster_keeper.h"
#include "node/status/status.h"

namespace litefs {

// It has over 30 functions and 25 fields: lease, peers and users each have their events, and all of them meet in one
// state. The long procedures are classes of their own: Candidacy, RosterKeeper, DatabaseRoles, RoleRequests.
class RoleMachine final : public PrimaryRole::Owner, private LeaseListener {
 public:
  // How long a handoff may wait for its successor while writes go on, and then again with writes paused.
  static constexpr int64_t kHandoffMaxMs = 5000;
  // The refusal of a handoff that is worth asking again.
  static constexpr const char* kHandoffLater = "another handoff is under way, or the first commands of exec run";

  struct Settings {
    std::string url;                 // of this node
    std::string configured_role;     // start_role.h
    std::string configured_primary;  // likewise
    // These are called on any thread.
    std::function<void()> changed;          // the role, the primary's name, or DatabaseRoles::may_capture()
    std::function<void()> ready;            // applications may begin; perhaps more than once
    std::function<Status()> before_writes;  // may do disk I/O
  };

  // By the thread that starts and stops the node, in this order. open() before the loop runs.
  RoleMachine(const RoleParts& parts, Settings settings);
  Status open();
  // A static primary asks its replicas whether they have more than it has. Then serve() takes that back first.
  void look_for_lost_transactions();
  void serve(int64_t primary_wait_ms);
  // Hands off, or gives the lease back, where it is elected.
  void stop();

  // Any thread.
  NodeRole role() const { return role_; }
  std::string primary_hostname();
  bool reaches_primary() const { return reaches_primary_; }
  std::string primary_url();
  std::optional<int64_t> lag_ms();
  // Meanwhile other nodes ask for a handoff in vain.
  void keep_lease(bool keeps) { keeps_lease_ = keeps; }

  const std::string& url() const { return settings_.url; }
  // Null before serve().
  ReplicaRole* replica() { return replica_.get(); }
  Lease& lease() { return *lease_; }
  // Null where the lease is elected.
  StaticLease* static_lease() { return static_; }
  bool holds_lease() const { return held_.has_value(); }
  // Null unless this node is an elected primary.
  RosterKeeper* keeper() { return keeper_.get(); }
  const Roster& roster() const { return keeper_ ? keeper_->roster() : roster_; }
  const LeaseState& lease_state() const { return held_ ? *held_ : observed_; }
  // The highest epoch whose primary has said that it takes writes.
  Epoch announced() const { return announced_; }
  // Why this node is not the primary, or has none; empty: nothing is known to be wrong.
  std::string trouble();
  std::vector<std::string> other_nodes();
  std::vector<LeaseMemberStatus> members();

  // Competes for the lease without a pause. `is_forced`: and takes writes without the nodes that do not answer.
  void compete_now(bool is_forced);
  // `name`: the successor, as is_called() has it; empty: any that can be. `done` is called once, on any thread.
  void hand_off(const std::string& name, std::function<void(const Status&)> done);
  // What the primary has answered to ReplicaRole::want_handoff(), once.
  std::optional<std::string> take_refusal() { return std::exchange(refusal_, std::nullopt); }
  // Has DatabaseRoles::align() called. Any thread.
  void align_soon();

 private:
  bool elects() const { return parts_.options.lease.elects(); }
  LeasePeer self() const { return {parts_.node.node(), parts_.options.hostname, settings_.url}; }
  void make_replica(int64_t primary_wait_ms);
  void set_role(NodeRole role);
  void tick();
  void observe();
  void compete();
  void follow(const LeasePeer& primary, Epoch epoch);
  void follow_known();
  void take_note(const LeaseNote& note);
  Status align_for(int64_t max_ms);

  // LeaseListener
  Epoch highest_epoch() override { return parts_.node.epoch(); }
  void lease_acquired(const LeaseState& state, int64_t until_ms) override;
  void lease_renewed(int64_t until_ms) override;
  void lease_lost(const Error& why) override;
  void lease_observed(const LeaseState& state) override;

  // -- role_machine_primary.cc. Those that take a term are jobs, or parts of one.
  bool in_term(uint64_t term, const std::function<void()>& job);
  void begin_term();
  Status take_over(uint64_t term);
  Status establish(uint64_t term, const Roster& roster);
  Status take_writes(uint64_t term);
  Status wait_shown(uint64_t term);
  void serve_replicas();
  void announce();
  void end_term(const Error& why);
  void step_down(const Error& why, int64_t pause_ms);
  void check_majority();
  void check_fitness();
  Status pass_lease(uint64_t term, const std::string& name, int64_t max_ms);
  Result<LeasePeer> find_successor(uint64_t term, const std::string& name, int64_t max_ms);
  bool may_lead(NodeId node);
  void close_roster(uint64_t term);
  bool leave_cluster(uint64_t term);

  // -- role_machine_peers.cc: PrimaryRole::Owner, and what a replica hears
  bool told_of_primary(const NodeIdentity& primary) override;
  void promise(const NodeIdentity& candidate, std::function<void(const Status&)> done) override;
  Result<NodeIdentity> feeds_as(const NodeIdentity& replica) override;
  void followers_changed() override;
  void acknowledged(const std::string& name, TxId to_sync) override;
  void handoff_wanted(NodeId replica) override;
  void higher_epoch_seen(Epoch epoch, NodeId seen_by) override;
  bool heard_of_primary(const NodeIdentity& primary);
  void replaced_by(const NodeIdentity& primary);
  void welcomed();
  void handoff_answered(const wire::Handoff& answer);

  const RoleParts parts_;
  const Settings settings_;
  EventLoop& loop_;
  RepeatLog repeats_;
  LeaseFitness fitness_{parts_};
  const std::shared_ptr<Strand> disk_;
  std::unique_ptr<Lease> lease_;
  StaticLease* static_ = nullptr;
  std::unique_ptr<ReplicaRole> replica_;
  std::unique_ptr<RosterKeeper> keeper_;
  std::unique_ptr<Succession> succession_;
  std::unique_ptr<Timer> ticker_;
  std::unique_ptr<Timer> expiry_;

  std::atomic<NodeRole> role_{NodeRole::kStarting};
  std::atomic<uint64_t> term_{0};  // counts beginnings and ends
  std::atomic<bool> is_aligning_{false};
  std::atomic<bool> keeps_lease_{false};
  std::optional<LeaseState> held_;
  int64_t held_until_ms_ = 0;
  bool must_release_ = false;  // the term is over, and the lease does not know
  LeaseState observed_;
  LeasePeer primary_;  // whom this node follows when it is a replica
  Epoch primary_epoch_;
  Epoch announced_;
  Roster roster_;
  std::vector<std::string> ahead_;  // replicas of a static primary that starts behind them
  std::string noted_primary_;       // in DATA/node
  std::string trouble_;
  std::optional<std::string> refusal_;
  int64_t competes_from_ms_ = 0;
  int64_t had_majority_ms_ = 0;
  int promises_ = 0;  // that are being stored: no primary is followed meanwhile
  bool is_competing_ = false;
  bool is_forced_ = false;
  bool is_promoted_ = false;  // and not only configured as the primary
  bool is_handing_off_ = false;
  bool is_stopping_ = false;

  Mutex mutex_;
  std::string primary_hostname_ GUARDED_BY(mutex_);
  std::atomic<bool> reaches_primary_{false};
  std::string primary_url_ GUARDED_BY(mutex_);
  std::optional<int64_t> lag_ms_ GUARDED_BY(mutex_);

  WorkerPool jobs_{parts_.env.runtime, "roles", 1};
};

}  // namespace litefs

// Knows which node is the primary, and has this node's ReplicaRole follow it.
//
// The news comes from the lease, from other nodes and from the primary's own welcome. The primary is followed only
// while this node is a replica, and never while a promise to a candidate is being stored. With a static lease the
// primary is noted in DATA/node for the next start. This class changes no role.
//
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <utility>

#include "node/failover/lease_client.h"
#include "node/failover/role_state.h"

namespace litefs {

class PrimaryTracker {
 public:
  PrimaryTracker(const RoleParts& parts, const RoleSettings& settings, const RoleState& state, const LeaseClient& lease)
      : parts_(parts), settings_(settings), state_(state), lease_(lease) {}

  // The primary of a static lease, as the start has found it. Before the loop runs.
  void start_with(const std::string& url) { noted_primary_ = primary_.url = url; }
  // `welcomed` is called each time that a primary has admitted this node.
  void make_replica(int64_t primary_wait_ms, const std::function<void()>& welcomed);
  // Null before make_replica().
  ReplicaRole* replica() const { return replica_.get(); }

  // What publish() has noted. Any thread.
  std::string primary_hostname();
  std::string primary_url();
  // Of the node that feeds this one: a relay, replication.source, or the primary.
  std::string source_url();
  bool reaches_primary() const { return reaches_primary_; }
  std::optional<int64_t> lag_ms();
  // Whether this node may have commits of its own that the next primary lacks: it has been the last primary that it
  // knows of, and has not caught up with another one or with the backup since. Any thread.
  bool may_be_ahead() const { return may_be_ahead_; }
  // Whether it has caught up with another primary since its start.
  bool has_followed() const { return has_followed_; }
  void caught_up_with_backup() { may_be_ahead_ = false; }
  // Notes what other threads may ask for: .primary and .lag.
  void publish();

  // Whom this node follows when it is a replica.
  const LeasePeer& primary() const { return primary_; }
  // Takes `primary` for the primary, unless an elected one of a higher epoch is known.
  void follow(const LeasePeer& primary, Epoch epoch);
  // Follows the known primary, if this node may follow now.
  void follow_known();
  // Notes for the next start that the node at `url` holds a static lease.
  void note_holder(const std::string& url, Epoch epoch);
  // The highest epoch whose primary has said that it takes writes.
  Epoch announced() const { return announced_; }
  void note_announced(Epoch epoch) { announced_ = std::max(announced_, epoch); }

  // From the first call to the second a promise is being stored, and no primary is followed. Promises may overlap.
  void begin_promise();
  void end_promise();
  bool is_promising() const { return promises_ != 0; }

  // This node has acquired the lease; has become the primary; has passed the lease to `successor`.
  void lease_acquired() { noted_primary_.clear(); }
  void became_primary(Epoch epoch);
  void handed_off(const LeasePeer& successor);
  // What the primary has answered to ReplicaRole::want_handoff(), once.
  std::optional<Error> take_refusal() { return std::exchange(refusal_, std::nullopt); }

 private:
  void take_welcome();
  void handoff_answered(const wire::Handoff& answer);

  const RoleParts& parts_;
  const RoleSettings& settings_;
  const RoleState& state_;
  const LeaseClient& lease_;
  std::unique_ptr<ReplicaRole> replica_;
  LeasePeer primary_;
  Epoch primary_epoch_;
  Epoch announced_;
  std::string noted_primary_;  // in DATA/node
  std::optional<Error> refusal_;
  int promises_ = 0;  // that are being stored
  int64_t last_primary_ms_ = 0;
  std::atomic<bool> may_be_ahead_{parts_.node.epochs().seen_of == parts_.node.node()};
  std::atomic<bool> has_followed_{false};

  Mutex mutex_;
  std::string primary_hostname_ GUARDED_BY(mutex_);
  std::atomic<bool> reaches_primary_{false};
  std::string primary_url_ GUARDED_BY(mutex_);
  std::string source_url_ GUARDED_BY(mutex_);  // empty: the primary's
  std::optional<int64_t> lag_ms_ GUARDED_BY(mutex_);
};

}  // namespace litefs

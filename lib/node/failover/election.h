// Decides when this node competes for an elected lease, and tells the lease.
//
// A node competes if it is a candidate of the lease's cluster, does not stop, has no pause to wait out, and does not
// yield to a fitter node (lease_fitness.h).
//
// Thread rule: the loop's thread.
#pragma once

#include "node/failover/lease_client.h"
#include "node/failover/lease_fitness.h"
#include "node/failover/role_state.h"

namespace litefs {

class Election {
 public:
  Election(const RoleParts& parts, const RoleState& state, const LeaseClient& lease, const LeaseFitness& fitness)
      : parts_(parts), state_(state), lease_(lease), fitness_(fitness) {}

  // Decides again. Several times a second, and when one of the conditions has changed.
  void update();
  // Leaves the lease to other nodes for `pause_ms`.
  void pause(int64_t pause_ms);
  // Competes without a pause. `is_forced`: and takes writes without the nodes that do not answer.
  void compete_now(bool is_forced);
  bool is_forced() const { return is_forced_; }
  // This node has become the primary, which ends a forced promotion.
  void won() { is_forced_ = false; }

 private:
  const RoleParts& parts_;
  const RoleState& state_;
  const LeaseClient& lease_;
  const LeaseFitness& fitness_;
  int64_t competes_from_ms_ = 0;
  bool is_competing_ = false;
  bool is_replacing_ = false;
  bool is_forced_ = false;
};

}  // namespace litefs

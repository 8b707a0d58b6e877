// The state of the role machine (role_machine.h), and the rules that each change of it must keep.
//
// The machine alone changes the state; its parts read it. A change that breaks a rule is a bug, and aborts the process:
//
// - The role changes only as is_role_transition() allows.
// - A node that catches up, or is the primary, holds the lease. A replica does not.
// - A primary's databases capture in the epoch of its lease. Those of a replica, or of a node that steps down, are told
//   not to capture.
// - An elected primary keeps the roster.
// - There is one term at a time, and one handoff at a time.
//
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <memory>

#include "node/failover/primary_term.h"
#include "node/status/node_role.h"

namespace litefs {

// Whether a node may go from the role `from` straight to the role `to`. Any thread.
bool is_role_transition(NodeRole from, NodeRole to);

class RoleState {
 public:
  explicit RoleState(const RoleParts& parts) : parts_(parts) {}

  // Any thread.
  NodeRole role() const { return role_; }
  // Counts the beginnings and the ends of terms. Any thread.
  uint64_t generation() const { return generation_; }
  // Null unless this node holds the lease. A caller that may cause a step-down keeps the pointer meanwhile.
  std::shared_ptr<PrimaryTerm> term() const { return term_; }
  bool holds_lease() const { return term_ != nullptr; }
  // Null unless this node is an elected primary.
  RosterKeeper* keeper() const { return term_ ? term_->keeper() : nullptr; }
  // A stop counts as a handoff.
  bool is_handing_off() const { return has_handoff_ || is_stopping_; }
  bool is_stopping() const { return is_stopping_; }
  // Whether other nodes ask for a handoff in vain. Any thread.
  bool keeps_lease() const { return keeps_lease_; }

  void set_role(NodeRole role);
  void begin_term(std::shared_ptr<PrimaryTerm> term);
  // Also ends the term itself (PrimaryTerm::end).
  void end_term(const Error& why);
  void begin_handoff();
  void end_handoff();
  void begin_stop() { is_stopping_ = true; }
  // Any thread.
  void keep_lease(bool keeps) { keeps_lease_ = keeps; }

 private:
  void check_conditions_of(NodeRole role) const;

  const RoleParts& parts_;
  std::atomic<NodeRole> role_{NodeRole::kStarting};
  std::atomic<uint64_t> generation_{0};
  std::atomic<bool> keeps_lease_{false};
  std::shared_ptr<PrimaryTerm> term_;
  bool has_handoff_ = false;
  bool is_stopping_ = false;
};

}  // namespace litefs

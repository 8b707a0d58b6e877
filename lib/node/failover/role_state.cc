#include "node/failover/role_state.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace litefs {
namespace {

struct RoleTransition {
  NodeRole from;
  NodeRole to;
};

constexpr RoleTransition kRoleTransitions[] = {
    {NodeRole::kStarting, NodeRole::kReplica},     // every node except a static primary that leads at once
    {NodeRole::kStarting, NodeRole::kPrimary},     // a static primary
    {NodeRole::kStarting, NodeRole::kCatchingUp},  // a static primary that is behind its replicas

    {NodeRole::kReplica, NodeRole::kCatchingUp},  // the node has acquired the lease

    {NodeRole::kCatchingUp, NodeRole::kPrimary},       // the node has every transaction
    {NodeRole::kCatchingUp, NodeRole::kSteppingDown},  // the node has failed, has lost the lease, or stops
    {NodeRole::kCatchingUp, NodeRole::kCatchingUp},    // the node has acquired the lease again, in a new epoch

    {NodeRole::kPrimary, NodeRole::kSteppingDown},  // the node has lost the lease, hands off, or stops
    {NodeRole::kPrimary, NodeRole::kCatchingUp},    // the node has acquired the lease again, in a new epoch

    {NodeRole::kSteppingDown, NodeRole::kReplica},       // the lease is given back, or has passed to a successor
    {NodeRole::kSteppingDown, NodeRole::kPrimary},       // a handoff is taken back
    {NodeRole::kSteppingDown, NodeRole::kCatchingUp},    // the node has acquired the lease again before it followed
    {NodeRole::kSteppingDown, NodeRole::kSteppingDown},  // the node loses the lease, or stops, during a handoff
};

}  // namespace

bool is_role_transition(NodeRole from, NodeRole to) {
  return std::any_of(std::begin(kRoleTransitions), std::end(kRoleTransitions),
                     [&](const RoleTransition& one) { return one.from == from && one.to == to; });
}

void RoleState::set_role(NodeRole role) {
  if (!is_role_transition(role_, role)) {
    check_failed(__FILE__, __LINE__, "is_role_transition(role_, role)",
                 std::string(node_role_name(role_)) + " to " + node_role_name(role));
  }
  check_conditions_of(role);
  role_ = role;
}

void RoleState::check_conditions_of(NodeRole role) const {
  const uint64_t capture_epoch = parts_.databases.epoch().value;
  switch (role) {
    case NodeRole::kStarting: break;
    case NodeRole::kCatchingUp: CHECK(holds_lease()); break;
    case NodeRole::kPrimary:
      CHECK(holds_lease());
      CHECK_EQ(capture_epoch, term_->epoch().value);
      CHECK(keeper() || !parts_.elects());
      break;
    case NodeRole::kSteppingDown:  // a handoff still holds the lease
      CHECK_EQ(capture_epoch, 0u);
      break;
    case NodeRole::kReplica:
      CHECK(!holds_lease());
      CHECK_EQ(capture_epoch, 0u);
      break;
  }
}

void RoleState::begin_term(std::shared_ptr<PrimaryTerm> term) {
  CHECK(!holds_lease());
  term_ = std::move(term);
  ++generation_;
}

void RoleState::end_term(const Error& why) {
  CHECK(holds_lease());
  ++generation_;
  std::exchange(term_, nullptr)->end(why);
}

void RoleState::begin_handoff() {
  CHECK(holds_lease());
  CHECK(!is_handing_off());
  has_handoff_ = true;
}

void RoleState::end_handoff() {
  CHECK(has_handoff_);
  has_handoff_ = false;
}

}  // namespace litefs

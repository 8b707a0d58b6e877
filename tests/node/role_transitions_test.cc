// The table of the transitions between a node's roles.
#include <set>
#include <vector>

#include "node/failover/role_state.h"
#include "test.h"

namespace litefs {
namespace {

using RoleSet = std::set<NodeRole>;

RoleSet roles_before(NodeRole to) {
  RoleSet roles;
  for (const NodeRole from :
       {NodeRole::kStarting, NodeRole::kReplica, NodeRole::kCatchingUp, NodeRole::kPrimary, NodeRole::kSteppingDown}) {
    if (is_role_transition(from, to)) roles.insert(from);
  }
  return roles;
}

bool is_role_path(const std::vector<NodeRole>& roles) {
  for (size_t i = 1; i < roles.size(); ++i) {
    if (!is_role_transition(roles[i - 1], roles[i])) return false;
  }
  return true;
}

TEST_CASE("the table of roles allows elections, handoffs and lost leases") {
  // A node is elected, and hands off.
  CHECK(is_role_path({NodeRole::kStarting, NodeRole::kReplica, NodeRole::kCatchingUp, NodeRole::kPrimary,
                      NodeRole::kSteppingDown, NodeRole::kReplica}));
  // A static primary takes a handoff back.
  CHECK(is_role_path({NodeRole::kStarting, NodeRole::kPrimary, NodeRole::kSteppingDown, NodeRole::kPrimary}));
  // A candidate loses the lease, and acquires it again before it has followed another node.
  CHECK(is_role_path(
      {NodeRole::kReplica, NodeRole::kCatchingUp, NodeRole::kSteppingDown, NodeRole::kCatchingUp, NodeRole::kPrimary}));
  // A primary loses the lease while a handoff has paused its writes.
  CHECK(is_role_path({NodeRole::kPrimary, NodeRole::kSteppingDown, NodeRole::kSteppingDown, NodeRole::kReplica}));
}

TEST_CASE("a node in any role may acquire the lease") { CHECK(roles_before(NodeRole::kCatchingUp).size() == 5); }

TEST_CASE("a replica never becomes the primary without catching up") {
  CHECK(roles_before(NodeRole::kPrimary) ==
        RoleSet{NodeRole::kStarting, NodeRole::kCatchingUp, NodeRole::kSteppingDown});
  // Nor by way of a handoff that is taken back.
  CHECK(roles_before(NodeRole::kSteppingDown) ==
        RoleSet{NodeRole::kCatchingUp, NodeRole::kPrimary, NodeRole::kSteppingDown});
}

TEST_CASE("a node that has held the lease never becomes a replica without stepping down") {
  CHECK(roles_before(NodeRole::kReplica) == RoleSet{NodeRole::kStarting, NodeRole::kSteppingDown});
}

TEST_CASE("a node never goes back to starting") { CHECK(roles_before(NodeRole::kStarting).empty()); }

}  // namespace
}  // namespace litefs

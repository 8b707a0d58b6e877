// Collects what a node tells of itself (status/status.h) from its parts.
//
// Thread rule: each function says.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "node/failover/role_parts.h"
#include "node/status/load_history.h"
#include "node/status/status.h"

namespace litefs {

class AddressCheck;
class BucketFollower;
class DatabaseRelay;
class IncidentWatch;
class RoleMachine;

class StatusReporter {
 public:
  // Before the loop runs. It must be destroyed before the loop is.
  StatusReporter(const DatabaseRelay& relay, RoleParts parts, RoleMachine& roles, IncidentWatch& incidents,
                 const std::unique_ptr<AddressCheck>& address_check, const BucketFollower* bucket_follower);

  // For any thread but the loop's.
  NodeStatus status();
  LoadHistory history();
  // What status() has of one database, if anything.
  std::optional<DatabaseStatus> database_status(const std::shared_ptr<Database>& database);
  // As status(), but it does not wait: `take` is called on the loop's thread. For any thread.
  void post_status(std::function<void(NodeStatus)> take);

 private:
  NodeStatus status_on_loop();
  LeaseStatus lease_status();
  Epoch epoch() const;
  void add_sample();
  void add_databases(NodeStatus& status, const std::vector<std::shared_ptr<Database>>& databases,
                     const ReplicaRole* replica);

  const DatabaseRelay& relay_;
  const RoleParts parts_;
  const std::string address_ = parts_.server.address();
  RoleMachine& roles_;
  IncidentWatch& incidents_;
  const std::unique_ptr<AddressCheck>& address_check_;  // null except on a static primary
  const BucketFollower* const bucket_follower_;         // null unless the lease is in the bucket
  LoadHistory history_;
  size_t samples_to_skip_ = 0;
  const std::unique_ptr<Timer> sampler_;
};

}  // namespace litefs

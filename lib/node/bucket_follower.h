// With lease.type: bucket, keeps a replica that cannot reach its primary up to date from the backup.
//
// It reads on the role machine's thread, so no change of role comes between its steps. While it changes a database, the
// node follows no primary. Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <memory>
#include <optional>

#include "node/core/bucket_control.h"
#include "node/failover/role_machine.h"
#include "node/failover/role_requests.h"

namespace litefs {

class BucketFollower {
 public:
  // Before the loop runs.
  BucketFollower(const RoleParts& parts, RoleMachine& machine, RoleRequests& requests);

  // After RoleMachine::serve().
  void start();
  void stop();
  // Why the last attempt to follow has failed; empty: it has not.
  const std::string& trouble() const { return trouble_; }
  // Whether this replica has commits that neither the backup nor the present primary has got. Any thread.
  bool has_own_commits() const { return has_own_commits_; }

 private:
  void tick();
  bool is_holder_another() const;
  Epoch overwritten_epoch();
  Result<std::optional<Epoch>> follow(Epoch overwrites_before);
  void followed(const Result<std::optional<Epoch>>& outcome, int64_t began_ms);
  void look_whether_ready();
  int64_t now_ms() const { return parts_.env.clock.monotonic_ns() / 1'000'000; }

  const RoleParts parts_;
  RoleMachine& machine_;
  RoleRequests& requests_;
  BucketControl& bucket_ = *parts_.env.bucket;
  const int64_t poll_ms_ = parts_.options.lease.bucket.poll_ms;
  const std::unique_ptr<Timer> ticker_;
  bool was_connected_ = false;
  bool is_following_ = false;  // a job is on its way
  bool has_tried_ = false;
  bool has_followed_ = false;
  bool has_asked_ = false;  // for the lease, at the start
  int64_t next_ms_ = 0;
  Epoch holder_epoch_;
  int64_t holder_since_ms_ = 0;
  std::string trouble_;
  std::atomic<bool> has_own_commits_{false};
  std::atomic<bool> is_asking_{false};
};

}  // namespace litefs

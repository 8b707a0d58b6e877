// Gets the transactions that another node has beyond this one, for a node that is about to lead.
//
// Thread rule: a job of the role machine.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "node/failover/role_parts.h"

namespace litefs {

class Fetcher {
 public:
  // `is_over` says on the loop's thread whether the term has ended.
  Fetcher(const RoleParts& parts, ReplicaRole& replica, std::function<bool()> is_over)
      : parts_(parts), replica_(replica), is_over_(std::move(is_over)) {}

  // Afterwards this node's positions change only by fetch().
  void leave_primary() const;
  // kCancelled: the term has ended. kUnavailable names a database that is still behind `wanted`.
  Status fetch(const std::string& url, const Positions& wanted) const;

 private:
  // For how long a fetch may make no progress.
  static constexpr int64_t kStillMaxMs = 3000;

  const RoleParts& parts_;
  ReplicaRole& replica_;
  const std::function<bool()> is_over_;
};

}  // namespace litefs

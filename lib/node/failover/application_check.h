// Finds out whether an application that runs on the primary alone has come up, here or on a successor.
//
// Its node tells of its exits, and of its health URL. Without that URL the check sends "GET /" through this node's
// proxy, as an open port proves little: many servers open theirs before they load the application.
//
// Thread rule: one thread, which is not the loop's.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "node/failover/role_machine.h"

namespace litefs {

class ApplicationCheck {
 public:
  // Exits before this call do not count. A wait ends with `is_cancelled`.
  ApplicationCheck(const RoleParts& parts, RoleMachine& machine, const std::atomic<bool>& is_cancelled);
  ~ApplicationCheck();
  ApplicationCheck(const ApplicationCheck&) = delete;
  ApplicationCheck& operator=(const ApplicationCheck&) = delete;

  // Whether each node is meant to have such an application.
  bool is_configured() const;
  // Whether it runs on this primary now. A status that it gives to "GET /" is good enough from then on.
  bool works_here();
  // These two wait for application.start-timeout at most.
  Status wait_here() { return wait_on(parts_.node.node()); }
  Status wait_for_successor();

 private:
  Status wait_on(NodeId node);
  // Nothing: it is too early to tell. On the loop's thread.
  std::optional<Status> look(NodeId node);
  std::optional<Status> look_at_proxy();
  bool has_lasted(std::optional<int64_t>& since_ms, int64_t time_ms) const;

  const RoleParts& parts_;
  RoleMachine& machine_;
  const std::atomic<bool>& is_cancelled_;
  std::map<uint64_t, uint64_t> exits_;  // the counts of earlier ones, by their events' ids
  std::unique_ptr<HealthProbe> probe_;  // the loop's
  int usual_status_ = 0;
  std::string lack_;  // what the last look has missed
  std::optional<int64_t> running_ms_, failing_ms_, unheard_ms_;
};

}  // namespace litefs

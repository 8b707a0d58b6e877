// Finds out whether an application that runs on the primary alone has come up, here or on a successor.
//
// Its node tells of its exits, and of its health URL. Without that URL the check sends "GET /" through this node's
// proxy, as an open port proves little: many servers open theirs before they load the application.
//
// Thread rule: one thread, which is not the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "node/failover/role_machine.h"

namespace litefs {

class ApplicationCheck {
 public:
  // Exits before this call do not count. A wait ends with the error of `interruption`.
  ApplicationCheck(const RoleParts& parts, RoleMachine& machine, std::function<Status()> interruption);
  ~ApplicationCheck();
  ApplicationCheck(const ApplicationCheck&) = delete;
  ApplicationCheck& operator=(const ApplicationCheck&) = delete;

  // Whether each node is meant to have such an application.
  bool is_configured() const;
  // Whether it runs on this primary now. If "GET /" gives 500 here, that is good enough from then on.
  bool works_here();
  // These two wait for application.start-timeout at most.
  Status wait_here();
  // The application must also go on running for a moment. kReadOnly: the role has moved on.
  Status wait_for_successor();
  // Of the node that was looked at last.
  const std::string& hostname() const { return node_.hostname; }
  // A sentence if that node has lately undone a change to a replicated file, which may have been the deploy.
  std::string undone_changes();

 private:
  // When each condition has begun to hold.
  struct Times {
    std::optional<int64_t> moved_ms, unheard_ms, unguarded_ms, running_ms, failing_ms, answered_ms;
    bool was_heard = false;
  };

  void begin_probe(const HostPort& address);
  Status wait(int64_t settle_ms);
  // Nothing: it is too early to tell. On the loop's thread.
  std::optional<Status> look(int64_t settle_ms);
  std::optional<Status> look_at_stage(const NodeSummary* told);
  std::optional<Status> look_at_proxy();
  bool has_lasted(bool holds, std::optional<int64_t>& since_ms, int64_t time_ms) const;

  const RoleParts& parts_;
  RoleMachine& machine_;
  const std::function<Status()> interruption_;
  std::map<uint64_t, uint64_t> exits_;  // the counts of earlier ones, by their events' ids
  std::unique_ptr<HealthProbe> probe_;  // the loop's
  std::set<uint64_t> lasting_;          // the events that were problems then
  LeasePeer node_;
  bool fails_usually_ = false;
  std::string lack_;  // what the last look has missed
  Times times_;
};

}  // namespace litefs

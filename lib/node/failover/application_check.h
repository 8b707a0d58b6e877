// Finds out whether an application that runs on the primary alone has come up, here or on a successor.
//
// Its node tells of its exits, and of its health URL. Without that URL the check sends "GET /" through this node's
// proxy, as an open port proves little: many servers open theirs before they load the application. In a handoff it asks
// for a health URL's path in that way too, as the successor may not know the visitors' Host yet.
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

  // Whether it runs on this primary now. Its answer here is the measure for the successor's.
  bool works_here();
  // These two wait for application.start-timeout at most.
  Status wait_here();
  // The application must also go on running for a moment. kReadOnly: the role has moved on.
  // `can_go_back`: a working version waits here, so the last command gets only ApplicationOptions::deploy_timeout_ms.
  Status wait_for_successor(bool can_go_back);
  // Of the node that was looked at last.
  const std::string& hostname() const { return node_.hostname; }
  // A sentence if that node has lately undone a change to a replicated file, which may have been the deploy.
  std::string undone_changes();

 private:
  // When each condition has begun to hold.
  struct Times {
    std::optional<int64_t> moved_ms, started_ms, unheard_ms, unguarded_ms, running_ms, failing_ms, answered_ms;
    bool was_heard = false;
  };

  int poll_proxy();
  bool has_passed_here() const { return usual_status_ != 0 && usual_status_ < 400; }
  Status wait(int64_t settle_ms);
  // Nothing: it is too early to tell. On the loop's thread.
  std::optional<Status> look(int64_t settle_ms);
  std::optional<Status> look_at_stage(const NodeSummary* told);
  std::optional<Status> look_at_proxy();
  Error too_late(int64_t limit_ms) const;
  bool has_lasted(bool holds, std::optional<int64_t>& since_ms, int64_t time_ms) const;

  const RoleParts& parts_;
  RoleMachine& machine_;
  const std::function<Status()> interruption_;
  std::map<uint64_t, uint64_t> exits_;  // the counts of earlier ones, by their events' ids
  std::unique_ptr<HealthProbe> probe_;  // the loop's
  std::set<uint64_t> lasting_;          // the events that were problems then
  LeasePeer node_;
  int usual_status_ = 0;  // what works_here() has got; 0: nothing
  bool can_go_back_ = false;
  std::string lack_;  // what the last look has missed
  Times times_;
};

}  // namespace litefs

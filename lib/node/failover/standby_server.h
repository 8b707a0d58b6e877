// Lets applications run while this node is the primary, and no longer (node/core/standby_protocol.h).
//
// Each application has a guard, which is another process. The guard ends the application at the deadline that it has
// heard last, so a node that is killed or frozen needs to say nothing. Before the node gives the lease away ahead of
// that deadline, it waits until the guards have hung up.
//
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <list>
#include <memory>
#include <string>
#include <utility>

#include "node/failover/role_parts.h"

namespace litefs {

class StandbyServer {
 public:
  static constexpr size_t kGuardsMax = 64;

  explicit StandbyServer(const RoleParts& parts) : parts_(parts) {}
  // Before the loop runs. Those who may write the databases may connect.
  Status listen();

  // Applications may run until then, by Clock::boottime_ms().
  void set_deadline(int64_t until_ms);
  void start();
  // Kills the applications.
  void end_term();
  // Asks the applications to end, and waits for that. kBusy: a guard does not answer. Not for the loop's thread.
  Status stop();
  // Whether an application has kept failing since the last call, or its guard has left and not come back.
  bool take_failing();

 private:
  struct Guard {
    std::unique_ptr<Stream> stream;
    std::string line{};
    int64_t stop_timeout_ms = -1;  // until its first line
    bool is_active = false;        // it has been told to run
    int64_t stop_until_ms = 0;     // 0: it has not been told to stop
  };

  void accept(std::unique_ptr<Stream> stream);
  void take_line(Guard& guard);
  void tell(Guard& guard);
  void tell_all();

  const RoleParts& parts_;
  std::unique_ptr<Listener> listener_;
  std::list<Guard> guards_;
  int64_t until_ms_ = 0;
  int64_t unguarded_since_ms_ = 0;  // the last guard has left in this term; 0: it has not
  bool is_started_ = false;
  bool is_failing_ = false;
};

}  // namespace litefs

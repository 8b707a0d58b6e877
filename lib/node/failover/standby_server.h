// Lets applications run while this node is the primary, and no longer (node/core/standby_protocol.h).
//
// Each application has a guard, which is another process. The guard halts the application at the deadline that it has
// heard last, so a node that is killed or frozen needs to say nothing. Before the node gives the lease away ahead of
// that deadline, it waits until the guards have confirmed the halt.
//
// If a term ends without a handoff or a stop, the applications are *suspended*: their guards freeze them. Each
// acquisition of the lease has a higher epoch than all before (lease/lease.h). So while this node's epochs follow each
// other without a gap, no other node has held the lease, and the applications may go on. Otherwise they are killed.
//
// An operator may *hold* the applications: they end, and do not start although the node is the primary.
//
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>

#include "node/failover/role_parts.h"

namespace litefs {

class StandbyServer {
 public:
  static constexpr size_t kGuardsMax = 64;

  StandbyServer(const RoleParts& parts, const RoleSettings& settings) : parts_(parts), settings_(settings) {}
  // Before the loop runs. Those who may write the databases may connect.
  Status listen();

  void begin_term(Epoch epoch);
  // Applications may run until then, by Clock::boottime_ms().
  void set_deadline(int64_t until_ms);
  // The node has become the primary. Suspended applications wait for resume().
  void start();
  // Several times a second. Starts the applications that have waited for their files (node/core/files_control.h).
  void start_waiting_guards();
  // Suspends the applications if they may go on later, and kills them otherwise.
  void end_term();
  // Asks the applications to end. Their guards start them again.
  void restart();
  void set_held(bool is_held);

  // Several times a second, and when `lease` has changed. Kills suspended applications that cannot go on.
  void check_suspension(const LeaseState& lease);
  // Kills the applications if they are suspended.
  void abandon(const std::string& why);

  // These five are not for the loop's thread.
  // Before the databases become a replica's. Kills suspended applications that would not survive that.
  void prepare_demotion();
  // After start(). Thaws suspended applications if their databases are as they have left them, and else kills them.
  void resume();
  // Asks the applications to end, and waits for that. kBusy: a guard does not answer.
  Status stop();
  // The same by holding them.
  Status hold();
  // After end_term(). Waits a moment for are_halted().
  void wait_halted();

  // Whether each application has ended or is frozen.
  bool are_halted() const;
  // Whether an application has kept failing since the last call, or its guard has left and not come back.
  bool take_failing();
  bool has_guards() const { return !guards_.empty(); }
  // Whether the application runs under a guard, or is configured to.
  bool is_guarded() const;
  // Whether a guarded application should be answering requests, or be on its way to that.
  bool is_serving() const;
  // Rises at each start of a guarded application.
  uint64_t starts() const { return starts_; }

  // Any thread. The streak rises when the node's terms, so far, are over for good; that is before a suspension ends.
  bool is_suspended() const { return is_suspended_; }
  uint64_t streak() const { return streak_; }
  bool is_held() const { return is_held_; }
  // Rises before the node ends an application.
  uint64_t stops() const { return stops_; }

 private:
  struct Guard {
    std::unique_ptr<Stream> stream;
    uint64_t number = 0;
    std::string line{};
    int64_t stop_timeout_ms = -1;  // until its first line
    bool is_active = false;        // it has been told to run
    bool is_preparing = false;     // it runs a command before the application's own
    int64_t stop_until_ms = 0;     // 0: it has not been told to stop
    int64_t frozen_at_ms = -1;     // the deadline in its last `frozen`
  };

  void accept(std::unique_ptr<Stream> stream);
  void take_line(Guard& guard);
  void tell(Guard& guard);
  void tell_all();
  void end_streak();
  Status end_applications(const std::function<void()>& change);
  bool has_active_guard() const;
  bool may_suspend() const;
  std::string find_unwritten_database() const;
  std::string find_loss(int64_t since_ms) const;

  const RoleParts& parts_;
  const RoleSettings& settings_;
  uint64_t accepted_ = 0;
  std::unique_ptr<Listener> listener_;
  std::list<Guard> guards_;
  Epoch epoch_;  // of this node's last acquisition
  int64_t until_ms_ = 0;
  int64_t unguarded_since_ms_ = 0;           // the last guard has left in this term; 0: it has not
  int64_t suspended_at_ms_ = 0;              // the guards' deadline during a suspension
  std::optional<int64_t> reacquired_at_ms_;  // for the first time in this suspension
  uint64_t starts_ = 0;
  bool is_started_ = false;
  bool is_failing_ = false;
  bool has_had_guard_ = false;
  std::atomic<bool> is_suspended_{false};
  std::atomic<uint64_t> streak_{0};
  std::atomic<uint64_t> stops_{0};
  std::atomic<bool> is_held_{false};
};

}  // namespace litefs

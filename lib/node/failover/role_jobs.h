// The role machine's own thread. It runs what waits for the disk or for peers, one job at a time and in order.
//
// No other thread changes the roles of the databases (DatabaseRoles::align) once the node serves.
//
// Thread rule: any thread, unless a function says otherwise.
#pragma once

#include <atomic>

#include "env/worker_pool.h"
#include "node/failover/role_state.h"

namespace litefs {

class RoleJobs {
 public:
  // How long a change of role waits for transactions under way. Databases that take longer follow later.
  static constexpr int64_t kAlignMs = 100;

  RoleJobs(const RoleParts& parts, const RoleSettings& settings, const RoleState& state)
      : parts_(parts), settings_(settings), state_(state) {}

  void post(std::function<void()> job) { thread_.post(std::move(job)); }
  // Runs the jobs that wait, and drops later ones. By the thread that stops the node.
  void stop() { thread_.stop(); }

  // Has DatabaseRoles::align() called.
  void align_soon();
  // Calls DatabaseRoles::align() until it succeeds, `max_ms` have passed, or a term begins or ends. By a job, or by the
  // thread that starts the node while there is no job yet.
  Status align_for(int64_t max_ms);

 private:
  const RoleParts& parts_;
  const RoleSettings& settings_;
  const RoleState& state_;
  std::atomic<bool> is_aligning_{false};
  WorkerPool thread_{parts_.env.runtime, "roles", 1};
};

}  // namespace litefs

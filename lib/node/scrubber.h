// Verifies the pages of all databases in the background, at a low rate (data.verify-interval), and has damaged ones
// repaired, whoever has found the damage: a replica's are compared with the primary's, and a primary's get single pages
// (primary_repair.h). It also answers other nodes that ask for such pages.
//
// It looks at one database at a time. Thread rule: made before the loop runs, stop() on the loop's thread, destroyed
// after the workers have ended.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/backoff.h"
#include "env/net/loop.h"
#include "env/worker_pool.h"
#include "node/core/node_environment.h"
#include "node/failover/role_machine.h"
#include "node/primary_repair.h"
#include "node/verify_work.h"
#include "repl/peer_server.h"

namespace litefs {

class Scrubber {
 public:
  Scrubber(const PrimaryRepair::Context& context, Store& store, DatabaseCatalog& catalog, const RoleMachine& roles,
           PeerServer& server, Pulse& pulse, int64_t interval_ms);
  void stop();

 private:
  struct Repair {
    int64_t again_ms = 0;  // when it is asked for once more, if the damage is still there
    Backoff replica_pause{std::chrono::minutes(1), std::chrono::hours(1)};
    Backoff primary_pause{std::chrono::seconds(2), std::chrono::minutes(10)};
    std::string damage{};        // as it was then
    uint64_t times_damaged = 0;  // DatabaseInfo's, then
    bool is_replica = false;
  };
  void tick();
  void repair_damaged();
  std::vector<std::shared_ptr<Database>> primary_candidates();
  void work();
  // Whether the present database is finished with.
  bool step();

  const PrimaryRepair::Context context_;
  Store& store_;
  DatabaseCatalog& catalog_;
  const RoleMachine& roles_;
  const int64_t interval_ms_;  // between passes; 0: there are none
  std::atomic<bool> is_working_{false};

  // On the loop's thread.
  std::unique_ptr<Timer> timer_;
  int64_t next_pass_ms_;
  int64_t next_look_at_all_ms_ = 0;
  std::map<std::string, Repair> repairs_;
  std::unique_ptr<PrimaryRepair> primary_repair_;  // one at a time
  std::unique_ptr<PageServer> page_server_;

  // The job's while is_working_, else the loop's.
  std::vector<std::shared_ptr<Database>> left_;  // of this pass
  std::optional<WakingVerifier> verifier_;
  uint64_t tick_bytes_ = 0;  // read in this tick
};

}  // namespace litefs

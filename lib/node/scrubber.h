// Verifies the pages of all databases in the background, at a low rate (data.verify-interval), and has a replica's
// damaged databases compared with the primary's, whoever has found the damage.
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

#include "env/loop.h"
#include "env/worker_pool.h"
#include "node/node_environment.h"
#include "node/verify_work.h"

namespace litefs {

class Scrubber {
 public:
  Scrubber(Node& node, const NodeThreads& threads);
  void stop() { timer_.reset(); }

 private:
  struct Repair {
    int64_t again_ms = 0;  // when it is asked for once more, if the damage is still there
    int64_t pause_ms = 0;
  };
  void tick();
  void repair_damaged();
  void work();
  // Whether the present database is finished with.
  bool step();

  Node& node_;
  const NodeThreads threads_;
  std::atomic<bool> is_working_{false};

  // On the loop's thread.
  std::unique_ptr<Timer> timer_;
  int64_t next_pass_ms_;
  std::map<std::string, Repair> repairs_;

  // The job's while is_working_, else the loop's.
  std::vector<std::shared_ptr<Database>> left_;  // of this pass
  std::optional<WakingVerifier> verifier_;
  uint64_t tick_bytes_ = 0;  // read in this tick
};

}  // namespace litefs

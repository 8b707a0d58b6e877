#include "node/failover/election.h"

#include <utility>

namespace litefs {

void Election::update() {
  const int64_t now_ms = parts_.threads.loop.now_ms();
  const bool yields = !is_forced_ && lease_.roster().nodes.size() > 1 && fitness_.yields(now_ms);
  const bool competes = parts_.elects() && parts_.options.candidate && !state_.is_stopping() &&
                        now_ms >= competes_from_ms_ && !yields && !lease_.is_of_other_cluster();
  if (std::exchange(is_competing_, competes) != competes) lease_.backend().set_candidate(competes);
}

void Election::pause(int64_t pause_ms) {
  competes_from_ms_ = parts_.threads.loop.now_ms() + pause_ms;
  update();
}

void Election::compete_now(bool is_forced) {
  is_forced_ = is_forced;
  competes_from_ms_ = 0;
  update();
}

}  // namespace litefs

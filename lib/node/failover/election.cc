#include "node/failover/election.h"

#include <utility>

namespace litefs {

void Election::update() {
  const int64_t now_ms = parts_.threads.loop.now_ms();
  const bool yields = !is_forced_ && lease_.roster().nodes.size() > 1 && fitness_.yields(now_ms);
  const Roster::Latecomer* const late = lease_.roster().latecomer_at(lease_.self().url);
  const bool stands_aside = yields || (late && late->has_files && !is_forced_);
  const bool competes = parts_.elects() && parts_.options.candidate && !state_.is_stopping() &&
                        now_ms >= competes_from_ms_ && !stands_aside && !lease_.is_of_other_cluster();
  if (std::exchange(is_competing_, competes) != competes) lease_.backend().set_candidate(competes);
  // The primary of a cluster that this one replaces is asked to hand off.
  const uint64_t leased = lease_.observed().note.cluster_id;
  const bool replaces = competes && !state_.holds_lease() && parts_.node.cluster_of_lease(leased) != leased;
  if (std::exchange(is_replacing_, replaces) != replaces) lease_.backend().request(replaces);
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

#include "node/failover/role_jobs.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kAlignPause{1};

}  // namespace

void RoleJobs::align_soon() {
  if (state_.role() == NodeRole::kStarting || is_aligning_.exchange(true)) return;
  post([this] {
    is_aligning_ = false;
    if (parts_.databases.is_due()) static_cast<void>(align_for(0).ok());  // the tick goes on with it
  });
}

// Nothing tells when an application ends its transaction.
Status RoleJobs::align_for(int64_t max_ms) {
  const auto until = parts_.env.runtime.now() + std::chrono::milliseconds(max_ms);
  for (const uint64_t generation = state_.generation();; parts_.env.runtime.sleep_for(kAlignPause)) {
    Status aligned = parts_.databases.align();
    if (aligned.ok()) settings_.changed();
    if (aligned.ok() || generation != state_.generation() || parts_.env.runtime.now() >= until) return aligned;
  }
}

}  // namespace litefs

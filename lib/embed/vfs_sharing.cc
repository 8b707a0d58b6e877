#include "embed/vfs_sharing.h"

#include "db/lifecycle/database_parts.h"
#include "db/lifecycle/promotion.h"
#include "embed/takeover.h"

namespace litefs {

Sharing vfs_sharing() {
  return {.make = [](DatabaseParts& parts) { return std::make_unique<VfsSharing>(parts); }, .may_be_bypassed = true};
}

VfsSharing::VfsSharing(DatabaseParts& parts) : FileSharing(parts) {
  if (env_.shares_directory.now)
    files_.on_name_lost = [&parts]() NO_THREAD_SAFETY_ANALYSIS { parts.removal.keep_unlinked(); };
}

// A closed database cannot be opened meanwhile, because every open asks the node first.
Status VfsSharing::start(Epoch epoch) {
  const bool is_in_use = env_.has_clients && env_.has_clients() && TRY(fence_.is_open_elsewhere());
  return is_in_use ? take_over(epoch) : FileSharing::start(epoch);
}

Status VfsSharing::take_over(Epoch epoch) {
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  TRY(state_.open_files());
  if (epoch.value == 0) return take_over_as_replica();
  if (state_.life.is(Life::kPrimary)) return {};
  if (state_.control().applied_last == 0) return Takeover(parts_).start_primary(epoch);
  // Its owner was a replica, or has died while it became the primary.
  if (!state_.life.is_open()) TRY(Takeover(parts_).start_replica());
  Status begun = Promotion(parts_).begin_capture(epoch);
  if (!begun.ok()) state_.life.on(Life::kBlock, begun.error().message());
  return begun;
}

Status VfsSharing::take_over_as_replica() {
  if (state_.life.is_open()) return {};
  if (state_.control().applied_last != 0 || state_.current().size_pages == 0) {
    return Takeover(parts_).start_replica();
  }
  TRY(Takeover(parts_).cut_waiting_commit());
  Status taken = Takeover(parts_).start_primary(std::max(state_.last_epoch(), Epoch{1}));
  if (!taken.ok()) state_.start_epoch = Epoch();
  return taken;
}

}  // namespace litefs

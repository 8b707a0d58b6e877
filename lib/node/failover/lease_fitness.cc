#include "node/failover/lease_fitness.h"

#include <algorithm>

namespace litefs {
namespace {
// Each search for a successor walks all databases.
constexpr int64_t kSuccessorSearchMs = 1000;
}  // namespace

void LeaseFitness::look(bool has_primary, int64_t now_ms) {
  if (has_primary || had_primary_ms_ == 0) had_primary_ms_ = now_ms;
  unserved_.clear();
  // A database that rests is ready.
  for (const std::shared_ptr<Database>& database : parts_.store.open_ones()) {
    const DatabaseState state = database->state();
    if (state != DatabaseState::kFenced && state != DatabaseState::kStopped) continue;
    unserved_ = database->name();
    return;
  }
  has_handed_off_ = false;
  next_handoff_ms_ = now_ms + kUnfitMinMs;
}

std::string LeaseFitness::next_candidate() {
  const uint64_t own = parts_.node.node().value;
  uint64_t next = own;
  for (const Followers::Follower& one : parts_.followers.all()) {
    const uint64_t id = one.peer.node.value;
    if (one.is_candidate && one.is_synced && (next == own || id - own < next - own)) next = id;  // modulo 2^64
  }
  return next == own ? "" : hex16(next);
}

bool LeaseFitness::take_handoff(int64_t now_ms) {
  if (unserved_.empty() || has_handed_off_ || now_ms < next_handoff_ms_) return false;
  const Positions positions = parts_.positions();
  const std::vector<Followers::Follower> followers = parts_.followers.all();
  const bool has_successor = std::any_of(followers.begin(), followers.end(), [&](const Followers::Follower& one) {
    // Under writes a replica is always a little behind with the other databases. The handoff waits for those.
    const auto wanted = positions.find(unserved_);
    return one.is_candidate && wanted != positions.end() && parts_.followers.has_all(one.peer.node, {*wanted});
  });
  next_handoff_ms_ = now_ms + (has_successor ? kHandoffPauseMs : kSuccessorSearchMs);
  if (has_successor) {
    parts_.env.log.warning("this primary cannot serve a database, and hands off").kv("database", unserved_);
  }
  return has_successor;
}

}  // namespace litefs

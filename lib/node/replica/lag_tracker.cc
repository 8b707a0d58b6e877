#include "node/replica/lag_tracker.h"

#include <iterator>
#include <utility>

namespace litefs {

void LagTracker::heard(const std::string& name, TxId commit) {
  Tracked& tracked = databases_.at(name);
  tracked.commit = commit;
  look_again(tracked);
}

void LagTracker::connected() {
  for (auto& [name, tracked] : databases_) {
    look_again(tracked);
    tracked.is_expected = false;
  }
}

void LagTracker::disconnected() {
  for (auto& [name, tracked] : databases_) look_again(tracked);
}

// What happens to a database that has everything is told by heartbeats, and by look_again(). So a look takes no
// longer for those of which nothing was heard.
void LagTracker::look_again(Tracked& tracked) {
  if (std::exchange(tracked.is_current, false)) tracked.had_all_ms = heard_ms_;
  to_look_at_.insert(&tracked);
}

// What is in the log may wait for connections to an older file.
bool LagTracker::has_applied_all(const Tracked& tracked) {
  const std::shared_ptr<Database> database = tracked.queue->database();
  if (!database) return true;
  const DatabaseInfo info = database->info();
  return info.position == info.received || info.position.txid >= tracked.commit;
}

void LagTracker::look() {
  const ReplicaSession* const session = source_.session();
  looked_ms_ = clock_.monotonic_ns() / 1'000'000;
  const int64_t unheard_ms = session ? session->unheard_ms() : 0;
  const std::optional<int64_t> source_lag_ms = session ? session->source_state().lag_ms : std::nullopt;
  has_all_ = source_lag_ms && session->has_begun_all();
  if (!source_lag_ms) return;
  heard_ms_ = looked_ms_ - *source_lag_ms - (unheard_ms > 2 * kHeartbeatMs ? unheard_ms : 0);
  for (auto it = to_look_at_.begin(); it != to_look_at_.end();) {
    Tracked& tracked = **it;
    const std::optional<ReplicaLag> behind = tracked.queue->is_broken() ? std::nullopt : lag(tracked.queue->name());
    tracked.is_current = tracked.is_expected && behind && behind->transactions == 0 && has_applied_all(tracked);
    if (tracked.is_expected && !tracked.is_current) has_all_ = false;
    it = tracked.is_expected && !tracked.is_current ? std::next(it) : to_look_at_.erase(it);
  }
  if (has_all_) had_all_ms_ = heard_ms_;
}

std::optional<int64_t> LagTracker::lag_ms() const {
  return had_all_ms_ ? std::optional<int64_t>(looked_ms_ - *had_all_ms_) : std::nullopt;
}

std::optional<int64_t> LagTracker::lag_ms(const std::string& name) const {
  auto found = databases_.find(name);
  if (found == databases_.end()) return std::nullopt;
  const Tracked& tracked = found->second;
  if (tracked.is_current) return looked_ms_ - heard_ms_;
  return tracked.had_all_ms ? std::optional<int64_t>(looked_ms_ - *tracked.had_all_ms) : std::nullopt;
}

int64_t LagTracker::missing_transactions() const {
  uint64_t missing = 0;
  for (const auto& [name, tracked] : databases_) {
    const TxId here = tracked.queue->database() ? tracked.queue->database()->info().received.txid : TxId();
    if (tracked.is_expected && tracked.commit > here) missing += tracked.commit.value - here.value;
  }
  return static_cast<int64_t>(missing);
}

std::optional<ReplicaLag> LagTracker::lag(const std::string& name) const {
  const ReplicaSession* const session = source_.session();
  return session ? session->lag(name) : std::nullopt;
}

std::optional<Positions> LagTracker::primary_positions() const {
  Positions positions;
  for (const auto& [name, tracked] : databases_) {
    if (!tracked.is_expected) continue;
    const std::optional<ReplicaLag> behind = lag(name);
    if (!behind) return std::nullopt;
    positions.emplace(name, behind->primary);
  }
  return positions;
}

}  // namespace litefs

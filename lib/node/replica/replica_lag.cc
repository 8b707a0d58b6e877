// ReplicaRole: how old what is read here may be, which is the time since this node was last known to have everything.
//
// It has everything while each database that the primary has begun is where the last heartbeat says, and heartbeats
// come. What is not known counts: silence, a connection that is gone, a database that the primary cannot send or this
// node cannot take. Before it has had everything once since its start, nothing is known.
#include <iterator>
#include <utility>

#include "node/replica/replica_role.h"

namespace litefs {

// What happens to a database that has everything is told by heartbeats, and by the role itself. So a look takes no
// longer for those of which nothing was heard.
void ReplicaRole::look_again(Incoming& incoming) {
  if (std::exchange(incoming.is_current, false)) incoming.had_all_ms = heard_ms_;
  to_look_at_.insert(&incoming);
}

// What is in the log may wait for connections to an older file.
bool ReplicaRole::has_applied_all(const Incoming& incoming) {
  const std::shared_ptr<Database> database = incoming.queue.database();
  if (!database) return true;
  const DatabaseInfo info = database->info();
  return info.position == info.received || info.position.txid >= incoming.commit;
}

void ReplicaRole::look_at_lag() {
  looked_ms_ = clock_.monotonic_ns() / 1'000'000;
  const int64_t unheard_ms = session_ ? session_->unheard_ms() : 0;
  if (session_) heard_ms_ = unheard_ms > 2 * kHeartbeatMs ? looked_ms_ - unheard_ms : looked_ms_;
  bool has_all = session_ && session_->has_begun_all();
  for (auto it = to_look_at_.begin(); it != to_look_at_.end();) {
    Incoming& incoming = **it;
    std::optional<ReplicaLag> lag = incoming.queue.is_broken() ? std::nullopt : this->lag(incoming.queue.name());
    incoming.is_current = incoming.is_expected && lag && lag->transactions == 0 && has_applied_all(incoming);
    if (incoming.is_expected && !incoming.is_current) has_all = false;
    it = incoming.is_expected && !incoming.is_current ? std::next(it) : to_look_at_.erase(it);
  }
  if (has_all) had_all_ms_ = heard_ms_;
}

std::optional<int64_t> ReplicaRole::lag_ms() const {
  return had_all_ms_ ? std::optional<int64_t>(looked_ms_ - *had_all_ms_) : std::nullopt;
}

std::optional<int64_t> ReplicaRole::lag_ms(const std::string& name) const {
  auto found = incoming_.find(name);
  if (found == incoming_.end()) return std::nullopt;
  const Incoming& incoming = found->second;
  if (incoming.is_current) return looked_ms_ - heard_ms_;
  return incoming.had_all_ms ? std::optional<int64_t>(looked_ms_ - *incoming.had_all_ms) : std::nullopt;
}

std::optional<int64_t> ReplicaRole::missing_transactions() const {
  if (!primary_) return std::nullopt;
  uint64_t missing = 0;
  for (const auto& [name, incoming] : incoming_) {
    const TxId here = incoming.queue.database() ? incoming.queue.database()->info().received.txid : TxId();
    if (incoming.is_expected && incoming.commit > here) missing += incoming.commit.value - here.value;
  }
  return static_cast<int64_t>(missing);
}

std::optional<ReplicaLag> ReplicaRole::lag(const std::string& name) const {
  return session_ ? session_->lag(name) : std::nullopt;
}

}  // namespace litefs

#include "web/totals.h"

#include "db/store.h"
#include "node/node.h"

namespace litefs {

void WalSizes::refresh(Node& node) {
  const NodeEnvironment& env = node.environment();
  const int64_t now_ns = env.clock.monotonic_ns();
  const bool sees_all = !all_seen_ns_ || now_ns - *all_seen_ns_ >= kRestingAgeMaxNs;
  if (sees_all) {
    bytes_.clear();
    all_seen_ns_ = now_ns;
  }
  for (const std::shared_ptr<Database>& database : sees_all ? node.store().all() : node.store().open_ones()) {
    const Result<FileInfo> wal = env.files.info(database->paths().wal());
    if (wal.ok() && wal.value().size_bytes != 0) {
      bytes_[database->name()] = wal.value().size_bytes;
    } else {
      bytes_.erase(database->name());
    }
  }
}

uint64_t WalSizes::of(const std::string& database) const {
  const auto found = bytes_.find(database);
  return found == bytes_.end() ? 0 : found->second;
}

bool is_troubled(const DatabaseStatus& database) {
  return database.state != DatabaseState::kReady || !database.detail.empty();
}

size_t count_in_state(const NodeStatus& status, DatabaseState state) {
  size_t count = 0;
  for (const DatabaseStatus& database : status.databases) count += database.state == state;
  return count;
}

uint64_t behind_txids(const PeerStatus& peer) {
  uint64_t behind = 0;
  for (const PeerDatabaseStatus& database : peer.databases) behind += database.behind_txids;
  return behind;
}

Totals totals_of(const NodeReport& report, const WalSizes& wals) {
  Totals totals;
  for (const DatabaseStatus& database : report.status.databases) {
    totals.size_bytes += database.size_bytes;
    totals.log_bytes += database.log_bytes;
    totals.wal_bytes += wals.of(database.name);
    totals.behind_txids += static_cast<uint64_t>(std::max<int64_t>(database.behind_txids.value_or(0), 0));
    totals.behind_bytes += static_cast<uint64_t>(std::max<int64_t>(database.behind_bytes.value_or(0), 0));
    totals.troubled += is_troubled(database);
  }
  for (const auto& [name, states] : report.lost) {
    totals.lost_states += states.size();
    for (const LostState& state : states) totals.lost_bytes += state.size_bytes();
  }
  return totals;
}

}  // namespace litefs

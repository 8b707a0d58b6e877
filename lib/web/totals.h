// The sums over a node's databases, and the sizes of their WALs.
// Thread rule: one thread at a time, which may wait for a disk.
#pragma once

#include "node/core/node_environment.h"
#include "web/report.h"

namespace litefs {

struct Totals {
  uint64_t size_bytes = 0;
  uint64_t log_bytes = 0;
  uint64_t wal_bytes = 0;
  uint64_t behind_txids = 0;
  uint64_t behind_bytes = 0;
  uint64_t troubled = 0;  // databases that are not ready, or have a detail
  uint64_t lost_states = 0;
  uint64_t lost_bytes = 0;
};

// A node may have ten thousand databases at rest. Their WALs are looked at only now and then.
class WalSizes {
 public:
  static constexpr int64_t kRestingAgeMaxNs = 30'000'000'000;

  void refresh(Node& node);
  uint64_t of(const std::string& database) const;

 private:
  std::map<std::string, uint64_t> bytes_;  // of those that are not empty
  std::optional<int64_t> all_seen_ns_;
};

inline int64_t uptime_ms(const NodeMetrics& metrics) { return (stopwatch_ns() - metrics.began_ns) / 1'000'000; }
bool is_troubled(const DatabaseStatus& database);
size_t count_in_state(const NodeStatus& status, DatabaseState state);
// Of all databases together.
uint64_t behind_txids(const PeerStatus& peer);
Totals totals_of(const NodeReport& report, const WalSizes& wals);

}  // namespace litefs

// How old what is read on a replica may be, which is the time since this node was last known to have everything.
//
// It has everything while each database that the primary has begun is where the last heartbeat says, and heartbeats
// come. What is not known counts: silence, a connection that is gone, a database that the primary cannot send or this
// node cannot take. Before it has had everything once since its start, nothing is known. If another replica feeds
// this one, its lag is added.
//
// Thread rule: the loop's thread.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>

#include "env/clock.h"
#include "node/authority/ranking.h"
#include "node/replica/apply_queue.h"
#include "node/replica/replica_source.h"

namespace litefs {

class LagTracker {
 public:
  LagTracker(const ReplicaSource& source, Clock& clock) : source_(source), clock_(clock) {}

  // Tracks the database of this queue from here on. The next three functions need that.
  void add(const ApplyQueue& queue) { databases_[queue.name()].queue = &queue; }
  // Whether the primary has the database, and it is not stopped here.
  void set_expected(const std::string& name, bool is_expected) { databases_.at(name).is_expected = is_expected; }
  // A heartbeat has named the database, and what the primary has committed of it.
  void heard(const std::string& name, TxId commit);
  // The database may not have everything any more.
  void look_again(const std::string& name) { look_again(databases_.at(name)); }
  // A primary has welcomed this node. No database is expected until the primary begins it.
  void connected();
  void disconnected();
  // Another source than the primary has given this node all that was committed by then, on the monotonic clock.
  void had_all_at(int64_t time_ms) { had_all_ms_ = std::max(time_ms, had_all_ms_.value_or(time_ms)); }
  // This node has become the primary.
  void forget() { had_all_ms_.reset(); }

  // Finds out which databases have everything now.
  void look();
  // Whether the last look has found all that the last heartbeat names.
  bool has_all() const { return has_all_; }
  // As of the last look: of the whole node, of one database. Nothing while it is not known.
  std::optional<int64_t> lag_ms() const;
  std::optional<int64_t> lag_ms(const std::string& name) const;
  // In transactions and bytes. Nothing without a connection.
  std::optional<ReplicaLag> lag(const std::string& name) const;
  // What the primary had committed at its last heartbeat, and this node has not; also when the connection is gone.
  int64_t missing_transactions() const;
  // Where the primary's databases stood at its last heartbeat. Nothing: that is not known of all.
  std::optional<Positions> primary_positions() const;

 private:
  struct Tracked {
    const ApplyQueue* queue = nullptr;
    TxId commit{};  // by the last heartbeat
    bool is_expected = false;
    bool is_current = false;              // it has everything, as far as was heard at the last look
    std::optional<int64_t> had_all_ms{};  // else: when it was last known to have everything
  };

  void look_again(Tracked& tracked);
  static bool has_applied_all(const Tracked& tracked);

  const ReplicaSource& source_;
  Clock& clock_;
  std::unordered_map<std::string, Tracked> databases_;
  std::unordered_set<Tracked*> to_look_at_;  // of which it is not known that they have everything
  int64_t looked_ms_ = 0;                    // by the monotonic clock, as the next ones
  int64_t heard_ms_ = 0;                     // of the primary, at the last look
  std::optional<int64_t> had_all_ms_;
  bool has_all_ = false;
};

}  // namespace litefs

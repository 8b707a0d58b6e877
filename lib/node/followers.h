// The replicas that follow this primary, what each has acknowledged, and the commits that wait for them.
//
// Thread rule: any thread. The mutex is a leaf: callbacks are called without it, on the thread that ends the wait.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <unordered_map>

#include "base/mutex.h"
#include "config/durability.h"
#include "node/survey.h"
#include "repl/session_interfaces.h"

namespace litefs {

class Followers {
 public:
  struct Follower {
    LeasePeer peer{};
    bool is_candidate = false;
    bool takes_all = true;
    bool is_synced = false;  // it has said SYNCED, and takes all databases
  };
  // That enough replicas have a transaction.
  struct Need {
    std::string name{};
    TxId txid{};  // 0: that enough are connected
    Durability durability{};
  };
  using Done = std::function<void(const Status&)>;

  explicit Followers(NodeId self) : self_(self) {}

  void joined(const NodeIdentity& replica);
  void left(NodeId replica);
  void synced(NodeId replica);
  // Answers a TXID that the replica is to sync for a waiting commit; 0: none.
  TxId acknowledged(NodeId replica, const std::string& name, TxId received, TxId durable);

  std::vector<Follower> all();
  // Whether that node is this one, or a synced follower that has acknowledged these.
  bool has_all(NodeId node, const Positions& positions);

  // A quorum is a majority of each of these sets: of two while the voters change. None: there is no quorum now.
  void set_voters(std::vector<Voters> sets);
  bool is_met(const Need& need);
  // Calls `done` once, perhaps at once. kTimedOut at the first expire() from `until_ms` on; else the error of close().
  void wait(Need need, int64_t until_ms, Done done);
  bool has_waiting(const std::string& name);
  void expire(int64_t now_ms);
  // From close() to open() every wait ends with this error.
  void open();
  void close(const Error& why);

 private:
  struct Acknowledged {
    TxId received;
    TxId durable;
  };
  struct Replica {
    Follower follower;
    DatabaseFilter filter;
    std::unordered_map<std::string, Acknowledged> databases{};
  };
  struct Waiting {
    Need need;
    int64_t until_ms;
    Done done;
  };

  bool has(NodeId node, const Need& need) const REQUIRES(mutex_);
  bool is_met_locked(const Need& need) const REQUIRES(mutex_);
  // Ends the waits for which `ends` holds.
  void end_waits(const Status& status, const std::function<bool(const Waiting&)>& ends);
  void end_met_waits();

  const NodeId self_;
  Mutex mutex_;
  std::map<NodeId, Replica> replicas_ GUARDED_BY(mutex_);
  std::vector<Voters> voters_ GUARDED_BY(mutex_);
  std::list<Waiting> waiting_ GUARDED_BY(mutex_);  // one for each database that is being written
  Status is_open_ GUARDED_BY(mutex_);
};

}  // namespace litefs

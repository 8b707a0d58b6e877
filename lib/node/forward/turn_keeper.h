// The primary's side of one database's turns (repl/wire_turn.h): who has the write lock, and for how long.
//
// For a turn the database is made a replica's, as for a commit in doubt. That takes SQLite's write lock between two
// transactions, with every front end, and lets this node apply the replica's commits as records.
// Thread rule: as a task of TaskThreads.
#pragma once

#include <deque>
#include <map>
#include <optional>

#include "base/repeat_log.h"
#include "node/failover/role_parts.h"
#include "node/forward/fairness.h"
#include "node/forward/task_threads.h"
#include "repl/wire_turn.h"

namespace litefs {

// Warns if turns keep a database's write lock for a large share of the time, since other writers then fail or wait. It
// outlasts the TurnKeepers, which end between turns. Thread rule: any thread.
class LockShare {
 public:
  explicit LockShare(const Log& log) : repeats_(log) {}

  // The lock has been given back after `held_ms`.
  void add(const std::string& name, int64_t held_ms, int64_t now_ms);

 private:
  Mutex mutex_;  // a leaf
  RepeatLog repeats_ GUARDED_BY(mutex_);
  int64_t until_ms_ GUARDED_BY(mutex_) = 0;  // of the present period
  std::map<std::string, int64_t> held_ms_ GUARDED_BY(mutex_);
};

class TurnKeeper {
 public:
  using Done = std::function<void(const Status&)>;
  struct Context {
    RoleParts parts;
    std::function<void()> reconcile_soon;
    LockShare& share;
  };

  TurnKeeper(const Context& context, std::string name) : context_(context), name_(std::move(name)) {}

  void heard(NodeId replica, wire::Turn said);
  void replica_left(NodeId replica);
  // A writer of this node has found the lock taken. `done` is called when it may be free, or after half a second.
  void wait_for_lock(Done done);
  std::optional<TaskPause> step();
  void stop();

 private:
  using Step = wire::Turn::Step;
  using Time = Runtime::TimePoint;
  struct Asker {
    NodeId node;
    uint64_t id = 0;
    Step wish = Step::kWanted;  // or kWantedNew, or kAsked
    Time since{};
    Position base{};  // with kAsked
  };
  struct Turn {
    Asker holder;
    Epoch epoch;
    Time granted{};
    Time heard{};
    bool is_recalled = false;
    Bytes proposal{};
  };

  Time now() const { return parts_.env.runtime.now(); }
  void tell(const Asker& asker, Step step, const std::string& text = "", const Position& position = {}) const;
  bool leads_in_epoch() const;
  void take_proposal();
  Status commit(const Bytes& record);
  Status replicate(TxId txid, const Durability& durability);
  void tell_outcome(const Asker& asker);
  void watch_turn();
  void end_turn(const std::string& why);
  void grant_next();
  Status take_lock(const Asker& asker);
  Status create();
  void give_lock_back();
  void answer_local_writers();

  const Context& context_;
  const RoleParts& parts_ = context_.parts;
  const std::string name_;
  std::deque<Asker> askers_;
  std::optional<Turn> turn_;
  std::shared_ptr<Database> database_;  // null: this node's own writers may have the lock
  Epoch epoch_;                         // in which the lock was taken
  std::vector<Done> local_writers_;
  Time taken_{};  // when the lock was last taken from this node's writers
  PrimaryFairness fairness_;
};

}  // namespace litefs

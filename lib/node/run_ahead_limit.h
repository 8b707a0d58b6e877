// Bounds how far commits that do not wait may run ahead of their acknowledgement.
//
// Such a commit is *overdue* when it has been unacknowledged for four round trips, and for at least 50 ms. While a
// database has an overdue commit, its further commits wait. For example, a worker that commits ten times a second makes
// only one commit after its primary has been cut off.
//
// 1. The limit notes when each unacknowledged commit was captured.
// 2. If nothing else has had it acknowledged after 25 ms, a *probe* asks the replicas or the backup for it.
// 3. A front end calls admit() before a commit runs ahead. For writers that cannot be asked, the limit has the front
//    end hold SQLite's locks (FrontEnd::hold_unguarded).
//
// Thread rule: any thread that may do disk I/O. Callbacks come on any thread, perhaps during the call.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "node/core/database_relay.h"
#include "node/failover/role_parts.h"

namespace litefs {

class RunAheadLimit final : private NodeWatcher {
 public:
  // Gets the time of Clock::boottime_ms() until which the database's next commits need not ask again.
  using Admitted = std::function<void(const Result<int64_t>& free_until_ms)>;

  RunAheadLimit(RoleParts parts, DatabaseRelay& relay);
  ~RunAheadLimit() override;  // NOLINT(bugprone-exception-escape): only for lack of memory
  RunAheadLimit(const RunAheadLimit&) = delete;
  RunAheadLimit& operator=(const RunAheadLimit&) = delete;
  // From here on, each commit waits for the one before it.
  void stop();

  // In place of CommitGate::commit_later(), for a commit that may run ahead. It waits only while an earlier commit is
  // overdue, for up to the durability's timeout. After an error the commit has not happened, and the front end spoils
  // its frame.
  void admit(const std::shared_ptr<Database>& database, const CommitPoint& point, const Admitted& done);
  // The same, but it blocks.
  Status admit(const std::shared_ptr<Database>& database, const CommitPoint& point);

  // Call this before Followers forgets a replica's acknowledgements. Otherwise a commit that the replica has just
  // acknowledged would become overdue. It does no disk I/O.
  void forget_acknowledged();

 private:
  // Commits that were captured at about the same time.
  struct Batch {
    TxId through;
    int64_t since_ms = 0;
    bool has_unguarded = false;  // a commit that admit() has not let pass
  };
  // Of a database with unacknowledged commits.
  struct Backlog {
    std::deque<Batch> batches;  // the oldest first
    Epoch epoch;
    int64_t sealed_ms = -1;      // batches up to this time get no more commits, as a probe has begun
    int64_t next_probe_ms = 0;   // INT64_MAX: a probe is under way
    int64_t free_until_ms = 0;   // the last time that admit() has answered
    TxId admitted{};             // the last commit that has asked admit()
    bool has_timed_out = false;  // the last probe
  };
  struct Step {
    bool probes = false;
    WriterHold hold = WriterHold::kNone;
  };

  void position_moved(const std::string& name, std::span<const TransactionInfo> steps) override;

  int64_t now_ms() const { return parts_.env.clock.boottime_ms(); }
  bool is_acknowledged(const std::string& name, TxId txid) const;
  int64_t allowed_ms(const std::string& name) const REQUIRES(mutex_);
  Backlog& note(const std::string& name, TxId txid) REQUIRES(mutex_);
  void drop_acknowledged(const std::string& name, Backlog& backlog) REQUIRES(mutex_);
  std::optional<int64_t> try_admit(Database& database);
  void pass(const std::shared_ptr<Database>& database, const CommitPoint& point, int64_t free_until_ms,
            const Admitted& done);
  void watch();
  Step step(const std::string& name, Backlog& backlog, const Database* database) REQUIRES(mutex_);
  void probe(const std::shared_ptr<Database>& database, Epoch epoch);
  void probe_ended(const std::string& name, Epoch epoch, int64_t began_ms, const Status& outcome);

  // So many databases can fsync their logs at once.
  static constexpr size_t kProbeThreadsMax = 4;

  const RoleParts parts_;
  const DurabilityOptions& durability_ = parts_.options.durability;
  DatabaseRelay& relay_;
  const bool is_needed_;

  Mutex mutex_;  // after a database's mutexes; before those of Followers and of the pools
  bool is_stopped_ GUARDED_BY(mutex_) = false;
  bool is_watching_ GUARDED_BY(mutex_) = false;
  std::map<std::string, Backlog> backlogs_ GUARDED_BY(mutex_);
  std::deque<int64_t> round_trips_ms_ GUARDED_BY(mutex_);  // of the last probes

  // These get their threads with the first unacknowledged commit.
  WorkerPool watcher_{parts_.env.runtime, "run-ahead", WorkerPool::Size{.max = 1}};
  WorkerPool probes_{parts_.env.runtime, "run-ahead-probe", WorkerPool::Size{.max = kProbeThreadsMax}};
};

}  // namespace litefs

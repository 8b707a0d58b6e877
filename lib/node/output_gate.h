// Holds what leaves the node until everything that was committed before it has reached its durability level.
//
// Commits run at full speed. The waits that have come while one *round* looks at the databases share the next one:
//
// 1. The application's files go into the archive. The node takes in all databases, captures all that is committed, and
//    records the deletion of removed ones.
// 2. The databases that have moved since they were last confirmed go to the replicas, and to the backup.
// 3. When these have them, and the node still holds the lease of that term, the round's waits succeed.
//
// At the level standby-or-backup the first of the two is enough, and the upload is hurried only if the standby is slow.
//
// Steps 2 and 3 of several rounds overlap, so a wait takes one round trip. After an error the commits may last or not.
// A wait that names a database is about that one alone, and no other holds it up (round_queue.h).
//
// A database that the node cannot read holds back only the waits that may be about a write to it (unreadable_files.h).
// Those go into the next round, until the node has that write or their time is over.
//
// A primary that loses its role keeps the commits that no round has confirmed. It must not show them as a replica.
//
// Thread rule: any thread. Callbacks come on any thread, perhaps during the call.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "env/data_layout.h"
#include "node/core/database_relay.h"
#include "node/failover/primary_tracker.h"
#include "node/failover/role_parts.h"
#include "node/round_queue.h"
#include "node/unreadable_files.h"

namespace litefs {

class OutputGate final : private NodeWatcher {
 public:
  using Done = std::function<void(const Status&)>;
  using Stamp = RoleStamp;
  using Scope = OutputScope;

  OutputGate(RoleParts parts, DatabaseRelay& relay, const PrimaryTracker& tracker);
  ~OutputGate() override;
  // From here on each wait fails.
  void stop();

  // To be taken before an application gets a request.
  Stamp stamp();
  // Whether the node has been a replica since then and was not ahead, so that no output has to wait.
  bool stayed_replica(Stamp since);
  // Whether the stamp's last term has ended in a handoff that has left no commit unconfirmed, and none has followed.
  // What applications have seen meanwhile is then as good as what a replica shows.
  // `name`: only that database counts; empty: all.
  bool has_left_all_confirmed(Stamp since, const std::string& name = "");
  // Before the lease passes: confirms the commits that enough replicas have, or get in a moment. May do disk I/O.
  void confirm_handoff();
  // Whether a response has nothing to wait for. False if that takes a round to find out. Does not wait.
  bool is_clear(Stamp since, const std::string& name = "");
  // kReadOnly: the node has lost its role since the stamp. kTimedOut. `coming`: as in OutputWait.
  void wait(Stamp since, Done done, Scope scope, size_t coming = 0);
  // The same for a writer of one database. If few others wait, its own thread captures, which saves a hand-over. May do
  // disk I/O.
  void wait_as_writer(Stamp since, Done done, Scope scope);
  // Records the deletion of this database, or of all, if the front end has seen its file go. kBusy: not yet.
  Status record_removals(const std::string& name);

 private:
  using Positions = std::vector<std::pair<std::string, Position>>;
  using Gaps = std::vector<UnreadableFiles::Gap>;
  struct Round;
  struct Upload;

  void position_moved(const std::string& name, std::span<const TransactionInfo> steps) override;
  void database_changed(const std::string& name) override;
  void role_changed() override;

  Stamp stamp_locked() REQUIRES(mutex_);
  bool is_term_confirmed() REQUIRES(mutex_);
  void enqueue(OutputWait wait);
  void begin(std::vector<OutputWait> waits);
  void hold_back(Round& round, const Gaps& gaps, int64_t timeout_ms);
  void replicate(const std::shared_ptr<Round>& round);
  Result<Gaps> capture(const Scope& scope);
  Result<Gaps> capture_once(const Scope& scope);
  Positions unconfirmed_positions(const Round& round);
  void replicate_last_commits();
  void list_databases_of_term();
  using IsConfirmed = std::function<bool(Database& database, const Durability& wanted)>;
  void forget_confirmed(const IsConfirmed& is_confirmed);
  bool is_backed_up(Database& database) const;
  bool has_read_all_databases();
  void upload(const std::shared_ptr<Round>& round, const Positions& positions, int64_t timeout_ms, bool or_standby);
  void warn_if_held_up(const Round& round);
  void step_ended(const std::shared_ptr<Round>& round, const Status& status);

  const RoleParts parts_;
  const DurabilityOptions& durability_ = parts_.options.durability;
  DatabaseRelay& relay_;
  const PrimaryTracker& tracker_;
  std::atomic<bool> is_stopping_{false};
  UnreadableFiles unreadable_{parts_.env.files, parts_.store, databases_dir(parts_.options.data_dir) + "/",
                              parts_.options.program.serve.is_on};  // for the rounds about all databases
  // By Clock::monotonic_ns(). Until then is_clear() may go by the last round, which could read all databases.
  // 0 also after is_clear() has found a database busy or not drained.
  std::atomic<int64_t> all_readable_until_ns_{0};

  Mutex removals_mutex_;  // before a database's mutexes. A caller must not overtake one that has taken `changed_`

  Mutex mutex_;                     // a leaf
  Epoch epoch_ GUARDED_BY(mutex_);  // of the last term
  uint64_t terms_ GUARDED_BY(mutex_) = 0;
  int64_t first_term_wall_ms_ GUARDED_BY(mutex_) = 0;
  uint64_t listed_term_ GUARDED_BY(mutex_) = 0;    // whose first round has taken all databases for unconfirmed
  bool is_handed_off_ GUARDED_BY(mutex_) = false;  // the last term, and the node has captured all its commits
  std::map<std::string, TxId> unconfirmed_ GUARDED_BY(mutex_);
  std::set<std::string> changed_ GUARDED_BY(mutex_);  // plain files that may have gone since the last round

  // These get their threads with the first wait.
  RoundQueue rounds_{parts_.env.runtime, [this](std::vector<OutputWait> waits) { begin(std::move(waits)); }};
  WorkerPool uploads_{parts_.env.runtime, "output-backup", WorkerPool::Size{.max = 1}};
};

}  // namespace litefs

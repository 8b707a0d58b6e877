// A replica's side of the node (repl/session_interfaces.h: ReplicaSink): what comes over the connection goes to each
// database's queue (apply_queue.h), which applies it on the worker pool.
//
// Whatever is wrong with one database (its records, its files, the disk) is that database's matter
// (replica_trouble.cc): the primary is told to send no more of it, and asked for it again after a pause that grows with
// each failure. A copy that proves to differ from its primary's is set aside under lost/ and compared.
//
// Limits: kQueueBytesMax of records and pages waiting for the workers, then the connection is not read. Thread rule:
// the loop's thread; the jobs run on workers.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/repeat_log.h"
#include "db/store.h"
#include "env/net/loop.h"
#include "env/worker_pool.h"
#include "node/cluster/survey.h"
#include "node/core/node_file.h"
#include "node/replica/apply_queue.h"
#include "node/replica/catch_up.h"
#include "node/replica/first_sync.h"
#include "repl/replica_connector.h"

namespace litefs {

struct ReplicaRoleOptions {
  NodeIdentity self;  // but for ids and epoch
  // The lease says who is the primary and which cluster it is, and the primary has looked for every transaction.
  bool is_elected = false;
  std::string primary_url;
  // As the configuration names the primary; empty: it names this node. Asked in turns with the other, while neither
  // answers.
  std::string configured_url;
  int64_t primary_wait_ms = 0;
  int64_t reconnect_max_ms = kBackoffMaxMs;
  std::function<void()> welcomed;  // a session has begun
  std::function<void()> ready;  // first_sync() is
  std::function<void()> changed;         // connected() or has_caught_up()
  std::function<void()> source_changed;  // replicas that this one feeds have to begin anew
  std::function<void(const wire::Handoff&)> handoff;
};

// Syncs the logs, and stores that this node has all that the primary of `epoch` began with. Writes to the disk.
Status note_synced(Store& store, NodeFile& node, Epoch epoch);

// It has over 30 functions and 25 fields, as it is the sink of a session: each message of the primary has its own, and
// status asks for the rest.
class ReplicaRole final : public ReplicaSink, private ApplyQueue::Listener {
 public:
  ReplicaRole(Store& store, NodeFile& node, const NodeThreads& threads, Clock& clock, Random& random, const Log& log,
              const ReplicaRoleOptions& options);
  ~ReplicaRole() override;

  // Follows this primary from here on. At first nobody is followed.
  void follow(const std::string& primary_url);
  // For a candidate: takes these databases from a node that has promised its epoch, until leave().
  void fetch(const std::string& url, const std::set<std::string>& names);
  // Whether this node has all that the other one had when the session began.
  bool has_caught_up() const { return session_ && catch_up_.is_done(); }
  // For how long nothing has been taken, or been worked on.
  int64_t still_ms() const { return jobs_ > 0 ? 0 : threads_.loop.now_ms() - moved_ms_; }
  void want_handoff();
  // This node has become the primary.
  void forget_primary();
  // Brings databases that exist at start to where they can be read (attach), in the background.
  void attach_all();
  // What is here of a database is no state of the primary's any more, and it has to be asked what differs.
  void files_changed(const std::string& name, const Error& why) { cannot_take(incoming(name), why, true); }
  void stop();
  // Ends the connection, and follows nobody until follow().
  void leave();
  // On which jobs may still have something to apply.
  std::vector<std::shared_ptr<Strand>> strands() const;
  // Where each database stood when the primary stopped in order, having sent everything. Nothing: it has not.
  const std::optional<Positions>& stopped_at() const { return stopped_at_; }
  // To be called several times a second.
  void tick();
  const FirstSync& first_sync() const { return first_sync_; }

  // Known after the first welcome.
  std::optional<wire::Welcome> primary() const { return primary_; }
  bool connected() const;
  // The primary answers, and the two nodes do not agree that this one follows it: connector_status() says why.
  bool is_refused() const { return !is_accepted_ && connector_->status().refused; }
  // Two nodes that are both primary, which answered at one URL; empty: none.
  const std::string& detail() const { return two_primaries_; }
  ReplicaConnector::Status connector_status() const { return connector_->status(); }
  std::optional<ReplicaLag> lag(const std::string& name) const;
  // Databases that take nothing from the primary now, and why; some may not be in the store.
  std::map<std::string, std::string> troubles() const;
  // What the primary had committed at its last heartbeat, and this node has not; also when the connection is gone.
  std::optional<int64_t> missing_transactions() const;
  // By time (replica_lag.cc), as of the last look: of the whole node, of one database. Nothing while it is not known.
  void look_at_lag();
  std::optional<int64_t> lag_ms() const;
  std::optional<int64_t> lag_ms(const std::string& name) const;

  NodeIdentity identity() override;
  std::vector<wire::DatabaseHeld> databases() override;
  Status session_welcomed(ReplicaSession& session, const wire::Welcome& welcome) override;
  Status primary_has(const wire::DatabasesHeld& page) override;
  void database_started(const DatabaseStart& start) override;
  void permissions(const std::string& name, const Permissions& permissions) override;
  void log_piece(const std::string& name, const IncomingPiece& piece) override;
  void snapshot_begin(const std::string& name, const IncomingSnapshot& snapshot) override;
  void sums_wanted(const std::string& name, const ChecksumRequest& question) override;
  void snapshot_piece(const std::string& name, ByteView bytes) override;
  void snapshot_end(const std::string& name, const Position& consistent_at) override;
  void database_ended(const std::string& name, wire::EndReason reason, const std::string& text) override;
  void primary_position(const std::string& name, const Position&, TxId commit) override;
  void commit(const std::string& name, const wire::Commit& commit) override;
  void handoff(const wire::Handoff& handoff) override { options_.handoff(handoff); }
  void other_replicas(const std::vector<std::string>& urls) override;
  void end_of_read() override;
  void refused(const wire::Refuse& refuse) override;
  void goodbye(const wire::Goodbye& goodbye) override;
  void session_ended(const Status& why) override;

 private:
  // Why a database could not take what came last, and when it is tried again (replica_trouble.cc).
  struct Trouble {
    std::string text{};  // empty: there is none
    ErrorCode code = ErrorCode::kIo;
    int failures = 0;  // in a row
    int64_t failed_ms = 0;
    int64_t pause_ms = 0;
    std::unique_ptr<Timer> retry{};
    bool must_ask = false;  // the primary sends nothing of the database until it is asked
  };
  // A database of the primary's.
  struct Incoming {
    ApplyQueue queue;
    DatabaseId id{};
    wire::SnapshotReason reason = wire::SnapshotReason::kNew;  // of its present start
    Position told{};                      // where this node said that it stands, when the primary decided what to send
    TxId commit{};                        // by the last heartbeat
    bool is_expected = false;             // the primary has it, and it is not stopped here
    bool is_replaced = false;             // by a copy, of which options_.source_changed has not told
    bool is_current = false;              // it has everything, as far as was heard at the last look
    std::optional<int64_t> had_all_ms{};  // else: when it was last known to have everything
    Trouble trouble{};
  };

  // For the primary, among the nodes that may be it.
  struct Search {
    bool is_over = true;        // leave()
    int64_t answered_ms = 0;    // when a primary was there last, or another node was asked
    int64_t redirected_ms = 0;  // when another node has named the primary last
  };

  // Stopped ones included, of which it is not known what they hold.
  size_t count_databases();
  Incoming& incoming(const std::string& name);
  // Null where what comes is of no use.
  ApplyQueue* taking(const std::string& name);
  void show(const std::string& name);
  void finished(Incoming& incoming, const ApplyQueue::Load& load, const Status& done);
  void look_again(Incoming& incoming);
  static bool has_applied_all(const Incoming& incoming);
  void look_whether_caught_up();
  void redirect(const std::string& url);
  // ApplyQueue::Listener
  void queued(const ApplyQueue::Load& load) override;
  void finished(ApplyQueue& queue, const ApplyQueue::Load& load, const std::optional<Status>& done) override;

  // -- replica_trouble.cc
  void cannot_take(Incoming& incoming, const Error& error, bool brought_data);
  void try_again(Incoming& incoming);
  void ask_again(Incoming& incoming);
  void is_well(Incoming& incoming);

  Store& store_;
  NodeFile& node_;
  const NodeThreads threads_;
  Clock& clock_;
  Log log_;
  ReplicaRoleOptions options_;
  FirstSync first_sync_;
  std::map<std::string, Incoming> incoming_;
  std::vector<ApplyQueue*> to_flush_;
  CatchUp catch_up_;
  std::set<std::string> fetched_;  // empty: this is no fetch
  size_t jobs_ = 0;
  int64_t moved_ms_ = 0;
  size_t queued_bytes_ = 0;
  bool paused_ = false;
  bool stopping_ = false;
  std::optional<Positions> stopped_at_;
  ReplicaSession* session_ = nullptr;
  bool is_accepted_ = false;     // and what the primary has was no reason to leave it
  uint64_t session_number_ = 0;  // stream ids begin anew with each session
  std::optional<wire::Welcome> primary_;
  std::string two_primaries_;
  Search search_;
  std::set<Incoming*> to_look_at_;  // of which it is not known that they have everything
  int64_t looked_ms_ = 0;           // by the monotonic clock, as the next ones
  int64_t heard_ms_ = 0;            // of the primary, at the last look
  std::optional<int64_t> had_all_ms_;
  RepeatLog repeats_;
  std::unique_ptr<ReplicaConnector> connector_;
};

}  // namespace litefs

// Takes what the primary sends of each database (repl/session_interfaces.h: DatabaseSink), hands it to the database's
// queue (apply_queue.h), which applies it on the worker pool, and acknowledges what has been applied.
//
// Whatever is wrong with one database (its records, its files, the disk) is that database's matter (apply_retry.h). A
// copy that proves to differ from its primary's is set aside under lost/ and compared.
//
// Limits: kQueueBytesMax of records and pages waiting for the workers, then the connection is not read. Thread rule:
// the loop's thread; the jobs run on workers.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "node/replica/apply_retry.h"
#include "node/replica/catch_up.h"
#include "node/replica/first_sync.h"

namespace litefs {

class DatabaseReceiver final : public DatabaseSink, private ApplyQueue::Listener {
 public:
  // Those that are told what becomes of the databases.
  struct Observers {
    FirstSync& first_sync;
    CatchUp& catch_up;
    LagTracker& lag;
    std::function<void()> progressed;  // catch_up may be done
    std::function<void()> replaced;    // a copy has replaced a database
  };
  DatabaseReceiver(Store& store, const NodeThreads& threads, const ReplicaSource& source, const Log& log,
                   Observers observers, ApplyQueue::Pace pace);
  DatabaseReceiver(const DatabaseReceiver&) = delete;
  DatabaseReceiver& operator=(const DatabaseReceiver&) = delete;

  // Brings databases that exist at start to where they can be read (attach), in the background.
  void attach_all();
  // Has Database::show() called on a worker.
  void show(const std::string& name);
  // What is here of a database is no state of the primary's any more, and it has to be asked what differs.
  void files_changed(const std::string& name, const Error& why) { incoming(name).retry.cannot_take(why, true); }
  // Lists what this node has, for a session that begins, and notes that the primary is told so.
  std::vector<wire::DatabaseHeld> list_held();
  void session_began() { paused_ = is_full_ = false; }
  void session_ended();
  void cancel_retries();

  // For how long nothing has been taken, or been worked on.
  int64_t still_ms() const { return jobs_ > 0 ? 0 : threads_.loop.now_ms() - moved_ms_; }
  void reset_still_ms() { moved_ms_ = threads_.loop.now_ms(); }
  // On which jobs may still have something to apply.
  std::vector<std::shared_ptr<Strand>> strands() const;
  // Databases that take nothing from the primary now, and why; some may not be in the store.
  std::map<std::string, std::string> troubles() const;

  void database_started(const DatabaseStart& start) override;
  void permissions(const std::string& name, const Permissions& permissions) override;
  void log_piece(const std::string& name, const IncomingPiece& piece) override;
  void ahead(const std::string& name, const wire::Ahead& ahead) override;
  void snapshot_begin(const std::string& name, const IncomingSnapshot& snapshot) override;
  void sums_wanted(const std::string& name, const ChecksumRequest& question) override;
  void snapshot_piece(const std::string& name, ByteView bytes) override;
  void snapshot_end(const std::string& name, const Position& consistent_at) override;
  void database_ended(const std::string& name, wire::EndReason reason, const std::string& text) override;
  void primary_position(const std::string& name, const Position&, TxId commit) override;
  void commit(const std::string& name, const wire::Commit& commit) override;
  void end_of_read() override;

 private:
  // A database of the primary's.
  struct Incoming {
    Incoming(const std::string& name, const NodeThreads& threads, ApplyQueue::Listener& listener,
             const ApplyRetry::Context& context, ApplyQueue::Pace pace)
        : queue(name, threads, listener, pace), retry(context, queue) {}

    ApplyQueue queue;
    ApplyRetry retry;
    DatabaseId id{};
    wire::SnapshotReason reason = wire::SnapshotReason::kNew;  // of its present start
    Position told{};  // where this node said that it stands, when the primary decided what to send
    std::optional<Permissions> permissions{};  // as the primary has last told them
    bool is_replaced = false;                  // by a copy, of which Observers::replaced has not told
    bool is_showing = false;                   // such a job waits
  };

  Incoming& incoming(const std::string& name);
  // Null where what comes is of no use.
  ApplyQueue* taking(const std::string& name);
  // Pauses or resumes the session.
  void regulate();
  void yield_turn();
  void finished(Incoming& incoming, const ApplyQueue::Load& load, const Status& done);
  // ApplyQueue::Listener
  void queued(const ApplyQueue::Load& load) override;
  void finished(ApplyQueue& queue, const ApplyQueue::Load& load, const std::optional<Status>& done) override;
  void holds_part(const ApplyQueue::Start& start, TxId txid, uint64_t bytes) override;
  void lost_ahead(const ApplyQueue::Start& start) override;

  Store& store_;
  const NodeThreads threads_;
  const ReplicaSource& source_;
  const Observers observers_;
  const ApplyQueue::Pace pace_;
  Log log_;
  RepeatLog repeats_;
  const ApplyRetry::Context retry_context_;
  std::unordered_map<std::string, Incoming> incoming_;
  std::vector<ApplyQueue*> to_flush_;
  size_t jobs_ = 0;
  int64_t moved_ms_ = 0;
  size_t queued_bytes_ = 0;
  size_t opened_ = 0;     // databases, since the last yield_turn()
  bool is_full_ = false;  // the workers' queue
  bool yields_ = false;   // until the loop's next turn
  bool paused_ = false;
};

}  // namespace litefs

// One database's way from the connection to its files: gathers the records that come, and runs jobs on the database,
// one at a time and in order.
//
// The primary begins to send a database with a DatabaseStart (repl/session_interfaces.h). All that follows until the
// next one builds on what came before it. So when a job fails that brings data, the queue is broken: jobs behind it
// that bring data are dropped, until begin(). Thread rule: the loop's thread; the jobs run on workers. The queue
// outlives them.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "db/store.h"
#include "node/core/node_environment.h"
#include "repl/session_interfaces.h"

namespace litefs {

class AheadFile;

class ApplyQueue {
 public:
  // Which start of the database a job works for.
  struct Start {
    uint64_t session = 0;
    uint32_t stream_id = 0;  // DatabaseStart's; 0: none in this session
    bool operator==(const Start&) const = default;
  };
  // What a job is for.
  struct Load {
    size_t bytes = 0;          // in memory until the job is done
    TxId through{};            // of the last record that it brings: may be acknowledged then
    bool brings_data = false;  // what it brings is lost when it fails, and must be sent again
    bool ends_copy = false;
    bool shows = false;
    bool confirms = false;  // that the database is of the primary's history
    TxId commit{};          // through which it applies
    TxId durable{};         // through which it syncs the log
    Start start{};  // run() sets it
  };
  // Called on the loop's thread. Outlives the queue.
  class Listener {
   public:
    virtual ~Listener() = default;
    // A job waits from here on, until finished() is called for it.
    virtual void queued(const Load& load) = 0;
    // `done`: nothing where the job was dropped.
    virtual void finished(ApplyQueue& queue, const Load& load, const std::optional<Status>& done) = 0;
    // The first `bytes` of the record that is coming are here from an earlier stream.
    virtual void holds_part(const Start& start, TxId txid, uint64_t bytes) = 0;
    // What has come ahead of the next record could not be kept.
    virtual void lost_ahead(const Start& start) = 0;
  };

  // When committed records are applied. Unless that is at once, they are acknowledged first, and applied in batches.
  enum class Pace {
    kAtOnce,
    kSoon,     // writers wait for each acknowledgement
    kStandby,  // no application reads here
  };

  ApplyQueue(std::string name, const NodeThreads& threads, Listener& listener, Pace pace)
      : name_(std::move(name)), threads_(threads), listener_(listener), pace_(pace) {}

  // Finds or makes the database. The functions below that run something need it.
  Status open(Store& store);
  const std::string& name() const { return name_; }
  // Null: its files could not be made yet.
  const std::shared_ptr<Database>& database() const { return database_; }

  // On which the jobs run; null as long as database() is.
  const std::shared_ptr<Strand>& strand() const { return strand_; }

  // The primary begins to send the database: the queue is whole again, and empty.
  void begin(const Start& start);
  // The connection is gone.
  void end_session();
  const Start& start() const { return start_; }

  // Takes a part of a record. True: there are whole ones to be flushed, for the first time since flush().
  bool add(const IncomingPiece& piece);
  // Takes a COMMIT. True: there is something to be flushed, for the first time since flush().
  bool add(const wire::Commit& commit);
  void add(const wire::Ahead& ahead);
  // Passes the gathered records on to a worker.
  void flush();
  void run(Load load, std::function<Status(Database&)> job);
  // Whether the database is a replica's, and no job is about to change it.
  bool is_settled() const;
  // The position of such a database if it is evicted. All that it has is applied and synced.
  std::optional<Position> position_at_rest() const;
  // Tells the listener at once of a job that would have nothing to do. Only at rest, as it would overtake other jobs.
  void pass(Load load);
  // The stream has ended. What has come of a large record or a copy is kept for the next one, unless a job has failed.
  void end_stream();

  bool is_broken() const { return *broken_; }
  void mark_broken() { *broken_ = true; }
  // As is_broken() is for the present start, for a job to ask when it runs.
  std::shared_ptr<const std::atomic<bool>> broken() const { return broken_; }

 private:
  bool add_record(Bytes record);
  void begin_large(ByteView first_piece);
  void add_splice(const wire::LogSplice& splice);
  void flush_splices();
  void drop_ahead();
  void forget_records();
  void apply_soon();
  void apply_deferred();

  const std::string name_;
  const NodeThreads threads_;
  Listener& listener_;
  const Pace pace_;
  std::shared_ptr<Database> database_;
  std::shared_ptr<Strand> strand_;
  size_t jobs_ = 0;  // of run(), that have not finished
  Start start_;
  std::vector<Bytes> records_;  // whole ones
  size_t bytes_ = 0;            // in records_
  std::unique_ptr<Timer> apply_timer_;
  bool is_apply_due_ = false;
  int64_t deferred_ms_ = 0;     // when records last came that are applied later
  uint64_t stream_length_ = 0;  // how often they have come so in quick succession
  bool has_news_ = false;       // records, or a COMMIT
  std::optional<TxId> commit_;  // as the primary has said last; nothing: all
  TxId sync_;
  TxId logged_;  // of the last record that flush() has passed on
  Bytes partial_;               // a record that has come in part
  TxId large_through_;          // that record's TXID
  bool large_ = false;          // that record goes to the disk in pieces
  std::shared_ptr<AheadFile> ahead_;  // only jobs use it. Null: nothing has come ahead of the next record
  std::vector<wire::LogSplice> splices_;  // that have no job yet
  std::shared_ptr<std::atomic<bool>> broken_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace litefs

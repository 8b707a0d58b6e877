// A database of `litefs serve`: applications go on using its file at any time, and tell the node nothing
// (docs/internals/serve.md section 3). Thread rule: as in FileSharing.
#pragma once

#include <functional>
#include <optional>

#include "db/lifecycle/file_sharing.h"
#include "serve/database/lent_file.h"
#include "serve/database/overwritten_file.h"
#include "serve/database/parking.h"
#include "serve/database/plain_start.h"

namespace litefs {

class Database;
struct Options;

Sharing plain_sharing(const Options& options, FileSystem& files, HoldTransactions hold_transactions);

class PlainSharing final : public FileSharing {
 public:
  PlainSharing(DatabaseParts& parts, std::shared_ptr<PlainFiles> plain)
      : FileSharing(parts), plain_(std::move(plain)) {}
  // Only for a database of a node whose sharing is plain_sharing().
  static PlainSharing& of(Database& database);

  Checkpointer& checkpointer() { return checkpointer_; }
  // A connection has closed. If it was the last connection, the file alone is the whole database afterwards.
  Status finish_close();
  // Lets go of a primary's file for a connection with locking_mode=EXCLUSIVE, until that connection has given its lock
  // back; or for a connection that leaves WAL mode, until the last connection has closed.
  // `has_tried`: whether the connection has tried to take the lock. kBusy: there are other connections.
  Status lend_file(const std::function<bool()>& has_tried);
  // What the connections to a replica's file have done since the last call.
  enum class Use { kNoConnection, kIdle, kTransactions };
  // `watches`: false ends the watch, which slows transactions a little.
  Use probe_use(bool watches);

  // kBusy: the state is kFenced and its detail says why, unless the database has no content yet.
  Status start(Epoch epoch) override;
  Status start_announced() override;
  void start_evicted(Epoch epoch) override;
  Status restart_missing() REQUIRES(capture_mutex) override;
  Result<bool> follow_file(bool is_patient) override;
  void wait_until_followable() override { checkpointer_.wait_for_step(); }
  Status take_file_back() REQUIRES(capture_mutex) override;
  Result<bool> take_removal(std::optional<int64_t> seen_ns) REQUIRES(capture_mutex) override;
  // Afterwards the database is pinned, or not started, or a replica's already.
  bool change_role_evicted(bool may_be_changed) REQUIRES(capture_mutex) override;
  Status prepare_demotion() REQUIRES(capture_mutex) override;
  Status stop() REQUIRES(capture_mutex) override;
  bool evict() REQUIRES(capture_mutex) override;
  Status reopen() REQUIRES(capture_mutex) override;

 private:
  // A write to a primary's file that no start has dealt with yet.
  struct Overwrite {
    Position after;
    int64_t seen_ns = 0;
  };

  // The file and its WAL at the last look.
  struct Sighting {
    FileInfo file;
    WalProgress wal;
    Position position;
  };

  // A connection has the file alone. Its commits are those of this primary, whatever the node has become since.
  struct Loan {
    std::function<bool()> has_tried;
    Epoch epoch;
    int64_t began_ns = 0;
  };

  Result<bool> try_finishing_close();
  Result<bool> checkpoint_closed_replica() REQUIRES(capture_mutex);
  Result<bool> try_lending(const std::function<bool()>& has_tried) REQUIRES(capture_mutex);
  bool is_lent() REQUIRES(capture_mutex);
  bool is_kept_locked() REQUIRES(capture_mutex);
  bool is_kept_out_of_wal() REQUIRES(capture_mutex);
  bool is_loan_lasting() REQUIRES(capture_mutex);
  bool takes_locked_new_file(Epoch epoch) REQUIRES(capture_mutex);
  // Opens the database without a pin, so that its log and pages can be read. It stays fenced, and the error says why.
  Error follow_lent_file(Epoch epoch) REQUIRES(capture_mutex);
  // Repeats the step until it answers true. kBusy: it has not in time.
  Status repeat(const std::function<Result<bool>()>& step);
  Status start_replica() REQUIRES(capture_mutex);
  // Lets go of the file, and starts it again. If the file was written in place, a verification tells of the difference.
  // Another file under the name is somebody's purpose, and no damage.
  Status restart(PlainStart::Settings settings, FileChange change) REQUIRES(capture_mutex);
  Status run_start(PlainStart::Settings settings) REQUIRES(capture_mutex);
  Status take_wal_from_overwritten(const FileInfo& as_left) REQUIRES(capture_mutex);
  Status check_not_just_emptied() REQUIRES(capture_mutex);
  Status adopt_before_demotion() REQUIRES(capture_mutex);
  Result<bool> is_file_changed() REQUIRES(capture_mutex);
  Result<bool> is_written_past_wal() REQUIRES(capture_mutex);
  Status take_published_commit() REQUIRES(capture_mutex);
  Result<bool> has_published_commit() REQUIRES(capture_mutex);

  const std::shared_ptr<PlainFiles> plain_;
  Checkpointer checkpointer_{state_, files_, parts_.wal, parts_.applier, plain_->wal_bytes_max};
  Parking parking_{state_, files_, parts_.wal_index, checkpointer_, parts_.replica, plain_};
  LentFile lent_file_{state_, files_, parts_.recorder};
  bool was_started_ GUARDED_BY(capture_mutex) = false;  // in this run of the node
  std::optional<Overwrite> overwrite_ GUARDED_BY(capture_mutex);
  std::unique_ptr<OverwrittenFile> overwritten_ GUARDED_BY(capture_mutex);  // while its connections wait
  std::optional<Sighting> sighting_ GUARDED_BY(capture_mutex);
  std::optional<Loan> loan_ GUARDED_BY(capture_mutex);
  std::optional<int64_t> locked_since_ns_ GUARDED_BY(capture_mutex);   // a new file, by its first connection
  std::optional<int64_t> awaited_since_ns_ GUARDED_BY(capture_mutex);  // a new file, by a demotion
};

}  // namespace litefs

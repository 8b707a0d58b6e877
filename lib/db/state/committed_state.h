// What is captured (on a primary) or applied (on a replica) of one database: its position, with the control file, the
// page sums and the change log that belong to it. All other parts of a database build on this one.
//
// It has many functions, as each of the four has a few that all parts need, and the order between them is kept here.
//
// The position moves in one function, advance(), after the log has the record and before anybody is told. A crash
// between log, page sums and control file is mended from the log at the next start.
//
// Errors: after one that may leave database and log disagreeing the database is stopped (stop_with()): it refuses work
// until it is opened anew.
//
// Thread rule: `mutex` is the database's capture mutex, and REQUIRES(capture_mutex) asks for it. The rest: any thread.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "changelog/change_log.h"
#include "db/state/capture_mutex.h"
#include "db/state/control.h"
#include "db/state/database_environment.h"
#include "db/state/known_damage.h"
#include "db/state/life.h"
#include "db/state/page_hashes.h"
#include "db/state/page_sums.h"
#include "db/state/paths.h"
#include "db/state/shared_pages.h"
#include "db/state/status_board.h"

namespace litefs {

class CommittedState {
 public:
  CommittedState(const DatabaseEnvironment& environment, const std::string& name);

  const DatabaseEnvironment env;
  const DatabasePaths paths;
  StatusBoard status;
  Life life{status};
  CaptureMutex mutex;
  const uint64_t boot_hash;
  KnownDamage known_damage GUARDED_BY(capture_mutex){env.files, paths.damaged()};
  SharedPages shared_pages GUARDED_BY(capture_mutex){env.files, env.log, paths};
  // Keeps the whole database alive, for jobs that outlast a call. Set by its owner.
  std::weak_ptr<CommittedState> self;

  std::atomic<bool> used{true};                            // since this was last asked
  std::function<Status()> wake GUARDED_BY(capture_mutex);  // by usable(), where it rests. Set by its owner

  // The control file is taken from the log, which does not say in which role it was written.
  bool control_rebuilt GUARDED_BY(capture_mutex) = false;
  Epoch epoch GUARDED_BY(capture_mutex);
  // Of a start as a primary, which may have failed, or of a promotion; else 0. Written under the capture mutex.
  std::atomic<Epoch> start_epoch{};
  bool captures() const { return start_epoch.load().value != 0; }
  // On a replica whose control says log_uncommitted: the log's records through this one may be applied.
  TxId commit_through GUARDED_BY(capture_mutex);

  // Reads the control file, and needs no room. The log follows by take_log(), and open_files() before any change.
  Status open() REQUIRES(capture_mutex);
  bool is_open() REQUIRES(capture_mutex) { return control_ && sums_ && log_; }
  // Of a database that could not be made, as far as they have come. What stays is found at the next start.
  void remove_files() REQUIRES(capture_mutex);
  void take_log(std::unique_ptr<ChangeLog> log) REQUIRES(capture_mutex);

  const ControlState& control() REQUIRES(capture_mutex) { return control_->state(); }
  const ControlPoint& current() REQUIRES(capture_mutex) { return control_->state().current; }
  bool control_existed() REQUIRES(capture_mutex) { return control_->existed(); }
  void store(const ControlState& state) REQUIRES(capture_mutex);
  // Runs `change`, which may store(), for an evicted database. The control file is synced when it is next opened: until
  // then nothing is captured.
  Status change_evicted(const std::function<void()>& change) REQUIRES(capture_mutex);
  void amend(const ControlState& state) REQUIRES(capture_mutex) { control_->amend(state); }  // before open_files()
  PageSums& sums() REQUIRES(capture_mutex) { return *sums_; }
  bool has_log() REQUIRES(capture_mutex) { return log_ != nullptr; }
  ChangeLog& log() REQUIRES(capture_mutex) { return *log_; }
  // The position at which the log ends, which the files may not have reached; theirs, where it is empty.
  Position received() REQUIRES(capture_mutex);
  // Through which TXID the log is known to be committed.
  TxId committed() REQUIRES(capture_mutex);
  void set_log_uncommitted(bool uncommitted) REQUIRES(capture_mutex);
  // Tells the observer where log and files stand, for nodes that follow this one. `batch`: what the log has just got.
  void tell_commits(CommitBatch batch = {}) REQUIRES(capture_mutex);
  // The log, for readers that wait for nobody. Null: there is none.
  std::shared_ptr<ChangeLog> log_to_read();

  // The one function in which the position of a started database changes. A start, and the deletion of a stopped
  // database, may also set it by store(). `page_size` 0: as it was. `steps`: the transactions that lead there, if
  // known.
  void advance(const ControlPoint& point, uint32_t page_size = 0, std::span<const TransactionInfo> steps = {})
      REQUIRES(capture_mutex);
  // The same position, at another place in the WAL.
  void move_anchor(const WalAnchor& anchor) REQUIRES(capture_mutex) {
    advance({current().position, current().size_pages, anchor});
  }
  // Before page sums are overwritten that no record of the log brings back. It ends with advance().
  void doubt_sums() REQUIRES(capture_mutex);
  // Doubts the page sums where they should give the position's checksum, and do not: their file was damaged. Reads
  // all of them, the first time that it is called.
  void check_sums() REQUIRES(capture_mutex);
  // Whether a page, whose local bytes become zero, is the captured one.
  bool agrees(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex);
  void publish_status() REQUIRES(capture_mutex);
  void give_id() REQUIRES(capture_mutex);
  // Whether the database is started and not stopped. Wakes it where it rests.
  Status usable() REQUIRES(capture_mutex);
  // As usable(), for an application that is about to write. kBusy: the database is a replica's still, while the node
  // becomes the primary.
  Status writable() REQUIRES(capture_mutex);
  // As usable(), for those who only read the log: they need not wake it.
  Status readable() REQUIRES(capture_mutex);
  Error no_replica_error() const;
  // For a rest: log, page sums and control hold no file, or do so again.
  void close_files() REQUIRES(capture_mutex);
  Status open_files() REQUIRES(capture_mutex);
  Error stop_with(Error error) REQUIRES(capture_mutex);
  // Refuses work from here on, for this reason.
  void stop_for(const Error& why);
  Status sync_all() REQUIRES(capture_mutex);
  // Where no record of the log will tell what is planned, or what has been done.
  Status sync_control() REQUIRES(capture_mutex) { return control_->sync(); }

  Status sync_log() REQUIRES(capture_mutex);
  Status sync_log_later() REQUIRES(capture_mutex);
  // For a caller who finishes it without the mutex, so that commits go on. Null: the log is synced.
  Result<std::shared_ptr<LogSync>> begin_log_sync() REQUIRES(capture_mutex);
  // Answers `written`, the result of adding to the log. Stops a started database whose log takes nothing any more.
  Status stop_if_log_broke(Status written) REQUIRES(capture_mutex);
  Epoch last_epoch() REQUIRES(capture_mutex);
  Result<std::unique_ptr<LogCursor>> last_record() REQUIRES(capture_mutex);
  Result<std::unique_ptr<LogCursor>> last_entry() REQUIRES(capture_mutex);

 private:
  Status sync_role() REQUIRES(capture_mutex);

  std::unique_ptr<Control> control_ GUARDED_BY(capture_mutex);
  bool is_control_unsynced_ GUARDED_BY(capture_mutex) = false;
  std::unique_ptr<PageSums> sums_ GUARDED_BY(capture_mutex);
  std::shared_ptr<ChangeLog> log_ GUARDED_BY(capture_mutex);
  Mutex log_mutex_;  // a leaf
  std::shared_ptr<ChangeLog> log_to_read_ GUARDED_BY(log_mutex_);
  bool sums_checked_ GUARDED_BY(capture_mutex) = false;
};

}  // namespace litefs

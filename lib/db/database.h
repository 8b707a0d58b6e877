// One replicated database: its SQLite files, its change log, its position.
//
// This class is a face: it opens the database, and leads to its parts, each of which has one subject. They
// stand here in the order in which they build on each other; none knows a later one, and none knows this class.
//
// On a primary the database captures: CaptureGate is asked before an application's request takes effect, and finds out
// by WalCapture or JournalCapture what is committed. On a replica it applies: IncomingRecords takes what the primary
// sends into the log, and Applier brings that into the WAL. In both roles the position moves in one function
// (CommittedState::advance()), after the log has the record and before anybody is told.
//
// Errors: after one that may leave database and log disagreeing the database is stopped (state kStopped, detail says
// why): it refuses work until it is reopened. Everything else leaves it usable.
//
// Thread rule: any thread that may do disk I/O. Most functions hold the capture mutex (db/state/capture_mutex.h) for
// that long. Nothing here touches the mount, or waits for a peer. Lock order: client_end(), the capture mutex, the
// parts' own.
#pragma once

#include <memory>
#include <string>

#include "db/apply/incoming_records.h"
#include "db/apply/page_repair.h"
#include "db/capture/capture_gate.h"
#include "db/capture/group_commit.h"
#include "db/capture/prepared_commit.h"
#include "db/lifecycle/lifecycle.h"

namespace litefs {

class Database {
 public:
  // Opens (or makes) the node's own files of this database. Touches no SQLite file. Where they cannot be opened the
  // database is stopped; one that is new has never been, and leaves nothing but the error. kClosed: it holds no
  // files until its start, and has mapped none, which would be half of the time that a start with many takes.
  enum class How { kNew, kExisting, kClosed };
  static Result<std::shared_ptr<Database>> open(const DatabaseEnvironment& environment, const std::string& name,
                                                How how);

  const std::string& name() const { return paths_.name(); }
  const DatabasePaths& paths() const { return paths_; }
  DatabaseInfo info() { return state_.status.info(); }
  DatabaseState state() { return state_.status.state(); }
  DatabaseId id() { return info().id; }
  Position position() { return info().position; }
  bool exists() { return info().size_pages != 0; }  // has at least one page

  // Whether the database is a primary's, or a replica's. One that has not been started may be neither.
  bool captures() const { return state_.captures(); }
  Epoch capture_epoch() const { return state_.start_epoch; }
  bool is_replica() const { return state_.is_replica; }
  // On a replica, to be called every few seconds: where nothing has come since the last call, brings what is in the WAL
  // alone into the database's file. So a copy of that file by itself has all of it.
  void checkpoint_if_quiet();
  bool is_resting() const { return state_.resting; }
  // Captures what was committed before this call, so that the position is exact. That is no use: it neither ends a
  // rest, nor puts one off.
  Status update_position();

  // Refuses work from here on, for this reason.
  void stop_for(const Error& why) { state_.stop_for(why); }
  // Is shown beside the state, which stays: empty, or until the next change of state.
  void set_detail(const std::string& text) { state_.status.set_detail(text); }

  // What applications may see (db/apply/replica_files.h).
  bool attached() const { return replica_.attached() || !state_.awake; }
  bool readable() const { return attached() && replica_.shown(); }
  // Lends WAL_WRITE to a replica's applications, where ReplicaFiles::lends_write_lock() says so.
  void lend_write_lock();

  // On a replica: the primary's file has these (db/files/file_permissions.h).
  void take_permissions(const Permissions& permissions);

  // Held while something is done to the files for another process, which has them locked and may die meanwhile. The
  // process that has them next waits for it: before a journal is played back, and before a WAL is read. Locked before
  // everything else here.
  Mutex& client_end() { return client_end_; }

  // ---- parts ----

  Lifecycle& lifecycle() { return lifecycle_; }
  History& history() { return history_; }
  OpenFiles& files() { return files_; }
  SuperJournal& super_journal() { return super_; }
  JournalCapture& journal() { return journal_; }
  WalIndexUse& wal_index() { return wal_index_; }
  WalCapture& wal() { return wal_; }
  ForeignWrites& foreign_writes() { return foreign_; }
  CaptureGate& gate() { return gate_; }
  PreparedCommit& commit() { return commit_; }
  ReplicaFiles& replica() { return replica_; }
  PageReader& pages() { return pages_; }
  Divergence& divergence() { return divergence_; }
  SnapshotReceiver& snapshot() { return snapshot_; }
  IncomingRecords& records() { return records_; }
  Removal& removal() { return removal_; }
  Adoption& adoption() { return adoption_; }
  Checkpointer& checkpointer() { return checkpointer_; }
  PageRepair page_repair() { return {state_, files_, wal_, foreign_, pages_}; }
  GroupMember group_member() { return {state_, files_, super_, recorder_, journal_}; }

 private:
  Database(const DatabaseEnvironment& environment, const std::string& name) : state_(environment, name) {}

  CommittedState state_;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  Mutex client_end_;

  History history_{state_};
  OpenFiles files_{state_};
  // Of a primary.
  SuperJournal super_{state_, files_};
  TransactionRecorder recorder_{state_, files_};
  JournalCapture journal_{state_, files_, super_, recorder_};
  WalIndexUse wal_index_{state_, files_};
  WalCapture wal_{state_, files_, wal_index_, recorder_, journal_};
  ForeignWrites foreign_{state_, files_, recorder_, journal_, wal_};
  CaptureGate gate_{state_, files_, wal_index_, super_, journal_, wal_, foreign_};
  PreparedCommit commit_{state_, files_, recorder_, journal_, wal_};
  PageReader pages_{state_, files_, journal_, wal_, foreign_};
  // Of a replica, and of a start.
  ReplicaFiles replica_{state_, files_};
  Applier applier_{state_, history_, files_, replica_};
  Divergence divergence_{state_, history_, files_, replica_, applier_};
  SnapshotReceiver snapshot_{state_, files_, replica_, applier_, divergence_};
  IncomingRecords records_{state_, applier_, snapshot_};
  // Of a primary: whole files.
  Removal removal_{state_, files_, recorder_, journal_, applier_};
  Adoption adoption_{state_, files_, recorder_, journal_, removal_};
  // Of plain files.
  Checkpointer checkpointer_{state_, files_, wal_, applier_};
  Parking parking_{state_, files_, wal_index_, checkpointer_, replica_};

  Lifecycle lifecycle_{{state_, files_, super_, recorder_, journal_, wal_, replica_, applier_, divergence_, adoption_,
                        checkpointer_, parking_},
                       wal_index_,
                       foreign_,
                       snapshot_,
                       records_};
};

}  // namespace litefs

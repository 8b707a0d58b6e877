// One replicated database: its SQLite files, its change log, its position.
//
// This class is a face: it opens the database, and leads to its parts, each of which has one subject. None of them
// knows this class.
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

#include "db/apply/page_repair.h"
#include "db/capture/group_commit.h"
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

  const std::string& name() const { return state_.paths.name(); }
  const DatabasePaths& paths() const { return state_.paths; }
  DatabaseInfo info() { return state_.status.info(); }
  DatabaseState state() { return state_.status.state(); }
  DatabaseId id() { return info().id; }
  Position position() { return info().position; }
  bool exists() { return info().size_pages != 0; }  // has at least one page

  // Whether the database is a primary's, or a replica's. One that has not been started may be neither.
  bool captures() const { return state_.captures(); }
  Epoch capture_epoch() const { return state_.start_epoch; }
  bool is_replica() const { return state_.life.is_replica(); }
  // On a replica, to be called every few seconds: where nothing has come since the last call, brings what is in the WAL
  // alone into the database's file. So a copy of that file by itself has all of it.
  void checkpoint_if_quiet();
  bool is_resting() const { return state_.life.is_evicted(); }
  // Captures what was committed before this call, so that the position is exact. That is no use: it neither ends a
  // rest, nor puts one off.
  Status update_position();

  // Refuses work from here on, for this reason.
  void stop_for(const Error& why) { state_.stop_for(why); }
  // Is shown beside the state, which stays: empty, or until the next change of state.
  void set_detail(const std::string& text) { state_.status.set_detail(text); }

  // What applications may see (db/apply/replica_files.h).
  bool attached() const { return parts_.replica.attached() || !state_.life.is_awake(); }
  bool readable() const { return attached() && parts_.replica.shown(); }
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
  FileSharing& sharing() { return *sharing_; }
  History& history() { return parts_.history; }
  OpenFiles& files() { return parts_.files; }
  SuperJournal& super_journal() { return parts_.super; }
  JournalCapture& journal() { return parts_.journal; }
  WalIndexUse& wal_index() { return parts_.wal_index; }
  WalCapture& wal() { return parts_.wal; }
  ForeignWrites& foreign_writes() { return parts_.foreign; }
  CaptureGate& gate() { return parts_.gate; }
  PreparedCommit& commit() { return parts_.commit; }
  ReplicaFiles& replica() { return parts_.replica; }
  PageReader& pages() { return parts_.pages; }
  Divergence& divergence() { return parts_.divergence; }
  SnapshotReceiver& snapshot() { return parts_.snapshot; }
  IncomingRecords& records() { return parts_.records; }
  WriterLoan& loan() { return parts_.loan; }
  Proposals proposals() { return {state_, parts_.files, parts_.applier}; }
  Removal& removal() { return parts_.removal; }
  Adoption& adoption() { return parts_.adoption; }
  Checkpointer& checkpointer() { return parts_.checkpointer; }
  PageRepair page_repair() { return {state_, parts_.files, parts_.wal, parts_.foreign, parts_.pages}; }
  GroupMember group_member() { return {state_, parts_.files, parts_.super, parts_.recorder, parts_.journal}; }

 private:
  Database(const DatabaseEnvironment& environment, const std::string& name);

  DatabaseParts parts_;
  CommittedState& state_ = parts_.state;
  Mutex client_end_;
  const std::unique_ptr<FileSharing> sharing_;
  Lifecycle lifecycle_{parts_, *sharing_};
};

}  // namespace litefs

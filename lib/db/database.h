// One replicated database: its SQLite files, its change log, its position.
//
// This class is a face: it opens the database, and leads to its parts, each of which has one subject. None of them
// knows this class. The parts are only declared here, so that an edit of one recompiles only the files that use it.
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

#include "base/mutex.h"
#include "db/state/paths.h"
#include "db/state/status_board.h"

namespace litefs {

class Adoption;
class CaptureGate;
class CommittedState;
class Divergence;
class FileSharing;
class ForeignWrites;
class History;
class IncomingRecords;
class JournalCapture;
class Lifecycle;
class OpenFiles;
class PageReader;
class PageRepair;
class PreparedCommit;
class Proposals;
class Removal;
class ReplicaFiles;
class SnapshotReceiver;
class SpillReader;
class SuperJournal;
class WalCapture;
class WalIndexUse;
class WriterLoan;
struct DatabaseParts;
struct GroupMember;

class Database {
 public:
  // Opens (or makes) the node's own files of this database. Touches no SQLite file. Where they cannot be opened the
  // database is stopped; one that is new has never been, and leaves nothing but the error. kClosed: it holds no
  // files until its start, and has mapped none, which would be half of the time that a start with many takes.
  enum class How { kNew, kExisting, kClosed };
  static Result<std::shared_ptr<Database>> open(const DatabaseEnvironment& environment, const std::string& name,
                                                How how);
  ~Database();

  const std::string& name() const;
  const DatabasePaths& paths() const;
  DatabaseInfo info();
  DatabaseState state();
  DatabaseId id() { return info().id; }
  Position position() { return info().position; }
  bool exists() { return info().size_pages != 0; }  // has at least one page

  // Whether the database is a primary's, or a replica's. One that has not been started may be neither.
  bool captures() const;
  Epoch capture_epoch() const;
  bool is_replica() const;
  // On a replica, to be called every few seconds: where nothing has come since the last call, brings what is in the WAL
  // alone into the database's file. So a copy of that file by itself has all of it.
  void checkpoint_if_quiet();
  bool is_resting() const;
  // Captures what was committed before this call, so that the position is exact. That is no use: it neither ends a
  // rest, nor puts one off.
  Status update_position();

  // Refuses work from here on, for this reason.
  void stop_for(const Error& why);
  // Is shown beside the state, which stays: empty, or until the next change of state.
  void set_detail(const std::string& text);

  // What applications may see (db/apply/replica_files.h).
  bool attached() const;
  bool readable() const;
  // Lends WAL_WRITE to a replica's applications, where ReplicaFiles::lends_write_lock() says so.
  void lend_write_lock();

  // On a replica: the primary's file has these (db/files/file_permissions.h).
  void take_permissions(const Permissions& permissions);

  // Held while something is done to the files for another process, which has them locked and may die meanwhile. The
  // process that has them next waits for it: before a journal is played back, and before a WAL is read. Locked before
  // everything else here.
  Mutex& client_end() { return client_end_; }

  // ---- parts ----

  Lifecycle& lifecycle() { return *lifecycle_; }
  FileSharing& sharing() { return *sharing_; }
  History& history();
  OpenFiles& files();
  SuperJournal& super_journal();
  JournalCapture& journal();
  WalIndexUse& wal_index();
  WalCapture& wal();
  ForeignWrites& foreign_writes();
  CaptureGate& gate();
  PreparedCommit& commit();
  ReplicaFiles& replica();
  PageReader& pages();
  SpillReader spill();
  Divergence& divergence();
  SnapshotReceiver& snapshot();
  IncomingRecords& records();
  WriterLoan& loan();
  Proposals proposals();
  Removal& removal();
  Adoption& adoption();
  PageRepair page_repair();
  GroupMember group_member();

 private:
  Database(const DatabaseEnvironment& environment, const std::string& name);

  const std::unique_ptr<DatabaseParts> parts_;
  CommittedState& state_;
  Mutex client_end_;
  const std::unique_ptr<FileSharing> sharing_;
  const std::unique_ptr<Lifecycle> lifecycle_;
};

}  // namespace litefs

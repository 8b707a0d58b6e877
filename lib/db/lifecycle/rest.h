// A database that nobody uses rests: it has given back all that it held open, and is nothing but its entry. Whoever
// needs its page sums, its log's end or its files next wakes it (CommittedState::usable()). The log can be read, and
// the status asked for, while it rests.
//
// A plain file keeps its locks while it rests (db/plain/parking.h). The rest of this comment is about a mount.
//
// The databases of a mount can rest, as there the node is asked before anybody opens one. On a primary a database may
// rest when no application has its file open, no hot journal lies beside it, and all of it is captured; a WAL that was
// left there stays. On a replica the node is the WAL's writer: it may rest when nobody else has the wal-index open, and
// all of the log is applied.
//
// The node's locks go with the files (docs/internals/architecture.md section 12). So a program may write the real file
// past the mount while the database rests. The file is then not as it was noted, and is compared as a whole: what
// differs becomes one transaction on a primary, and on a replica what it is after a change while the node was stopped.
// Where such a program was killed, what it has left is recovered as at a start. As long as one has the file locked, the
// database goes on resting.
//
// Thread rule: under the capture mutex.
#pragma once

#include "db/apply/incoming_records.h"
#include "db/capture/foreign_writes.h"
#include "db/plain/parking.h"

namespace litefs {

class Rest {
 public:
  Rest(CommittedState& state, OpenFiles& files, SuperJournal& super, TransactionRecorder& recorder,
       JournalCapture& journal, WalCapture& wal, ForeignWrites& foreign, ReplicaFiles& replica, Applier& applier,
       IncomingRecords& records, Parking& parking)
      : state_(state),
        env_(state.env),
        paths_(state.paths),
        files_(files),
        super_(super),
        recorder_(recorder),
        journal_(journal),
        wal_(wal),
        foreign_(foreign),
        replica_(replica),
        applier_(applier),
        records_(records),
        parking_(parking) {}

  // Whether it rests now.
  bool begin() REQUIRES(capture_mutex);
  // At a start, where nothing need be open: whether the database can rest at once, as all is as a rest or a clean stop
  // has left it. Else it has to be recovered.
  bool begin_at_start(bool replica) REQUIRES(capture_mutex);
  // Opens everything again. kDiverged: the files were changed meanwhile, and must be recovered.
  // kBusy: a program uses the real file, or the node has no descriptor left.
  Status end() REQUIRES(capture_mutex);
  // After that recovery has failed on a primary: the next end() tries again. Answers why the database rests.
  Error go_on(const Error& why) REQUIRES(capture_mutex);

  // Whether the database's file is open on the mount, which tells. On a primary only applications open it.
  void set_file_open(bool open) { file_open_ = open; }

  bool is_file_open() const { return file_open_; }
  // Whether the role has changed during the rest. The files follow at its end, as they would at a start.
  bool has_other_role() REQUIRES(capture_mutex);

 private:
  bool begin_if_idle() REQUIRES(capture_mutex);
  void clear_journal_stamp() REQUIRES(capture_mutex);
  bool is_settled() REQUIRES(capture_mutex);
  bool is_as_left(bool replica) REQUIRES(capture_mutex);
  void rest() REQUIRES(capture_mutex);
  bool park() REQUIRES(capture_mutex);
  bool primary_is_idle() REQUIRES(capture_mutex);
  bool wal_is_idle() REQUIRES(capture_mutex);
  bool replica_is_idle() REQUIRES(capture_mutex);
  void close_files() REQUIRES(capture_mutex);
  Result<bool> needs_recovery() REQUIRES(capture_mutex);
  Status open_as_primary() REQUIRES(capture_mutex);
  Status open_as_replica() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  SuperJournal& super_;
  TransactionRecorder& recorder_;
  JournalCapture& journal_;
  WalCapture& wal_;
  ForeignWrites& foreign_;
  ReplicaFiles& replica_;
  Applier& applier_;
  IncomingRecords& records_;
  Parking& parking_;
  std::atomic<bool> file_open_{false};
  // That a primary's applications have left, with frames.
  std::optional<FileInfo> wal_at_rest_ GUARDED_BY(capture_mutex);
  // The end of a replica's WAL up to which its frames are in the file. The index forgets that in a rest.
  std::optional<WalAnchor> in_file_ GUARDED_BY(capture_mutex);
};

}  // namespace litefs

// How the node shares one database's files with applications. Each front end has its own subclass, which starts,
// evicts, reopens and stops a database. This class has the steps that the subclasses have in common.
// Its defaults are for a front end that is asked before applications open a file, and that evicts nothing.
// What the other parts have to know of the front end is in Sharing (db/state/sharing.h).
//
// An evicted database has given back all that it held open. Whoever needs its page sums, its log's end or its files
// next reopens it (CommittedState::usable()). The log can be read, and the status asked for, meanwhile.
//
// Thread rule: any thread that may do disk I/O; the capture mutex is taken where REQUIRES does not ask for it.
#pragma once

#include <atomic>
#include <functional>

#include "db/files/fence.h"

namespace litefs {

struct DatabaseParts;

class FileSharing {
 public:
  explicit FileSharing(DatabaseParts& parts);
  virtual ~FileSharing() = default;

  // Starts the database as a primary's in `epoch`, or as a replica's if that is 0. Idempotent. kBusy: call again.
  virtual Status start(Epoch epoch);
  // Starts a database that a replica's primary has named.
  virtual Status start_announced() { return start(Epoch()); }
  // Starts a database that needs no recovery, and leaves it evicted. Does nothing to any other.
  virtual void start_evicted(Epoch /*epoch*/) {}
  // Starts a database that was stopped for lack of its file, as a replica's: another node is about to send it.
  virtual Status restart_missing() REQUIRES(capture_mutex);
  // Follows what other programs have done to a plain file: reopens the database for their commits, and starts it anew
  // if the file was made, replaced, overwritten or removed. Answers whether that has moved the position. kBusy: call
  // again; the message says why. `is_patient`: a file that was written a moment ago is left alone.
  virtual Result<bool> follow_file(bool /*is_patient*/) { return false; }
  // Returns when the work that has made follow_file() answer kBusy has ended, if that work is the node's own.
  virtual void wait_until_followable() {}
  // Deals with a primary's file that has lost its name past the front end: deletes or stops the database. Answers
  // whether it has. `seen_ns`: as in Removal::take_unlinked().
  virtual Result<bool> take_removal(std::optional<int64_t> seen_ns) REQUIRES(capture_mutex);
  // Captures what was committed to a lent file. kBusy: the connection still has it.
  virtual Status take_file_back() REQUIRES(capture_mutex) { return {}; }
  // As in NotedRemoval.
  bool has_noted_removal() const { return files_.noted_removal.exists(); }
  std::optional<Position> take_noted_removal();
  // Prepares an evicted database for its other role, without opening it. False: it has to be opened.
  virtual bool change_role_evicted(bool /*may_be_changed*/) REQUIRES(capture_mutex) { return false; }
  virtual Status prepare_demotion() REQUIRES(capture_mutex) { return {}; }
  // Of an open database: drains or finishes, syncs the log, and records a clean stop.
  virtual Status stop() REQUIRES(capture_mutex);

  // Evicts an open database if nobody uses it. Answers whether it has.
  virtual bool evict() REQUIRES(capture_mutex) { return false; }
  // Also recovers what was changed meanwhile. kBusy: a program uses the real file, or the node has no descriptor left.
  virtual Status reopen() REQUIRES(capture_mutex) { return open_own_files(); }

  std::atomic<bool> is_file_open{false};  // on the mount, which tells
  std::atomic<bool> is_on_loan{false};    // and for so long that the node compares the whole file
  // By Clock::monotonic_ns(). Such a comparison has recorded all that was committed before this time.
  std::atomic<int64_t> copied_ns{0};

 protected:
  // Behind the fence, in place of a recovery. False: the database needs one.
  virtual bool begin_evicted(bool /*as_replica*/) REQUIRES(capture_mutex) { return false; }
  Status forget_missing() REQUIRES(capture_mutex);
  Status record_stop() REQUIRES(capture_mutex);
  // Whether nothing is under way or in doubt that control would have to tell a start of.
  bool is_settled() REQUIRES(capture_mutex);
  // Whether the files are as this node has left them in that role, so that a recovery would find nothing.
  bool is_as_left(bool replica, bool may_have_wal) REQUIRES(capture_mutex);
  bool evict_if(const std::function<bool()>& is_idle) REQUIRES(capture_mutex);
  // Ends a start that leaves the database evicted.
  void take_role_evicted(bool replica) REQUIRES(capture_mutex);
  Status open_own_files() REQUIRES(capture_mutex);
  // After a reopening that has failed: the next one tries again. Answers why the database is evicted.
  Error stay_evicted(const Error& why) REQUIRES(capture_mutex);

  DatabaseParts& parts_;
  CommittedState& state_;
  OpenFiles& files_;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  Fence fence_{state_, files_};

 private:
  void become_evicted() REQUIRES(capture_mutex);
  void close_files() REQUIRES(capture_mutex);
};

}  // namespace litefs

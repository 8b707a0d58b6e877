// The files of a database that this node writes itself: it is the WAL's writer, puts whole files in place and removes
// them, and says whether applications may see what is there (node/replica/first_sync.h decides that).
//
// Thread rule: any thread may ask what is attached and shown; the rest is under the capture mutex.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "db/apply/snapshot_load.h"
#include "db/apply/wal_users.h"
#include "db/files/open_files.h"
#include "db/files/outgoing_file.h"

namespace litefs {

class ReplicaFiles {
 public:
  ReplicaFiles(CommittedState& state, OpenFiles& files)
      : state_(state), env_(state.env), paths_(state.paths), files_(files) {}

  bool attached() const { return attached_; }
  // Whether another file waits for connections from before the node's start (check_beginners()).
  bool is_held() const { return is_held_; }
  // Whether applications may see the database. A primary's is shown from its start, a replica's from show() on.
  bool shown() const { return shown_; }
  // What is here is a state that the primary had while this node was connected, though the node has been started since.
  bool was_shown() const { return was_shown_; }
  Status show();
  void set_shown(bool shown) { shown_ = shown; }
  // At a start as a replica. `from_primary`: what was shown before is still what is here.
  void take_shown(bool from_primary) REQUIRES(capture_mutex);
  // At a start while other processes read the database, and go on.
  void keep_shown() REQUIRES(capture_mutex);
  // Applications have read it while this node was the primary.
  void go_on_showing() REQUIRES(capture_mutex);
  // What is here now, or comes next, does not continue what was shown.
  void forget_shown() REQUIRES(capture_mutex);

  // The node is starting: no front end has the files.
  void set_offline(bool offline) REQUIRES(capture_mutex) { offline_ = offline; }
  // Becomes the WAL's writer, when the database exists and this is not yet so.
  Status attach_writer() REQUIRES(capture_mutex);
  Result<std::unique_ptr<WalWriter>> open_writer(uint32_t page_size) REQUIRES(capture_mutex);
  Result<std::unique_ptr<WalWriter>> open_writer(uint32_t page_size, std::unique_ptr<LockClient> locks);
  // The position is the one that the writer has found.
  void use_writer() REQUIRES(capture_mutex);
  void end_writer() REQUIRES(capture_mutex);

  WalUsers& wal_users() { return wal_users_; }
  bool lends_write_lock() { return attached_ && wal_users_.wants_lock_lent(); }
  bool is_on_loan() const { return wal_users_.has_loan(); }

  // kBusy: no other file may take the database's place now. Asked before a copy is written, and again at its end.
  Status check_beginners();
  // The file is empty, and `locks` keep its connections out. It is filled, and not replaced.
  void keep_empty_file(std::unique_ptr<LockClient> locks) REQUIRES(capture_mutex) { next_locks_ = std::move(locks); }
  // Makes the copy the database's file. Connections on an older file get an error at their next statement.
  Status rename_into_place(SnapshotLoad& copy) REQUIRES(capture_mutex);
  // Goes on with a replacement that was planned before a crash.
  Status finish_replacement() REQUIRES(capture_mutex);
  // Removes the database, which is deleted at this position.
  Status remove_files(const Position& after) REQUIRES(capture_mutex);

 private:
  // Renames the loaded file to the database's name. Where its owner does not follow from the primary's, it is that
  // of the database that was there, else that of DATA/db. What lay beside that database is removed.
  Status put_file_in_place() REQUIRES(capture_mutex);
  // Poisons the wal-index, and lets go of the files.
  Status stop_connections(OutgoingFile& outgoing) REQUIRES(capture_mutex);
  Status try_put_file_in_place(const FileInfo* like, OutgoingFile& outgoing) REQUIRES(capture_mutex);
  // `path` is the file that has the database's name, or is about to get it.
  Status take_next_locks(const std::string& path) REQUIRES(capture_mutex);
  Status put_plain_file_in_place() REQUIRES(capture_mutex);
  Status fill_empty_file(const FileInfo& there) REQUIRES(capture_mutex);
  Status keep_stray_file() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  WalUsers wal_users_;
  std::atomic<bool> is_held_{false};
  std::atomic<bool> attached_{false};
  std::atomic<bool> shown_{false};
  std::atomic<bool> was_shown_{false};
  bool offline_ GUARDED_BY(capture_mutex) = false;
  // Keeps writers from a file that is being put in place, until the next writer has the locks.
  std::unique_ptr<LockClient> next_locks_ GUARDED_BY(capture_mutex);
};

}  // namespace litefs

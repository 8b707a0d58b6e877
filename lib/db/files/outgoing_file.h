// Takes a database's file away from the connections that have it open, while the node removes or replaces it. Each of
// them finishes its transaction and then gets errors, none of which says that the database is damaged.
//
// A connection that has read nothing yet opens -wal and -shm by their names, at any later time. With those of the next
// database it would mix the pages of two files. Only a lock on the old file stops SQLite before it does that.
//
//   1. The wal-index is poisoned. It keeps its name, so a connection that begins to read gets SQLITE_CANTOPEN.
//   2. The caller takes the name from the file. A successor comes without the old WAL, and stays locked until the end.
//   3. Connections get a moment to fail and close, which spares them the wait for a lock.
//   4. If the file is still open, it is locked until it is closed (retired_files.h). Its header makes SQLite refuse it,
//      in case the node ends first.
//   5. -wal and -shm are removed.
//
// Control must have the plan, by which the next start finishes these steps after a crash. A mount itself hides the next
// database's files from old connections, so there only steps 1 and 5 are done, before the file loses its name.
//
// It lives for one removal or replacement. Thread rule: under the capture mutex.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "db/files/open_files.h"

namespace litefs {

class OutgoingFile {
 public:
  // The length of step 3, if connections stay open.
  static constexpr int64_t kCloseMaxMs = 200;
  // How long a connection may take from its lock on the file to opening -shm.
  static constexpr int64_t kAttachMaxMs = 50;
  // The same where its locks show that it is on that way, as on a busy machine.
  static constexpr int64_t kSeenAttachMaxMs = 3000;

  OutgoingFile(CommittedState& state, OpenFiles& files) REQUIRES(capture_mutex);

  // Whether steps 2 to 4 apply: applications open the file themselves, it has content, and it has no other name.
  bool is_exposed() const { return file_ || successor_; }
  // Step 1.
  Status poison() REQUIRES(capture_mutex);
  // Before step 2: removes what must not be beside the name once the file has lost it.
  Status prepare_removal() REQUIRES(capture_mutex);
  Status prepare_replacement() REQUIRES(capture_mutex);
  // Keeps connections from the file at `path` for as long as this lives.
  Status lock_successor(const std::string& path);
  // Leaves out steps 3 and 5, as an application may make the next database as soon as the name is free.
  Status lock_and_remove_companions() REQUIRES(capture_mutex);
  // Steps 3 to 5. If the file is still open and has been moved, `unname` is to put a copy in its place.
  Status finish(const std::function<void()>& unname = nullptr) REQUIRES(capture_mutex);

 private:
  // Polls, as nothing tells of a close or an unlock. False: the time is over.
  bool wait_until(int64_t max_ms, const std::function<bool()>& is_done) const;
  void lock();
  // Whether a process has locked the file for reading, and has yet to open -shm.
  Result<bool> is_attaching();
  Status retire(const std::function<void()>& unname) REQUIRES(capture_mutex);
  Status spoil();

  CommittedState& state_;
  OpenFiles& files_;
  std::unique_ptr<File> file_;
  std::unique_ptr<File> index_;  // with DMS, so that no connection takes itself for the first and undoes the poison
  std::unique_ptr<File> successor_;
  bool is_locked_ = false;
};

// After a crash between steps 2 and 5 of a replacement: removes the former file's wal-index.
Status remove_outgoing_index(CommittedState& state, OpenFiles& files) REQUIRES(capture_mutex);

}  // namespace litefs

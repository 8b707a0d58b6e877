// The SQLite files of one database as the node has them open, and what can be read from them: pages, the header, the
// journal, and whether anybody has written the database since it was at rest.
//
// The database itself is open read-only, or through the pin. On a mount the node also keeps it locked (guard()). `tail`
// follows the WAL that applications write; `writer` is set where the node itself is the WAL's writer, as on a replica.
// `pin` is set for a primary's plain file.
//
// Thread rule: under the capture mutex, but for the functions without REQUIRES, which any thread may call.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "db/files/file_permissions.h"
#include "db/files/file_place.h"
#include "db/files/noted_removal.h"
#include "db/files/wal_tail.h"
#include "db/state/committed_state.h"
#include "db/state/directories.h"
#include "sqlite/header.h"
#include "sqlite/journal.h"
#include "sqlite/wal_pin.h"
#include "sqlite/wal_writer.h"

namespace litefs {

// All of SQLite's lock bytes in a database's file, from kPendingByte on.
inline constexpr uint64_t kAllLockBytes = kSharedFirst + kSharedSize - kPendingByte;

// kInvalid: the file is no SQLite database.
Result<DatabaseHeader> read_database_header(File& file);
// Opens the wal-index that applications see, for writing. `is_locked`: as in DatabaseObserver::shared_index().
Result<std::unique_ptr<File>> open_shared_index(const CommittedState& state, bool is_locked = false);

class OpenFiles {
 public:
  explicit OpenFiles(CommittedState& state)
      : tail(state.env, state.paths),
        permissions(state),
        place(state.env.files, state.paths),
        state_(state),
        env_(state.env),
        paths_(state.paths) {}

  std::shared_ptr<File> file GUARDED_BY(capture_mutex);  // null: not opened yet, or there is none
  WalTail tail GUARDED_BY(capture_mutex);
  std::unique_ptr<WalWriter> writer GUARDED_BY(capture_mutex);
  std::shared_ptr<WalPin> pin GUARDED_BY(capture_mutex);  // a checkpoint that is under way shares it
  FilePermissions permissions;
  FilePlace place GUARDED_BY(capture_mutex);
  NotedRemoval noted_removal;
  // Is called before open() lets go of a `file` to which the database's name leads no more. May be null.
  std::function<void()> on_name_lost;
  // The running primary has found the name without a file, and has recorded nothing since.
  bool was_unlinked GUARDED_BY(capture_mutex) = false;

  // Opens `file` where the name leads to another one than before. Answers what is there under the name now.
  Result<FileInfo> open() REQUIRES(capture_mutex);
  // Locks the real file of a mount's database against everybody but the node and the kernel. An error: the file is
  // there, and not locked.
  Status try_guard() REQUIRES(capture_mutex);
  // Tries that lock for a database that is in use. A failure is logged, and the database goes on without.
  void guard() REQUIRES(capture_mutex);
  void end_guard() REQUIRES(capture_mutex) {
    guard_.reset();
    guarded_inode_ = 0;
  }
  // Stops the database where somebody has put another file in the place of the guarded one: page sums, WAL and open
  // connections are all of the former. The next start takes it as after a change while the node was stopped. Waits for
  // the capture mutex only then. Who replaces the file within the node ends the guard first.
  void stop_if_replaced();
  // The file with this inode has the guarded one's content, and may take its place; 0: none may.
  void expect_file(uint64_t inode) REQUIRES(capture_mutex) { expected_inode_ = inode; }

  // Whether the front end captures only with a pin, and there is none.
  bool lacks_pin() const REQUIRES(capture_mutex) { return env_.sharing.pins_wal && !pin; }
  // The same, or another program has written, replaced or removed the pinned file.
  Result<bool> lacks_pinned_file() REQUIRES(capture_mutex);
  // Raises the pin's bar, if the configuration wants one for this database.
  void bar_writers() REQUIRES(capture_mutex);

  // Lets go of everything but what `writer` has.
  void close() REQUIRES(capture_mutex) {
    file.reset();
    end_guard();
    pin.reset();
    tail.forget();
  }

  // Reads the newest image of a page that is captured (primary) or applied (replica), with local bytes as they are.
  // False: the database has no bytes there.
  Result<bool> read_current_page(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex);
  // As `file` has it; zeros beyond its end.
  Status read_file_page(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex);
  // Nothing where the file is empty or missing.
  Result<std::optional<DatabaseHeader>> read_file_header() REQUIRES(capture_mutex);
  // Of `file`, which is open.
  Result<std::optional<DatabaseHeader>> read_header() REQUIRES(capture_mutex);

  // Whether there is a WAL that has frames.
  bool in_wal_mode() REQUIRES(capture_mutex);
  // What the file's header says. As a database is born, too; not what has no header of SQLite's.
  bool in_rollback_mode() REQUIRES(capture_mutex);
  // Says in the header which mode the database is in; replicas keep it in WAL mode. No connection has a lock.
  enum class Mode { kRollback, kWal };
  Status write_mode(Mode mode) REQUIRES(capture_mutex);

  // Remembers what the database file looks like while no transaction and no WAL is pending, so that a later start can
  // tell that nobody changed it. `synced`: all of it is on the device, so that the note counts after a power cut, too.
  void note_at_rest(bool synced) REQUIRES(capture_mutex);
  bool at_rest_as_noted() REQUIRES(capture_mutex);
  // Brings the database file to the device. False: it could not be done, or there is none.
  bool sync() REQUIRES(capture_mutex) { return open().ok() && file->sync().ok(); }

  Result<bool> journal_is_hot_now();
  // The transaction in flight that has a hot journal, as far as it has been synced. Reads all of the journal.
  Result<std::optional<JournalIndex>> open_journal();
  // Whether all journaled pages are as the journal has them.
  Result<bool> transaction_undone() REQUIRES(capture_mutex);

  // Whether this many bytes more can be written. kNoSpace: not now.
  Status check_room(uint64_t size_bytes);
  // Removes the database's file. By now its name may be a directory's, which has other databases: that stays.
  Status remove_file();
  // Brings the removal of the database's file to the device.
  Status sync_removal();
  // Removes -wal, -shm and -journal. With `until_ns` (since 1970) what is younger stays, unless it was followed.
  Status remove_companions(std::optional<int64_t> until_ns = {}) REQUIRES(capture_mutex);
  DatabaseDirectories directories();

 private:
  bool replaces_guarded(const FileInfo& there) const;
  Error stop_as_replaced() REQUIRES(capture_mutex);
  std::optional<uint32_t> read_change_counter() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  FileInfo file_at_open_ GUARDED_BY(capture_mutex);  // its inode stays its own while `file` has it open
  std::unique_ptr<File> guard_ GUARDED_BY(capture_mutex);
  std::atomic<uint64_t> guarded_inode_{0};  // 0: none. Written under the capture mutex
  std::atomic<uint64_t> expected_inode_{0};
};

}  // namespace litefs

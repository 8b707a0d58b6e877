// Brings a plain file into WAL mode, by SQLite's own locks, while applications may be using it.
//
// Thread rule: under the capture mutex.
#pragma once

#include <memory>
#include <optional>

#include "db/capture/super_journal.h"
#include "serve/database/plain_files.h"

namespace litefs {

// It lives for one start of a database.
class WalSwitch {
 public:
  static constexpr int64_t kSettledAfterMs = 100;

  struct Settings {
    bool may_switch = true;
    // Leaves a file alone that was written a moment ago: it may be a copy on its way, or about to be renamed, or its
    // writer may have no busy timeout.
    bool is_patient = false;
    // Gives way to a connection that has just chosen a rollback journal.
    bool was_lent = false;
  };
  WalSwitch(CommittedState& state, SuperJournal& super, PlainFiles& plain, Settings settings)
      : env_(state.env), paths_(state.paths), super_(super), plain_(plain), settings_(settings) {}

  // Afterwards the file is a whole database in WAL mode, and stays so while this object holds its SHARED lock.
  // kNotFound: there is no file, or an empty one. kInvalid: it is no database. kUnsupported: it is in another
  // mode, and may not be switched, or it has page checksums. kBusy: not now; the message says why.
  Status run() REQUIRES(capture_mutex);
  // After run(). kBusy: `opened` is another file, which has been renamed over the one that was switched.
  Status check_same_file(const FileInfo& opened);
  // After run(), once the node has its wal-index: a static program may begin transactions again.
  void release_transactions() { held_.reset(); }

 private:
  Status check_settled();
  Status check_lock_directory();
  Status hold_transactions();
  Result<bool> wait_unlocked(int tries_max);
  Result<DatabaseHeader> read_header();
  Status lock_out_all();
  Status roll_back_journal() REQUIRES(capture_mutex);
  Status finish_switch();

  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  SuperJournal& super_;
  PlainFiles& plain_;
  const Settings settings_;
  std::shared_ptr<void> held_;  // as in PlainFiles::hold_transactions
  std::unique_ptr<File> file_;  // its locks end with it
};

// Puts WAL mode into the header of a whole database, which no connection can write meanwhile. Does not sync.
// kUnsupported: the file has page checksums, and is left as it is.
Status write_wal_mode(File& file, const DatabaseHeader& header);

}  // namespace litefs

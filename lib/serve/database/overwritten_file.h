// Lets open connections go on with a primary's file that another program has overwritten in place, as `cp` does.
//
// With a rollback journal SQLite would notice that by the file's header. In WAL mode it only looks at the wal-index, so
// it would mix the new pages with its cache, with the WAL's frames and with the former size.
//
//   1. Writers are locked out, while the pin still keeps checkpoints from the file.
//   2. The WAL is emptied. If the file lacked some of its commits, it is kept in DATA/rejected first.
//   3. The caller drops the pin. Transactions wait until the file is whole, or all connections have closed.
//   4. The file gets the connections' WAL mode, and the wal-index tells them to drop their caches.
//
// A crash before step 2 leaves a file that was overwritten while no node ran. A later one leaves it without a WAL.
//
// It lives for one overwrite, and its locks end with it. Thread rule: under the capture mutex.
#pragma once

#include <memory>
#include <set>

#include "db/state/committed_state.h"
#include "sqlite/wal_checkpoint.h"

namespace litefs {

class OverwrittenFile {
 public:
  // For so long an emptied file is left alone, because `cp` begins that way.
  static constexpr int64_t kEmptiedPatienceMs = 2000;

  // Step 1, for a file whose time or size is not `as_left` any more. Null: the WAL fits the file, as after `touch`.
  // A few other pages may be damage, so they count only if that costs no commit. kBusy: a connection is writing.
  static Result<std::unique_ptr<OverwrittenFile>> lock(CommittedState& state, const FileInfo& as_left)
      REQUIRES(capture_mutex);
  // Step 2.
  Status empty_wal() REQUIRES(capture_mutex);
  // Steps 3 and 4. A file that stays empty becomes a database without tables. kBusy: not yet.
  // `is_patient`: as in WalSwitch::Settings.
  Status finish(bool is_patient);
  // Whether finish() has found the file settled, and connections go on with it.
  bool has_resumed() const { return has_resumed_; }

 private:
  enum class Difference : uint8_t { kNone, kNoTreePages, kFewPages, kCopy };

  OverwrittenFile(CommittedState& state, const FileInfo& as_left) : state_(state), as_left_(as_left) {}

  Result<bool> is_index_foreign();
  Result<Difference> find_difference() REQUIRES(capture_mutex);
  Result<bool> is_wal_unused();
  Result<bool> has_own_wal() REQUIRES(capture_mutex);
  Result<WalProgress> read_index();
  Result<std::set<Pgno>> pages_in_frames(uint32_t first, uint32_t last);
  Status lock_writers();
  void keep_wal(bool is_captured);
  Status put_in_wal_mode(bool is_patient);

  CommittedState& state_;
  const DatabaseEnvironment& env_ = state_.env;
  const DatabasePaths& paths_ = state_.paths;
  const FileInfo as_left_;
  std::unique_ptr<File> file_;
  std::unique_ptr<File> wal_;
  std::unique_ptr<File> shm_;
  bool has_resumed_ = false;
};

}  // namespace litefs

// Records the commits to a file that is lent to connections with a rollback journal or with exclusive locking
// (preload/exclusive_lock.h).
//
// Nothing tells which pages they write. So the node reads the whole database, and the pages that differ become one
// transaction. A small file is read under SQLite's SHARED lock, while commits wait. Any other reading takes no lock,
// and counts only if the file is not written meanwhile. In WAL mode only a checkpoint writes it.
//
// Thread rule: under the capture mutex.
#pragma once

#include <cstdint>
#include <tuple>

#include "db/capture/on_disk.h"

namespace litefs {

class LentFile {
 public:
  // Reading more under the lock would outlast the busy timeouts of the application's connections.
  static constexpr uint64_t kLockedReadingBytesMax = uint64_t{256} << 20;

  LentFile(CommittedState& state, OpenFiles& files, TransactionRecorder& recorder)
      : state_(state), files_(files), recorder_(recorder) {}

  // Records what has changed, if a comparison is due. The database is open as a primary's, and has no pin.
  // An error: the comparisons have been failing for some seconds, or none has succeeded yet.
  Status capture() REQUIRES(capture_mutex);
  // When the last comparison that has succeeded began.
  int64_t copied_ns() const { return copied_ns_; }
  // For the end of a loan.
  void forget();

 private:
  Result<bool> lock_for_reading(File& file) const;
  Status check_no_open_transaction(const FileInfo& file, bool is_locked) REQUIRES(capture_mutex);
  Status compare() REQUIRES(capture_mutex);
  Status record_difference(const OnDisk& disk, PageSource& source, bool is_file_same) REQUIRES(capture_mutex);

  CommittedState& state_;
  OpenFiles& files_;
  TransactionRecorder& recorder_;
  std::tuple<uint32_t, int64_t> compared_;  // the file's change counter and time
  WalAnchor compared_wal_;
  int64_t due_ns_ = 0;
  int64_t copied_ns_ = 0;
  int64_t excused_until_ns_ = 0;  // failures before this time are not told
  Status outcome_;
};

}  // namespace litefs

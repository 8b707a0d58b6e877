// Records the commits to a lent file whose connections have chosen a rollback journal (preload/exclusive_lock.h).
//
// Nothing tells which pages they write. So the node reads the whole file under SQLite's SHARED lock, and the pages that
// differ become one transaction. Commits wait meanwhile, which limits the file's size and how often it is read.
//
// Thread rule: under the capture mutex.
#pragma once

#include <cstdint>
#include <tuple>

#include "db/capture/transaction_recorder.h"

namespace litefs {

class JournaledFile {
 public:
  JournaledFile(CommittedState& state, OpenFiles& files, TransactionRecorder& recorder)
      : state_(state), files_(files), recorder_(recorder) {}

  // Records what has changed, if a comparison is due. The database is open as a primary's, and has no pin.
  // An error: the last comparison has failed.
  Status capture() REQUIRES(capture_mutex);

 private:
  Status lock_for_reading(File& file);
  Status compare() REQUIRES(capture_mutex);
  Status record_difference(uint32_t page_size, Pgno size_pages) REQUIRES(capture_mutex);

  CommittedState& state_;
  OpenFiles& files_;
  TransactionRecorder& recorder_;
  std::tuple<uint32_t, int64_t> compared_;  // the file's change counter and time
  int64_t due_ns_ = 0;
  Status outcome_;
};

}  // namespace litefs

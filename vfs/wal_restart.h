// Keeps the WAL short among writers whose commits wait.
//
// SQLite restarts a WAL only if a checkpoint has copied all of it, and nobody reads it. But the next writer of the
// queue (preload/writer_queue.h) commits before the checkpoint ends, and a commit that waits (confirmation.h) still has
// its read lock. So a writer that finds the WAL long, and is not alone, runs a RESTART checkpoint on a connection of
// its own. That holds new writers back until the others are done.
//
// Thread rule: the connection's.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include "vfs/binding.h"

namespace litefs {

// Whether the database file has all of the WAL's frames. `index` is the wal-index's first block.
bool is_all_backfilled(const volatile void* index);

class WalRestart {
 public:
  void write_locked() { began_ = std::chrono::steady_clock::now(); }
  // `index` is the wal-index's first block.
  void write_unlocked(volatile void* index);
  // After the wait of a commit that has given that lock back.
  void wait_ended(volatile void* index);
  // When the connection holds no lock of the wal-index any more. A failure only leaves the WAL as it is.
  void run_if_due(volatile void* index, Binding& binding, const std::string& database) noexcept;

 private:
  std::chrono::steady_clock::time_point began_;
  uint32_t own_frames_ = 0;  // of the WAL, after this connection's write. 0: there was none
  bool has_met_writer_ = false;
};

}  // namespace litefs

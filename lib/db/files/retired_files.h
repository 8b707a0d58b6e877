// The former files of databases that connections still have open. The node keeps each one, and so its lock on it, until
// they are closed (outgoing_file.h). Thread rule: any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>

#include "base/mutex.h"
#include "env/clock.h"
#include "env/file.h"

namespace litefs {

class RetiredFiles {
 public:
  // Each takes a descriptor. Beyond this the oldest is let go.
  static constexpr size_t kFilesMax = 128;
  // For how long a file is kept if the kernel does not tell whether it is open.
  static constexpr int64_t kUnknownKeptMs = 10'000;

  explicit RetiredFiles(Clock& clock) : clock_(clock) {}

  void add(std::unique_ptr<File> file);
  bool is_empty();
  // Lets go of those that are closed, which gives their room back to the disk.
  void trim();

 private:
  struct Entry {
    std::shared_ptr<File> file;
    int64_t since_ns = 0;
  };

  Clock& clock_;
  Mutex mutex_;
  std::deque<Entry> entries_ GUARDED_BY(mutex_);  // the oldest first
};

}  // namespace litefs

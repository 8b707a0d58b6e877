// The former files of databases that connections still have open. The node keeps each one, and so its lock on it, until
// they are closed (outgoing_file.h). Thread rule: any thread.
#pragma once

#include <cstddef>
#include <deque>
#include <memory>

#include "base/mutex.h"
#include "env/file.h"

namespace litefs {

class RetiredFiles {
 public:
  // Each takes a descriptor. Beyond this the oldest is let go.
  static constexpr size_t kFilesMax = 128;

  void add(std::unique_ptr<File> file);
  bool is_empty();
  // Lets go of those that are closed, which gives their room back to the disk.
  void trim();

 private:
  Mutex mutex_;
  std::deque<std::shared_ptr<File>> entries_ GUARDED_BY(mutex_);  // the oldest first
};

}  // namespace litefs

#include "db/files/retired_files.h"

#include <utility>

#include "env/sole_opener.h"

namespace litefs {

void RetiredFiles::add(std::unique_ptr<File> file) {
  MutexLock lock(mutex_);
  if (entries_.size() == kFilesMax) entries_.pop_front();
  entries_.push_back({std::move(file), clock_.monotonic_ns()});
}

bool RetiredFiles::is_empty() {
  MutexLock lock(mutex_);
  return entries_.empty();
}

void RetiredFiles::trim() {
  // Freeing a large file takes long, so the last reference goes after the mutex.
  std::deque<Entry> before;
  MutexLock lock(mutex_);
  before = entries_;
  std::erase_if(entries_, [this](const Entry& entry) {
    const bool is_recent = clock_.monotonic_ns() - entry.since_ns < kUnknownKeptMs * 1'000'000;
    return !is_open_elsewhere(*entry.file).value_or(is_recent);
  });
}

}  // namespace litefs

#include "db/files/retired_files.h"

#include <utility>

#include "changelog/page_codec.h"
#include "env/sole_opener.h"
#include "sqlite/locks.h"

namespace litefs {
namespace {

// If the kernel does not tell, the lock stays, and the file gives its room back once no transaction reads it. Its first
// page stays too, as SQLite would remove the next database's WAL beside an empty file.
bool may_be_open(File& file) {
  const std::optional<bool> is_open = is_open_elsewhere(file);
  if (is_open) return *is_open;
  const Result<FileInfo> info = file.info();
  if (!info.ok() || info.value().links != 0 || info.value().size_bytes <= kPageBytesMax) return true;
  const Result<bool> is_read = file.is_locked(kSharedFirst, kSharedSize);
  if (is_read.ok() && !is_read.value()) static_cast<void>(file.truncate(kPageBytesMax).ok());
  return true;
}

}  // namespace

void RetiredFiles::add(std::unique_ptr<File> file) {
  MutexLock lock(mutex_);
  if (entries_.size() == kFilesMax) entries_.pop_front();
  entries_.push_back(std::move(file));
}

bool RetiredFiles::is_empty() {
  MutexLock lock(mutex_);
  return entries_.empty();
}

void RetiredFiles::trim() {
  // Freeing a large file takes long, so that happens outside the mutex.
  std::deque<std::shared_ptr<File>> files;
  {
    MutexLock lock(mutex_);
    files = entries_;
  }
  for (const std::shared_ptr<File>& file : files) {
    if (may_be_open(*file)) continue;
    MutexLock lock(mutex_);
    std::erase(entries_, file);
  }
}

}  // namespace litefs

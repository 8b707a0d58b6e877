#include "files/mapped_files.h"

#include <algorithm>
#include <ctime>
#include <filesystem>

namespace litefs {
namespace {

constexpr uint64_t kMappedBytesMax = uint64_t{128} << 20;
constexpr int64_t kMappingsEveryMs = 1000;
// The looks take one part in this many of a processor.
constexpr int64_t kIdleLookShare = 500;
constexpr int64_t kAwaitedLookShare = 20;

// Readers write these too, and the first user of a store makes them anew.
bool is_shared_memory(const std::string& path) {
  return path.ends_with("/lock.mdb") || path.ends_with("-lock") || path.ends_with("-shm") || path.ends_with(".lck");
}

}  // namespace

void MappedFiles::look(bool is_awaited, bool in_any_case) {
  const int64_t pause_ms =
      is_awaited ? cost_us_ * kAwaitedLookShare / 1000 : std::max(kMappingsEveryMs, cost_us_ * kIdleLookShare / 1000);
  if (!application_ || (!in_any_case && steady_ms() < looked_ms_ + pause_ms)) return;
  const std::clock_t began = std::clock();
  const std::set<std::string> files = application_->mapped_files();
  all_.clear();
  for (const FileTree::Root& root : tree_.roots()) {
    std::error_code missing;
    const std::string top = std::filesystem::canonical(root.path, missing);
    for (auto [at, end] = range_below(files, top); !missing && at != end; ++at) {
      const std::string path = root.key + at->substr(top.size());
      if (!is_shared_memory(path) && !tree_.is_left_out(path, false) && tree_.use_of(path) == FileTree::Use::kOrdinary)
        all_.insert(path);
    }
  }
  small_.clear();
  too_large_.clear();
  for (uint64_t room_bytes = kMappedBytesMax; const std::string& path : all_) {
    const Result<std::optional<FileStamp>> stamp = tree_.stamp(path);
    const uint64_t size_bytes = stamp.ok() ? stamp.value().value_or(FileStamp()).size_bytes : 0;
    if (size_bytes > room_bytes) {
      too_large_ = path;
    } else {
      small_.insert(path);
      room_bytes -= size_bytes;
    }
  }
  cost_us_ = (std::clock() - began) * 1'000'000 / CLOCKS_PER_SEC;
  looked_ms_ = steady_ms();
}

}  // namespace litefs

#include "fuse/databases/refusal_log.h"

namespace litefs {

namespace {

// The same refusal within this time is logged once.
constexpr auto kSameRefusal = std::chrono::seconds(1);
constexpr size_t kRefusalsMax = 64;

}  // namespace

Status RefusalLog::refused(const FileName& file, Status status) {
  if (status.ok()) return status;
  {
    // SQLite asks three times, for writing, for reading, and to say what is wrong.
    const std::string what = file.text() + ": " + status.error().message();
    const auto now = std::chrono::steady_clock::now();
    MutexLock lock(mutex_);
    std::erase_if(refusals_, [&](const auto& last) { return now - last.second >= kSameRefusal; });
    if (!refusals_.insert_or_assign(what, now).second) return status;
    if (refusals_.size() > kRefusalsMax) refusals_.erase(what);
  }
  log_.warning("request refused").kv("file", file.text()).error(status.error());
  return status;
}

}  // namespace litefs

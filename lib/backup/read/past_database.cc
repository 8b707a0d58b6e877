#include "backup/read/past_database.h"

#include <algorithm>
#include <list>

#include "changelog/page_ranges.h"

namespace litefs {
namespace {

constexpr size_t kKeptRangeBytes = 32u << 20;

class ReplayedDatabase final : public PastDatabase {
 public:
  ReplayedDatabase(Runtime& runtime, std::shared_ptr<const Replay> replay, ReplayAgain again)
      : runtime_(runtime), info_(replay->info()), again_(std::move(again)), replay_(std::move(replay)) {}

  const Info& info() const override { return info_; }

  Result<size_t> read(uint64_t offset_bytes, MutableByteView out) override {
    const uint64_t range_bytes = uint64_t{kRangePages} * info_.page_size;
    size_t done = 0;
    for (; done < out.size() && offset_bytes < info_.size_bytes() - done;) {
      const uint64_t at = offset_bytes + done;
      const std::shared_ptr<const Bytes> pages = TRY(range(static_cast<uint32_t>(at / range_bytes)));
      const size_t count = std::min<uint64_t>(out.size() - done, pages->size() - at % range_bytes);
      std::memcpy(&out[done], pages->data() + at % range_bytes, count);
      done += count;
    }
    return done;
  }

  Status restore(File* file, const RestoreProgress& progress) override {
    return restore_ranges(
        runtime_, info_, [this](Replay::Ranges ranges, const Replay::TakeRange& take) { return make(ranges, take); },
        file, progress);
  }

 private:
  struct Kept {
    uint32_t range = 0;
    std::shared_ptr<const Bytes> pages;
  };

  std::shared_ptr<const Replay> replay() {
    MutexLock lock(mutex_);
    return replay_;
  }

  Status make(Replay::Ranges ranges, const Replay::TakeRange& take) {
    for (;;) {
      const std::shared_ptr<const Replay> used = replay();
      Status made = used->make(ranges, take);
      if (made.ok() || made.error().code() != ErrorCode::kNotFound) return made;
      MutexLock turn(replanning_);
      if (replay() != used) continue;
      std::shared_ptr<const Replay> fresh = TRY(again_(made.error()));
      MutexLock lock(mutex_);
      replay_ = std::move(fresh);
    }
  }

  Result<std::shared_ptr<const Bytes>> range(uint32_t number) {
    {
      MutexLock lock(mutex_);
      const auto found =
          std::find_if(kept_.begin(), kept_.end(), [&](const Kept& kept) { return kept.range == number; });
      if (found != kept_.end()) {
        kept_.splice(kept_.begin(), kept_, found);
        return found->pages;
      }
    }
    std::shared_ptr<const Bytes> made;
    TRY(make({number, 1}, [&](uint32_t, ByteView pages, Checksum) {
      made = std::make_shared<const Bytes>(pages.begin(), pages.end());
      return Status();
    }));
    MutexLock lock(mutex_);
    kept_.push_front({number, made});
    if (kept_.size() * kRangePages * info_.page_size > kKeptRangeBytes) kept_.pop_back();
    return made;
  }

  Runtime& runtime_;
  const Info info_;
  const ReplayAgain again_;  // keeps alive what the replays use
  Mutex replanning_;         // before mutex_
  Mutex mutex_;
  std::shared_ptr<const Replay> replay_ GUARDED_BY(mutex_);
  std::list<Kept> kept_ GUARDED_BY(mutex_);  // the last used first
};

}  // namespace

std::shared_ptr<PastDatabase> past_database(Runtime& runtime, std::shared_ptr<const Replay> replay, ReplayAgain again) {
  return std::make_shared<ReplayedDatabase>(runtime, std::move(replay), std::move(again));
}

}  // namespace litefs

#include "backup/service/snapshot_copy.h"

#include "db/page_copier.h"

namespace litefs {
namespace {

// A page that a long transaction has changed can be read once that ends.
constexpr std::chrono::milliseconds kUnsettledPause{20};
constexpr std::chrono::seconds kUnsettledMax{60};
constexpr uint32_t kRangeSumsAtOnce = 64;

class SnapshotCopy {
 public:
  SnapshotCopy(const SnapshotSource& source, UploadQueue& queue, Runtime& runtime)
      : source_(source), queue_(queue), runtime_(runtime), copier_(source.database) {}

  Result<bool> is_unchanged(uint32_t range) {
    if (range >= source_.earlier.size()) return false;
    if (range % kRangeSumsAtOnce == 0) {
      ChecksumRequest question;
      for (uint32_t each = range; each < range + kRangeSumsAtOnce && each < source_.earlier.size(); ++each) {
        question.ranges.push_back(each);
      }
      sums_ = TRY(source_.database->pages().sums(question));
    }
    return sums_.at(range % kRangeSumsAtOnce) == source_.earlier[range].sum;
  }

  // Reads the range into pages(), and answers its sum. Nothing: the page size has changed.
  Result<std::optional<Checksum>> read(uint32_t range) {
    const Pgno first = first_page_of(range), end = first + kRangePages;
    Bytes hashes(kRangePages * sizeof(uint64_t));
    pages_.clear();
    for (Pgno next = first; next < end;) {
      const Bytes piece = TRY(read_settled(next, end - next));
      if (piece.empty()) break;
      ByteReader in(piece, "a piece of a copy");
      if (TRY(in.le32()) != source_.page_size) return std::optional<Checksum>();
      while (!in.at_end()) {
        const Pgno pgno = TRY(in.le32());
        const ByteView page = TRY(in.bytes(source_.page_size));
        if (pgno >= end) break;
        pages_.resize(size_t{pgno - first} * page.size());
        pages_.insert(pages_.end(), page.begin(), page.end());
        store_le64(&hashes[(pgno - first) * sizeof(uint64_t)], page_hash(pgno, page).value);
      }
    }
    return std::optional(range_sum(range, hashes));
  }
  ByteView pages() const { return pages_; }

 private:
  Result<Bytes> read_settled(Pgno& next, size_t count) {
    const Runtime::TimePoint until = runtime_.now() + kUnsettledMax;
    for (Runtime::TimePoint pause_end = runtime_.now();; pause_end = runtime_.now() + kUnsettledPause) {
      if (queue_.wait_closed(pause_end)) return Error(ErrorCode::kCancelled, "the upload has ended");
      Result<Bytes> piece = copier_.read_from(&next, count);
      if (piece.ok() || piece.error().code() != ErrorCode::kBusy || runtime_.now() >= until) return piece;
    }
  }

  const SnapshotSource& source_;
  UploadQueue& queue_;
  Runtime& runtime_;
  PageCopier copier_;
  std::vector<Checksum> sums_;
  Bytes pages_;
};

}  // namespace

Result<std::optional<BackupSnapshot>> copy_snapshot(const SnapshotSource& source, DataWriter& writer,
                                                    UploadQueue& queue, const BackupEnvironment& environment) {
  DatabaseInfo info = source.database->info();
  BackupSnapshot snapshot;
  snapshot.first = info.position;
  SnapshotCopy copy(source, queue, environment.runtime);
  std::vector<StoredRange> ranges;
  // The records bring what the database grows by meanwhile. A copy that followed it might never end.
  const uint32_t count = ranges_of(info.size_pages);
  for (uint32_t range = 0; range < count && info.page_size == source.page_size; ++range) {
    if (TRY(copy.is_unchanged(range))) {
      ranges.push_back(source.earlier[range]);
      continue;
    }
    const std::optional<Checksum> sum = TRY(copy.read(range));
    if (!sum) return std::optional<BackupSnapshot>();
    ranges.push_back({*sum, TRY(writer.add(copy.pages(), Compression::kFast))});
  }
  info = source.database->info();
  if (ranges.empty() || info.size_pages == 0 || info.page_size != source.page_size)
    return std::optional<BackupSnapshot>();
  snapshot.consistent = info.position;
  snapshot.size_pages = info.size_pages;
  snapshot.time_ms = environment.clock.wall_ms();
  TRY(writer.add_table(ranges, snapshot));
  return std::optional(std::move(snapshot));
}

}  // namespace litefs

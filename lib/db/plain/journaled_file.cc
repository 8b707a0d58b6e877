#include "db/plain/journaled_file.h"

#include <algorithm>
#include <chrono>
#include <memory>

#include "db/capture/page_sources.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

// Reading more would outlast the busy timeouts of the application's connections.
constexpr uint64_t kJournaledBytesMax = uint64_t{256} << 20;
constexpr int64_t kComparisonPauseMinNs = 250'000'000;
constexpr int64_t kPausePerComparison = 10;
// A busy writer leaves its lock only for a moment, and nothing tells when.
constexpr int kSharedLockTries = 200;
constexpr std::chrono::microseconds kSharedLockPause{100};

}  // namespace

Status JournaledFile::capture() {
  const int64_t began_ns = state_.env.clock.monotonic_ns();
  if (began_ns < due_ns_) return outcome_;
  outcome_ = compare();
  const int64_t took_ns = state_.env.clock.monotonic_ns() - began_ns;
  due_ns_ = began_ns + std::max(kComparisonPauseMinNs, kPausePerComparison * took_ns);
  if (outcome_.ok()) outcome_ = state_.sync_log();
  return outcome_;
}

Status JournaledFile::lock_for_reading(File& file) {
  for (int tries = 1; !file.try_lock(kSharedFirst, kSharedSize, LockKind::kShared).ok(); ++tries) {
    if (tries == kSharedLockTries) return Error(ErrorCode::kBusy, "a connection keeps it locked");
    state_.env.runtime->sleep_for(kSharedLockPause);
  }
  // The journal of a writer that has RESERVED is not hot, as that writer has not touched the file yet.
  if (TRY(file.is_locked(kReservedByte, 1)) || !TRY(files_.journal_is_hot_now())) return {};
  return Error(ErrorCode::kBusy, "a connection has yet to roll back an interrupted transaction");
}

Status JournaledFile::compare() {
  if (state_.control().sums_in_doubt || !state_.known_damage.pages().empty())
    return Error(ErrorCode::kBusy, "it may have damaged pages");
  const std::unique_ptr<File> file = TRY(state_.env.files.open(state_.paths.database(), OpenMode::kReadOnly));
  if (TRY(file->info()).size_bytes > kJournaledBytesMax) return Error(ErrorCode::kBusy, "it has more than 256 MB");
  TRY(lock_for_reading(*file));
  const FileInfo info = TRY(file->info());
  const DatabaseHeader header = TRY(read_database_header(*file));
  if (header.is_wal() || !info.is_same_file(TRY(files_.file->info())))
    return Error(ErrorCode::kBusy, "its file has just been replaced, or has another journal mode");
  const std::tuple version(header.change_counter, info.mtime_ns);
  if (version == compared_) return {};
  TRY(check_whole(header, info.size_bytes));
  // Else a power cut may leave the file behind the log.
  TRY(file->sync());
  TRY(recorder_.forget_failed(record_difference(header.page_size, header.effective_size(info.size_bytes))));
  compared_ = version;
  return {};
}

Status JournaledFile::record_difference(uint32_t page_size, Pgno size_pages) {
  recorder_.begin();
  ChangedPages pages;
  pages.page_size = page_size;
  pages.size_after = size_pages;
  pages.replaces = page_size != state_.control().page_size;
  pages.doubt = Doubt::kUnseenWrites;
  FilePages source(files_, nullptr, page_size);
  Bytes page(page_size);
  for (Pgno pgno = 1; pgno <= size_pages; ++pgno) {
    TRY(source.read(pgno, page));
    if (pages.replaces || !state_.agrees(pgno, page)) pages.pgnos.push_back(pgno);
  }
  TRY(recorder_.record(pages, source, WalAnchor()));
  return recorder_.flush();
}

}  // namespace litefs

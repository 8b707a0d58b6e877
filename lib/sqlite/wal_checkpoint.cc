#include "sqlite/wal_checkpoint.h"

#include <algorithm>
#include <vector>

namespace litefs {
namespace {

// Adjacent pages are gathered into writes of at most this many bytes.
constexpr size_t kBackfillRunBytes = size_t{256} * 1024;
// Each frame may add one page to the database. SQLite allows this much besides, for the lock page.
constexpr uint64_t kGrowthSlackBytes = 65536;

struct PageFrame {
  Pgno pgno;
  uint32_t frame;
};

// The newest frame above `from` of each page, in ascending order of pages.
std::vector<PageFrame> newest_frames(const WalIndexWriter& index, uint32_t from, uint32_t max_frame) {
  std::vector<PageFrame> frames;
  frames.reserve(max_frame - from);
  for (uint32_t frame = from + 1; frame <= max_frame; ++frame) frames.push_back({index.page_of(frame), frame});
  std::sort(frames.begin(), frames.end(), [](const PageFrame& a, const PageFrame& b) {
    return a.pgno != b.pgno ? a.pgno < b.pgno : a.frame > b.frame;
  });
  const auto same_page = [](const PageFrame& a, const PageFrame& b) { return a.pgno == b.pgno; };
  frames.erase(std::unique(frames.begin(), frames.end(), same_page), frames.end());
  return frames;
}

// False: a reader holds the mark.
Result<bool> try_set_read_mark(WalIndexWriter& index, LockClient& locks, int reader, uint32_t frame) {
  const Result<HeldLock> lock = HeldLock::take(locks, LockFile::kShm, wal_read_lock(reader), 1, LockKind::kExclusive);
  if (!lock.ok()) return lock.error().code() == ErrorCode::kBusy ? Result<bool>(false) : lock.error();
  index.set_read_mark(reader, frame);
  return true;
}

}  // namespace

// A restart publishes the header before it resets nBackfill, so a header that stays proves the number to be its own.
Result<std::optional<WalProgress>> read_wal_progress(File& shm) {
  constexpr int kReadsMax = 100;
  constexpr size_t kHeadersBytes = 2 * kWalIndexHeaderBytes;
  uint8_t bytes[kHeadersBytes + kWalCheckpointInfoBytes];
  std::optional<WalProgress> before;
  for (int i = 0; i < kReadsMax; ++i) {
    if (TRY(shm.read_at(0, bytes)) != sizeof bytes) break;
    const std::optional<WalIndexHeader> header = WalIndexHeader::parse(ByteView(bytes).first(kHeadersBytes));
    if (!header) continue;
    if (before && before->header.salts == header->salts) return before;
    before = WalProgress{*header, WalCheckpointInfo::load(bytes + kHeadersBytes).backfilled};
  }
  return std::optional<WalProgress>();
}

Result<WalIndexHeader> rebuild_wal_index(WalIndexWriter& index, File& wal, const std::optional<WalHeader>& wal_header) {
  index.reset();
  WalIndexHeader header;
  if (wal_header) {
    header.salts = wal_header->salts;
    header.big_endian_checksum = wal_header->big_endian;
    Status entered_all;
    const WalAnchor start{wal_header->salts, 0, wal_header->checksum};
    const WalScanResult found =
        TRY(scan_wal(wal, *wal_header, start, [&](uint32_t frame, const WalFrame& meaning, ByteView) {
          entered_all = index.append(frame, meaning.pgno);
          return entered_all.ok();
        }));
    TRY(entered_all);
    if (found.end.frame != 0) {
      header.page_size = wal_header->page_size;
      header.max_frame = found.end.frame;
      header.size_pages = found.size_pages;
      header.frame_checksum = found.end.checksum;
    }
    index.clean_above(header.max_frame);
  }
  index.write_header(header);
  index.set_backfilled(0);
  index.set_backfill_attempted(header.max_frame);
  index.set_read_mark(0, 0);
  index.set_read_mark(1, header.max_frame != 0 ? header.max_frame : kReadMarkUnused);
  for (int i = 2; i < kWalReaders; ++i) index.set_read_mark(i, kReadMarkUnused);
  return header;
}

Status keep_spare_mark(WalIndexWriter& index, LockClient& locks) {
  if (index.checkpoint_info().read_marks[kSpareReader] != kReadMarkUnused) return {};
  TRY(try_set_read_mark(index, locks, kSpareReader, 0));
  return {};
}

Status offer_read_mark(WalIndexWriter& index, LockClient& locks, uint32_t max_frame) {
  const WalCheckpointInfo info = index.checkpoint_info();
  for (int i = 1; i < kSpareReader; ++i) {
    if (info.read_marks[i] == max_frame || TRY(try_set_read_mark(index, locks, i, max_frame))) break;
  }
  return {};
}

Result<uint32_t> last_safe_frame(WalIndexWriter& index, LockClient& locks, uint32_t max_frame) {
  uint32_t safe = max_frame;
  const WalCheckpointInfo info = index.checkpoint_info();
  for (int i = 1; i < kWalReaders; ++i) {
    const uint32_t mark = info.read_marks[i];
    if (safe <= mark) continue;
    const Result<HeldLock> reader = HeldLock::take(locks, LockFile::kShm, wal_read_lock(i), 1, LockKind::kExclusive);
    if (reader.ok()) {
      index.set_read_mark(i, i == 1 ? safe : i == kSpareReader ? 0 : kReadMarkUnused);
    } else if (reader.error().code() == ErrorCode::kBusy) {
      safe = mark;
    } else {
      return reader.error();
    }
  }
  return safe;
}

Status copy_frames(const WalIndexWriter& index, File& wal, File& database, const Backfill& backfill) {
  const uint64_t page_size = backfill.page_size;
  const uint64_t possible_bytes = TRY(database.info()).size_bytes + kGrowthSlackBytes + backfill.max_frame * page_size;
  if (possible_bytes < backfill.size_pages * page_size) {
    return Error(ErrorCode::kCorrupt, wal.path() + " makes the database larger than its frames can");
  }
  WalHeader layout;
  layout.page_size = backfill.page_size;
  Bytes run;
  Pgno run_first = 0;
  const auto write_run = [&]() -> Status {
    if (!run.empty()) TRY(database.write_at((run_first - 1) * page_size, run));
    run.clear();
    return {};
  };
  for (const PageFrame& newest : newest_frames(index, backfill.from, backfill.max_frame)) {
    if (newest.frame > backfill.to || newest.pgno > backfill.size_pages || newest.pgno == 0) continue;
    const bool adjoins = newest.pgno == run_first + run.size() / page_size;
    if (!adjoins || run.size() + page_size > kBackfillRunBytes) TRY(write_run());
    if (run.empty()) run_first = newest.pgno;
    run.resize(run.size() + page_size);
    TRY(wal.read_exactly(layout.frame_offset(newest.frame) + kWalFrameHeaderBytes,
                         MutableByteView(run).last(page_size)));
  }
  return write_run();
}

}  // namespace litefs

#include "serve/database/lent_file.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "preload/protocol.h"
#include "serve/database/checkpointer.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

constexpr int64_t kComparisonPauseMinNs = 250'000'000;
constexpr int64_t kPausePerComparison = 10;
constexpr int64_t kFailuresExcusedNs = 5'000'000'000;
// SQLite shrinks a file after the journal's end.
constexpr int64_t kTruncatedWithinNs = 500'000'000;
constexpr Pgno kPagesPerCheck = 256;
// A busy writer leaves its lock only for a moment, and nothing tells when.
constexpr int kSharedLockTries = 200;
constexpr std::chrono::microseconds kSharedLockPause{100};

Error written_meanwhile() { return {ErrorCode::kBusy, "it is written without a pause that is long enough to read it"}; }

// The pages of one state, which a writer may end at any moment. A page that is read after that is an error.
class UnchangedPages final : public PageSource {
 public:
  UnchangedPages(const OnDisk& disk, File& file, const FileInfo& before) : disk_(disk), file_(file), before_(before) {}

  Status read(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex) override {
    TRY(disk_.read(pgno, page));
    const FileInfo now = TRY(file_.info());
    if (now.mtime_ns != before_.mtime_ns || now.size_bytes != before_.size_bytes) return written_meanwhile();
    if (!disk_.wal) return {};
    // A restart of the WAL changes its header before it overwrites a frame.
    uint8_t bytes[kWalHeaderBytes];
    const std::optional<WalHeader> header = TRY(WalHeader::parse(ByteView(bytes, TRY(disk_.wal->read_at(0, bytes)))));
    return header && header->salts == disk_.end.salts ? Status() : written_meanwhile();
  }

 private:
  const OnDisk& disk_;
  File& file_;
  const FileInfo before_;
};

// Whether frames without salts follow the chain's last commit. They may be commits that a checkpoint has copied
// (sqlite/wal_checksum_repair.h), and the earlier frames must not be laid over those.
Result<bool> has_unchained_frames(const OnDisk& disk) {
  for (uint32_t frame = disk.end.frame + 1; disk.wal; ++frame) {
    const std::optional<WalSalts> salts = TRY(read_frame_salts(*disk.wal, disk.page_size, frame));
    if (salts != disk.end.salts) return salts == WalSalts();
  }
  return false;
}

}  // namespace

Status LentFile::capture() {
  const int64_t began_ns = state_.env.clock.monotonic_ns();
  if (began_ns < due_ns_) return outcome_;
  Status compared = compare();
  const int64_t took_ns = state_.env.clock.monotonic_ns() - began_ns;
  due_ns_ = began_ns + std::max(kComparisonPauseMinNs, kPausePerComparison * took_ns);
  if (compared.ok()) compared = state_.sync_log();
  if (compared.ok()) copied_ns_ = began_ns;
  if (compared.ok()) excused_until_ns_ = due_ns_ + kFailuresExcusedNs;
  const bool is_excused = !compared.ok() && compared.error().code() == ErrorCode::kBusy && began_ns < excused_until_ns_;
  outcome_ = is_excused ? Status() : compared;
  return outcome_;
}

void LentFile::forget() {
  compared_ = {};
  due_ns_ = excused_until_ns_ = 0;
}

Result<bool> LentFile::lock_for_reading(File& file) const {
  for (int tries = 1; !file.try_lock(kSharedFirst, kSharedSize, LockKind::kShared).ok(); ++tries) {
    if (tries == kSharedLockTries) return false;
    state_.env.runtime->sleep_for(kSharedLockPause);
  }
  return true;
}

// In a rollback mode. SQLite writes the file only while its journal is hot, and exclusive locking keeps that journal.
// A journal that the last writes have not touched is another connection's, and proves nothing.
Status LentFile::check_no_open_transaction(const FileInfo& file, bool is_locked) {
  // The journal of a writer that has only RESERVED is not hot, as that writer has not touched the file yet.
  if (!(is_locked && TRY(files_.file->is_locked(kReservedByte, 1))) && TRY(files_.journal_is_hot_now()))
    return Error(ErrorCode::kBusy, "a transaction is open, or has yet to be rolled back");
  if (is_locked || file.mtime_ns == std::get<int64_t>(compared_)) return {};
  const Result<FileInfo> journal = state_.env.files.info(state_.paths.journal());
  const bool has_shrunk = file.size_bytes < uint64_t{state_.current().size_pages} * state_.control().page_size;
  if (journal.ok() && journal.value().mtime_ns >= file.mtime_ns - (has_shrunk ? kTruncatedWithinNs : 0)) return {};
  return Error(ErrorCode::kBusy, "no journal file shows that its last transaction has ended");
}

Status LentFile::compare() {
  if (state_.control().sums_in_doubt || !state_.known_damage.pages().empty())
    return Error(ErrorCode::kBusy, "it may have damaged pages");
  const std::unique_ptr<File> file = TRY(state_.env.files.open(state_.paths.database(), OpenMode::kReadOnly));
  TRY(file->try_lock(kBriefLockByte, 1, LockKind::kShared));
  const bool is_locked = TRY(lock_for_reading(*file));
  const FileInfo info = TRY(file->info());
  if (!info.is_same_file(TRY(files_.file->info()))) return Error(ErrorCode::kBusy, "its file has just been replaced");
  const DatabaseHeader header = TRY(read_database_header(*file));
  const bool keeps_lock = is_locked && !header.is_wal() && info.size_bytes <= kLockedReadingBytesMax;
  // A further write within the same tick of the kernel's clock would not show. So the journal counts only after that.
  if (!keeps_lock && time_until_writes_show(state_.env.clock, info).count() != 0) return written_meanwhile();
  if (!header.is_wal()) TRY(check_no_open_transaction(info, is_locked));
  if (!keeps_lock) TRY(file->try_lock(kBriefLockByte, kSharedLockLastByte + 1 - kBriefLockByte, LockKind::kNone));
  // The descriptor of the loan keeps the file's content, should the name be removed.
  const std::shared_ptr<File> held = files_.file;
  const Result<OnDisk> looked = look_at_files(state_, files_);
  files_.file = held;
  if (!looked.ok()) return looked.error();
  const OnDisk& disk = looked.value();
  if (!disk.file_exists || TRY(has_unchained_frames(disk))) return written_meanwhile();
  const std::tuple version(header.change_counter, info.mtime_ns);
  if (version == compared_ && disk.end == compared_wal_) return {};
  if (!header.is_wal()) TRY(check_whole(header, info.size_bytes));
  // Else a power cut may leave the files behind the log.
  TRY(file->sync());
  if (disk.wal) TRY(disk.wal->sync());
  UnchangedPages source(disk, *file, info);
  TRY(recorder_.forget_failed(record_difference(disk, source, version == compared_)));
  compared_ = version;
  compared_wal_ = disk.end;
  return {};
}

Status LentFile::record_difference(const OnDisk& disk, PageSource& source, bool is_file_same) {
  recorder_.begin();
  ChangedPages pages;
  pages.page_size = disk.page_size;
  pages.size_after = disk.size_pages;
  pages.replaces = state_.current().size_pages == 0 || disk.page_size != state_.control().page_size;
  pages.doubt = Doubt::kUnseenWrites;
  Bytes page(disk.page_size);
  for (Pgno pgno = 1; pgno <= disk.size_pages; ++pgno) {
    if (is_file_same && disk.frames.get(pgno) == 0 && pgno <= state_.current().size_pages) continue;
    TRY(pgno % kPagesPerCheck == 0 ? source.read(pgno, page) : disk.read(pgno, page));
    if (pages.replaces || !state_.agrees(pgno, page)) pages.pgnos.push_back(pgno);
  }
  TRY(source.read(1, page));  // which confirms all earlier readings
  TRY(recorder_.record(pages, source, WalAnchor()));
  return recorder_.flush();
}

}  // namespace litefs

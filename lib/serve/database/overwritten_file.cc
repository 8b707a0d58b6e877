#include "serve/database/overwritten_file.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>

#include "db/state/last_loss.h"
#include "db/state/rejected_files.h"
#include "preload/protocol.h"
#include "serve/database/mixed_file.h"
#include "serve/database/wal_switch.h"
#include "sqlite/empty_wal_index.h"
#include "sqlite/page_checksums.h"
#include "sqlite/tree_check.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

// A busy writer leaves its lock for microseconds, and nothing tells when.
constexpr int kWriterTries = 500;
constexpr std::chrono::microseconds kWriterPause{20};
// A stray write may cross the border between two pages.
constexpr Pgno kStrayPagesMax = 2;

}  // namespace

Result<std::unique_ptr<OverwrittenFile>> OverwrittenFile::lock(CommittedState& state, const FileInfo& as_left) {
  std::unique_ptr<OverwrittenFile> self(new OverwrittenFile(state, as_left));
  self->file_ = TRY(state.env.files.open_if_there(state.paths.database(), OpenMode::kReadWrite));
  self->wal_ = TRY(state.env.files.open_if_there(state.paths.wal(), OpenMode::kReadWrite));
  self->shm_ = TRY(state.env.files.open_if_there(state.paths.shm(), OpenMode::kReadWrite));
  const bool has_wal = self->file_ && self->wal_ && self->shm_ && TRY(self->shm_->is_locked(kDmsByte, 1));
  if (!has_wal || TRY(self->is_index_foreign())) return std::unique_ptr<OverwrittenFile>();
  const Difference difference = TRY(self->find_difference());
  if (difference == Difference::kNone) return std::unique_ptr<OverwrittenFile>();
  if (difference != Difference::kCopy) {
    if (TRY(self->is_wal_unused()) && self->lock_writers().ok() && TRY(self->is_wal_unused())) return self;
  } else if (const Status locked = self->lock_writers(); !TRY(self->has_own_wal())) {
    TRY(locked);
    return self;
  }
  // The WAL's commits stay, and may not fit the pages of another database.
  if (difference != Difference::kNoTreePages) TRY(note_mixing(state, *self->file_, Mixing::kPossible));
  return std::unique_ptr<OverwrittenFile>();
}

// Whether the index does not describe the WAL: the program has copied one of these too.
Result<bool> OverwrittenFile::is_index_foreign() {
  const std::optional<WalProgress> before = TRY(read_wal_progress(*shm_));
  if (!before) return !TRY(read_wal_progress(*shm_));
  uint8_t bytes[kWalHeaderBytes];
  const Result<std::optional<WalHeader>> header = WalHeader::parse(ByteView(bytes, TRY(wal_->read_at(0, bytes))));
  const bool is_same = header.ok() && header.value() && header.value()->salts == before->header.salts;
  return before->header.max_frame != 0 && !is_same && TRY(read_index()).header == before->header;
}

// Compares the file with the captured state, but for the pages that the WAL has yet to give it.
Result<OverwrittenFile::Difference> OverwrittenFile::find_difference() {
  const uint64_t size_bytes = TRY(file_->info()).size_bytes;
  if (size_bytes < as_left_.size_bytes) return Difference::kCopy;
  if (const Result<DatabaseHeader> parsed = read_database_header(*file_); parsed.ok()) {
    const DatabaseHeader& header = parsed.value();
    const bool has_grown = std::min(size_bytes, uint64_t{header.size_pages} * header.page_size) > as_left_.size_bytes;
    if (has_grown || (header.write_version == 1 && header.read_version == 1)) return Difference::kCopy;
  }
  if (state_.control().sums_in_doubt) return Difference::kNone;
  const WalProgress wal = TRY(read_index());
  std::set<Pgno> elsewhere = TRY(pages_in_frames(wal.backfilled + 1, wal.header.max_frame));
  Bytes page(state_.control().page_size);
  elsewhere.insert(lock_page(state_.control().page_size));
  Pgno same = 0, other = 0;
  bool has_tree_page = false;
  for (Pgno pgno = 1; pgno <= state_.current().size_pages; ++pgno) {
    if (elsewhere.contains(pgno) || state_.known_damage.pages().contains(pgno)) continue;
    if (TRY(file_->read_at((pgno - 1) * page.size(), page)) != page.size()) break;
    const bool agrees = state_.agrees(pgno, page);
    ++(agrees ? same : other);
    has_tree_page = has_tree_page || (!agrees && (pgno == 1 || has_tree_header(page)));
  }
  if (other == 0) return Difference::kNone;
  if (other > std::max(same, kStrayPagesMax)) return Difference::kCopy;
  return has_tree_page ? Difference::kFewPages : Difference::kNoTreePages;
}

// Whether the file has had all frames, and no transaction reads them.
Result<bool> OverwrittenFile::is_wal_unused() {
  return TRY(read_index()).frames_left() == 0 && !TRY(shm_->is_locked(wal_read_lock(1), kWalReaders - 1));
}

// Whether the WAL was empty, and a connection has since committed to the new content.
Result<bool> OverwrittenFile::has_own_wal() {
  const WalIndexHeader wal = TRY(read_index()).header;
  const std::optional<DatabaseHeader> header = TRY(header_if_whole(*file_));
  if (state_.current().anchor.frame != 0 || wal.max_frame == 0 || !header) return false;
  const FileInfo file = TRY(file_->info());
  if (wal.page_size != header->page_size || TRY(wal_->info()).mtime_ns < std::min(file.mtime_ns, file.ctime_ns))
    return false;
  // A commit that changes the size writes page 1. Otherwise it has taken the size from its cache.
  return wal.size_pages == header->effective_size(file.size_bytes) ||
         TRY(pages_in_frames(1, wal.max_frame)).contains(1);
}

Result<WalProgress> OverwrittenFile::read_index() {
  const std::optional<WalProgress> progress = TRY(read_wal_progress(*shm_));
  if (!progress) return Error(ErrorCode::kBusy, "a connection has yet to recover " + paths_.shm());
  return *progress;
}

Result<std::set<Pgno>> OverwrittenFile::pages_in_frames(uint32_t first, uint32_t last) {
  const uint64_t frame_bytes = TRY(read_index()).header.page_size + kWalFrameHeaderBytes;
  std::set<Pgno> pages;
  for (uint64_t frame = first; frame <= last; ++frame) {
    uint8_t pgno[sizeof(Pgno)] = {};
    TRY(wal_->read_at(kWalHeaderBytes + (frame - 1) * frame_bytes, pgno));
    pages.insert(load_be32(pgno));
  }
  return pages;
}

// As a writer with the library does it, because the pin may have a bar (sqlite/write_bar.h).
Status OverwrittenFile::lock_writers() {
  for (int tries = 1; !shm_->try_lock(kWalWriteLock, 1, LockKind::kShared).ok() ||
                      !shm_->try_lock(kWriteTurnByte, 1, LockKind::kExclusive).ok() ||
                      !shm_->try_lock(kWalCheckpointLock, 1, LockKind::kExclusive).ok();
       ++tries) {
    if (tries == kWriterTries)
      return Error(ErrorCode::kBusy, "its file was overwritten during a write transaction, which is still open");
    env_.runtime->sleep_for(kWriterPause);
  }
  return {};
}

Status OverwrittenFile::empty_wal() {
  const WalProgress wal = TRY(read_index());
  if (wal.frames_left() != 0) keep_wal(wal.header.anchor() == state_.current().anchor);
  WalIndexHeader empty = wal.header;
  empty.max_frame = 0;
  empty.salts = {wal.header.salts.salt1 + 1, static_cast<uint32_t>(env_.random.nonzero_u64())};
  // In this order, so that no reader of the next generation passes over its first frames.
  TRY(reset_backfill(*shm_));
  TRY(store_backfill_attempted(*shm_, 0));
  // Without a size in the index, SQLite takes the file's.
  TRY(renew_wal_index(*shm_, empty, 0, 0));
  if (wal.header.max_frame == 0) return {};  // any frames have come with the copy
  TRY(wal_->truncate(0));
  return wal_->sync();
}

// The frames must go even if the disk is full, or they would be laid over the copy.
void OverwrittenFile::keep_wal(bool is_captured) {
  if (!is_captured) note_past_loss(env_, paths_.name());
  const Status made = make_rejected_directory(env_.files, env_.data_dir);
  const RejectedName name{env_.data_dir, paths_.name() + "-wal", env_.clock.wall_ms()};
  const Result<std::string> kept = made.ok() ? keep_rejected_content(env_.files, name, *wal_) : made.error();
  if (!kept.ok()) {
    env_.log.error("a database was overwritten, and the WAL with its last commits cannot be kept")
        .kv("database", paths_.name())
        .error(kept.error());
  } else if (is_captured) {
    env_.log.warning("a database was overwritten just after a commit; its former WAL is kept aside")
        .kv("database", paths_.name())
        .kv("kept", kept.value());
  } else {
    env_.log.error("commits that were made while a database was overwritten are lost; their WAL is kept aside")
        .kv("database", paths_.name())
        .kv("kept", kept.value());
  }
}

Status OverwrittenFile::finish(bool is_patient) {
  const std::optional<WalProgress> wal = TRY(read_wal_progress(*shm_));
  if (!wal || !TRY(shm_->is_locked(kDmsByte, 1))) return {};
  const Result<FileInfo> named = env_.files.info(paths_.database());
  if (!named.ok() || !named.value().is_same_file(TRY(file_->info()))) {
    // The connections must not share a WAL with the next file of the name.
    TRY(poison_wal_index(*shm_, *env_.runtime));
    return TRY(shm_->has_name()) ? env_.files.remove_if_there(paths_.shm()) : Status();
  }
  // A transaction that is open keeps its lock until a later call.
  for (int i = 0; i < kWalReaders; ++i)
    static_cast<void>(shm_->try_lock(wal_read_lock(i), 1, LockKind::kExclusive).ok());
  // A new connection would begin with a rollback journal, and wait for the others to close.
  static_cast<void>(file_->try_lock(kPendingByte, 1, LockKind::kExclusive).ok());
  TRY(put_in_wal_mode(is_patient));
  has_resumed_ = true;
  return renew_wal_index(*shm_, wal->header, 0, 0);
}

// WalSwitch cannot, as connections in WAL mode never give up their SHARED locks.
Status OverwrittenFile::put_in_wal_mode(bool is_patient) {
  const FileInfo file = TRY(file_->info());
  const int64_t quiet_ms = std::abs(env_.clock.wall_ms() - file.ctime_ns / 1'000'000);
  // The kernel sets the time when the truncation ends.
  if (file.size_bytes == 0 && file.mtime_ns != as_left_.mtime_ns && quiet_ms >= kEmptiedPatienceMs) {
    Bytes page = empty_first_page();
    set_local_bytes(page, true, 1, 1);
    TRY(file_->write_at(0, page));
    return file_->sync();
  }
  const std::optional<DatabaseHeader> header = TRY(header_if_whole(*file_));
  if (!header || (is_patient && quiet_ms < WalSwitch::kSettledAfterMs)) {
    return Error(ErrorCode::kBusy, "its file is being overwritten, and connections wait until it is a whole database");
  }
  // The start that follows refuses a file with page checksums.
  if (header->is_wal() || !check_no_page_checksums(*file_).ok()) return {};
  TRY(write_wal_mode(*file_, *header));
  return file_->sync();
}

}  // namespace litefs

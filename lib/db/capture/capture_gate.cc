#include "db/capture/capture_gate.h"

#include <utility>

#include "base/planted_bug.h"
#include "sqlite/empty_wal_index.h"

namespace litefs {
namespace {

// The first user of a wal-index has truncated it and waits, with DMS and the database's SHARED lock held. Where the WAL
// is empty the user is given a whole index, which names the database's size, and finds nothing to recover. The file is
// at rest: nobody else has its WAL open, or may write.
Status begin_index(const DatabasePaths& paths, FileSystem& files, uint64_t size_bytes) {
  if (size_bytes > kTruncatedShmBytes || TRY(files.info(paths.wal())).size_bytes != 0) return {};
  const std::unique_ptr<File> database = TRY(files.open(paths.database(), OpenMode::kReadOnly));
  uint8_t first[kDatabaseHeaderBytes];
  if (TRY(database->read_at(0, first)) != sizeof first) return {};
  const DatabaseHeader header = TRY(DatabaseHeader::parse(first));
  if (!header.is_wal()) return {};
  const uint64_t pages = (TRY(database->info()).size_bytes + header.page_size - 1) / header.page_size;
  const std::unique_ptr<File> index = TRY(files.open(paths.shm(), OpenMode::kReadWrite));
  const Status made = make_empty_wal_index(*index, header.page_size, static_cast<Pgno>(pages));
  return made.ok() ? made : index->truncate(size_bytes);
}

}  // namespace

Status CaptureGate::before_write(FileKind kind, uint64_t offset_bytes, ByteView data) {
  if (kind == FileKind::kJournal) return before_journal_write(offset_bytes, data);
  if (kind == FileKind::kDatabase) return before_database_write(offset_bytes, data);
  return {};
}

Status CaptureGate::before_resize(FileKind kind, uint64_t size_bytes) {
  switch (kind) {
    case FileKind::kDatabase: return before_database_resize(size_bytes);
    case FileKind::kWal:
      TRY(wal_.drain(true));
      if (size_bytes == 0) before_wal_emptied();
      return {};
    case FileKind::kShm: return index_.begins(size_bytes);
    case FileKind::kJournal: return size_bytes == 0 ? finalize_transaction() : Status();
    case FileKind::kSuperJournal: return {};
  }
  return {};
}

void CaptureGate::resized(FileKind kind, uint64_t size_bytes) {
  if (kind == FileKind::kJournal && size_bytes == 0) journal_.truncated();
  if (kind == FileKind::kDatabase) {
    // A complete checkpoint ends with a truncation, and so may a rollback journal's commit. Any later change of the
    // file has bypassed the VFS, or has had no journal.
    CaptureLock lock(state_.mutex);
    const bool is_known = std::exchange(is_cut_at_rest_, false) || env_.sharing.may_be_bypassed;
    if (!is_known || !state_.life.is(Life::kPrimary)) return;
    if (files_.in_wal_mode()) {
      foreign_.note_checkpointed_file();
    } else if (journal_.is_idle() && files_.in_rollback_mode()) {
      files_.note_at_rest(false);
    }
  }
  // Where it cannot be made, SQLite makes one that is slower, or says why not.
  if (kind == FileKind::kShm) static_cast<void>(begin_index(paths_, env_.files, size_bytes).ok());
}

Status CaptureGate::before_sync(FileKind kind) {
  // SQLite syncs a journal also behind its transaction's end, which tells nothing of the next one. The database it
  // syncs with each transaction that it syncs at all.
  if (kind != FileKind::kJournal) wal_.note_application_sync();
  switch (kind) {
    case FileKind::kDatabase: return before_database_sync();
    case FileKind::kWal: return before_wal_sync();
    case FileKind::kJournal: return journal_.before_sync();
    case FileKind::kShm:
    case FileKind::kSuperJournal: return {};
  }
  return {};
}

Status CaptureGate::before_wal_sync() {
  if (index_.may_be_in_use() && !state_.life.is_replica()) {
    CaptureLock lock(state_.mutex);
    if (state_.usable().ok()) TRY(wal_.backfill().before_wal_sync());
  }
  wal_.sync_begins();
  return {};
}

void CaptureGate::synced(FileKind kind, const Status& synced) {
  if (kind == FileKind::kWal) wal_.sync_ended(synced);
  if (kind != FileKind::kDatabase || synced.ok()) return;
  CaptureLock lock(state_.mutex);
  synced_.reset();
}

Status CaptureGate::before_unlink(FileKind kind, SyncLog sync) {
  switch (kind) {
    case FileKind::kWal: return before_wal_unlink();
    case FileKind::kShm: return wal_.drain(true);
    case FileKind::kJournal: return finalize_transaction(sync);
    case FileKind::kDatabase:
    case FileKind::kSuperJournal: return {};
  }
  return {};
}

void CaptureGate::unlinked(FileKind kind) {
  if (kind == FileKind::kWal) wal_unlinked();
  if (kind == FileKind::kJournal) journal_.unlinked();
}

Status CaptureGate::before_playback() {
  CaptureLock lock(state_.mutex);
  return journal_.before_playback();
}

Status CaptureGate::before_journal_write(uint64_t offset_bytes, ByteView data) {
  if (JournalCapture::finalizes(offset_bytes, data)) {
    journal_.finalized_by_zeros();
    TRY(finalize_transaction());
  }
  return journal_.before_write(offset_bytes, data);
}

Status CaptureGate::finalize_transaction(SyncLog sync) {
  if (env_.capture_with_others && !super_.elsewhere().empty()) env_.capture_with_others(paths_.name());
  CaptureLock lock(state_.mutex);
  if (state_.life.is_replica()) return {};
  TRY(state_.usable());
  if (!files_.in_wal_mode()) return journal_.finalize(sync);
  Result<bool> drained = wal_.drain_locked(true);
  return drained.ok() ? Status() : drained.error();
}

Status CaptureGate::before_database_write(uint64_t offset_bytes, ByteView data) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (state_.life.is_replica()) return {};  // a checkpoint that began before a demotion
  if (!files_.in_wal_mode()) return journal_.before_database_write(offset_bytes, data);
  if (PLANTED("no-drains")) return {};
  TRY(foreign_.note_unless_checkpoint());
  TRY(wal_.drain_locked(true));
  foreign_.note_vfs_checkpoint();
  return {};
}

Status CaptureGate::before_client_checkpoint() {
  TRY(wal_.drain(true));
  CaptureLock lock(state_.mutex);
  if (state_.life.is(Life::kPrimary) && files_.in_wal_mode()) foreign_.note_vfs_checkpoint();
  return {};
}

Status CaptureGate::before_database_resize(uint64_t size_bytes) {
  {
    CaptureLock lock(state_.mutex);
    TRY(state_.usable());
    if (state_.life.is_replica()) return {};
    if (!files_.in_wal_mode()) {
      if (journal_.is_unseen()) TRY(journal_.follow());
      // Truncation follows the commit in rollback modes; the record has the new size already.
      uint64_t captured = static_cast<uint64_t>(state_.current().size_pages) * state_.control().page_size;
      if (captured != 0 && TRY(foreign_.ends_foreign_checkpoint(size_bytes))) {
        foreign_.note();
        return {};
      }
      is_cut_at_rest_ = size_bytes == captured && journal_.is_idle() && files_.at_rest_as_noted();
      if (size_bytes >= captured || TRY(journal_.has_active_journal())) return {};
      if (TRY(foreign_.ends_unjournaled(size_bytes))) {
        foreign_.note();
        return {};
      }
      return Error(ErrorCode::kReadOnly,
                   "'" + paths_.name() + "' would be cut below its committed size without a journal");
    }
    TRY(foreign_.note_unless_checkpoint());
  }
  TRY(wal_.drain(true));
  TRY(wal_.compare_unchained(size_bytes));
  CaptureLock lock(state_.mutex);
  wal_.note_checkpoint();  // only a complete one truncates the file
  return wal_.backfill().before_truncation(size_bytes);
}

Status CaptureGate::before_database_sync() {
  {
    CaptureLock lock(state_.mutex);
    if (!super_.elsewhere().empty() && !files_.in_wal_mode()) return super_.prepare();
    if (journal_.is_active() && !journal_.is_unseen() && !files_.in_wal_mode()) return {};  // its end will be asked for
  }
  TRY(wal_.drain(true));
  TRY(wal_.compare_unchained(std::nullopt));
  CaptureLock lock(state_.mutex);
  synced_.reset();
  if (state_.life.is_replica()) return {};
  if (file_has_all()) synced_ = state_.current().position;
  return foreign_.note_checkpoint();
}

// Whether the checkpoint that is about to sync the file has moved all that was captured there. Others may have
// committed since it looked where the WAL ends.
bool CaptureGate::file_has_all() {
  if (files_.tail.follows_chain()) return true;  // the checkpoint is by the only one who commits
  const Result<std::optional<WalTail::Index>> index = files_.tail.index();
  return index.ok() && index.value() && index.value()->checkpointed.attempted == index.value()->header.max_frame;
}

// A complete checkpoint with TRUNCATE has moved all into the file, and has said in the index that the WAL is empty.
void CaptureGate::before_wal_emptied() {
  CaptureLock lock(state_.mutex);
  if (!state_.life.is(Life::kPrimary) || state_.current().size_pages == 0) return;
  const Result<std::optional<WalTail::Index>> index = files_.tail.index();
  if (!index.ok() || !index.value() || index.value()->header.max_frame != 0) return;
  if (foreign_.may_hide_past_wal() || foreign_.was_bypassed()) {
    foreign_.note();
    return;
  }
  note_at_rest();
  ControlState state = state_.control();
  state.wal_in_file = true;
  state_.store(state);
}

// By SQLite's last checkpoint, which may have been one that does not sync.
void CaptureGate::note_at_rest() { files_.note_at_rest(synced_ == state_.current().position); }

Status CaptureGate::before_wal_unlink() {
  if (PLANTED("no-drains")) return {};
  TRY(wal_.drain(true));
  CaptureLock lock(state_.mutex);
  const ControlState& state = state_.control();
  if (state.current.size_pages == 0 || !files_.in_wal_mode()) return {};
  TRY(files_.open());
  std::optional<Pgno> missing;
  Bytes page(state.page_size);
  TRY(files_.tail.for_each_delivered_page([&](Pgno pgno) NO_THREAD_SAFETY_ANALYSIS -> Status {
    if (missing || pgno > state.current.size_pages) return {};
    TRY(files_.read_file_page(pgno, page));
    if (!state_.agrees(pgno, page)) missing = pgno;
    return {};
  }));
  if (!missing) return {};
  return Error(ErrorCode::kBusy, "'" + paths_.name() + "-wal' holds committed pages that are not in the database file");
}

void CaptureGate::wal_unlinked() {
  CaptureLock lock(state_.mutex);
  if (!state_.life.is(Life::kPrimary)) return;
  if (files_.tail.has_wal()) {
    const Result<FileInfo> followed = files_.tail.wal()->info();
    if (followed.ok() && followed.value().links > 0) return;
  }
  const bool past_wal = foreign_.was_bypassed() || foreign_.was_written_past_wal();
  files_.tail.forget();
  files_.tail.set_anchor(WalAnchor());
  state_.move_anchor(WalAnchor());
  if (past_wal) {
    foreign_.note();
  } else {
    note_at_rest();
  }
}

Result<bool> CaptureGate::is_written_by(pid_t process) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  TRY(files_.open());
  return litefs::is_written_by(*files_.file, process);
}

int CaptureGate::watched_descriptor() {
  CaptureLock lock(state_.mutex);
  if (state_.life.is_evicted()) return -1;
  if (files_.tail.has_wal()) return files_.tail.wal()->fd();
  return journal_.were_writes_unseen() && files_.open().ok() ? files_.file->fd() : -1;
}

}  // namespace litefs

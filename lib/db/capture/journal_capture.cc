// Capture where SQLite keeps a rollback journal (DELETE, TRUNCATE, PERSIST; also EXCLUSIVE).
//
// A transaction ends when its journal is made final: unlinked, cut to nothing, or its header zeroed. Before that takes
// effect the pages that it may have changed are compared with the captured state, and what differs is a record. These
// are the pages whose writes we saw; or, where the mount passes the database through, the journaled pages, those beyond
// the old size and leaves of the old free list: SQLite writes no others (docs/internals/architecture.md section 5). The
// record is in the log, and durable where SQLite synced the transaction, before the journal goes: so the log decides
// after a crash.
//
// The end of a rolled back transaction is looked at in the same way. It may have left other bytes in free pages, which
// are a transaction then.
#include "db/capture/journal_capture.h"

#include "db/capture/whole_comparison.h"
#include "sqlite/header.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

Error unreadable_header(const std::string& name) {
  return Error(ErrorCode::kUnsupported,
               "'" + name +
                   "' has no header that can be read, as an encrypted database (SQLCipher, SEE), which cannot be "
                   "replicated: keep it elsewhere, or encrypt the disk instead");
}

}  // namespace

bool JournalCapture::finalizes(uint64_t offset_bytes, ByteView data) {
  return offset_bytes == 0 && data.size() >= kJournalHeaderBytes && !journal_is_begun(data) &&
         !ends_super_name(offset_bytes, data);
}

Status JournalCapture::before_write(uint64_t offset_bytes, ByteView data) {
  if (ends_super_name(offset_bytes, data)) {
    std::unique_ptr<File> journal = TRY(env_.files.open_if_there(paths_.journal(), OpenMode::kReadOnly));
    return journal ? super_.note(TRY(super_name_before(*journal, offset_bytes))) : Status();
  }
  if (offset_bytes != 0 || data.empty()) return {};
  // Else it is magic and count, as the journal is synced.
  const bool begins = data.size() >= kJournalHeaderBytes && journal_is_begun(data);
  // It could not commit, and would leave free pages changed that no record has.
  if (begins) TRY(recorder_.check_none_prepared());
  if (begins && (journal_active_ || (writes_unseen_ && TRY(files_.journal_is_hot_now())))) {
    // Two writers at once, or one that did not roll back what it found: of the pages of the first the journal tells
    // nothing any more.
    env_.log.warning("a journal was begun over one that was not final").kv("database", paths_.name());
    CaptureLock lock(state_.mutex);
    compare_all_ = true;
  }
  journal_active_ = journal_is_hot(data);
  return {};
}

Result<bool> JournalCapture::has_active_journal() {
  if (!journal_active_) journal_active_ = TRY(files_.journal_is_hot_now());
  return journal_active_.load();
}

void JournalCapture::set_writes_unseen(bool unseen) {
  writes_unseen_ = unseen;
  unlinks_journal_ = false;
  if (unseen) were_writes_unseen_ = true;
}

void JournalCapture::forget() {
  write_set_.clear();
  journal_active_ = false;
  unseen_.reset(false);
  unseen_.note_stamp(0);
}

Status JournalCapture::finalize(SyncLog sync) {
  inherited_ = false;  // a commit that is refused here is to be played back
  recorder_.begin();
  Status captured = recorder_.forget_failed(capture());
  if (captured.ok()) return end_transaction(sync);
  // A commit is refused and SQLite takes it back. What has been taken back already cannot be refused, nor what a
  // super-journal has committed; the pages that it left different are compared again at the next end of a transaction.
  Result<bool> decided = transaction_decided();
  if (!decided.ok() || !decided.value()) return captured;
  if (writes_unseen_) compare_all_ = true;
  if (recorder_.has_prepared()) return {};  // its record has these pages
  env_.log
      .warning("the end of a transaction that was rolled back, or committed with others, could not be recorded; later")
      .kv("database", paths_.name())
      .error(captured.error());
  return {};
}

Result<bool> JournalCapture::rolled_back() {
  CaptureLock lock(state_.mutex);
  return files_.transaction_undone();
}

Result<bool> JournalCapture::transaction_decided() {
  if (!TRY(super_.name()).empty()) return true;
  return files_.transaction_undone();
}

Status JournalCapture::end_transaction(SyncLog sync) {
  write_set_.clear();
  compare_all_ = false;
  unseen_.note_stamp(0);
  super_.forget();
  recorder_.succeeded();
  if (transaction_synced_) TRY(sync == SyncLog::kLater && env_.run_later ? state_.sync_log_later() : state_.sync_log());
  transaction_synced_ = false;
  return {};
}

Status JournalCapture::capture() {
  std::unique_ptr<FileChanges> found = TRY(changes());
  if (!found) return {};
  FilePages source = found->source(files_);
  const Compared file = state_.life.is_open() && journal_active_ ? Compared::kInUse : Compared::kMayBeReplaced;
  if (compare_all_) TRY(keep_changes(state_, found->pages, source, file));
  return record(found->pages, source);
}

// Each transaction raises the change counter by one; in EXCLUSIVE mode only the first does. One of which we saw no end
// has bypassed the VFS, or is of two writers at once, which SQLite 3.40 does not always prevent in EXCLUSIVE mode.
bool JournalCapture::missed_transaction(const DatabaseHeader& header) {
  const uint32_t captured = state_.control().change_counter;
  const bool has_raised = were_writes_unseen_ || write_set_.seen().has(1);  // a rollback has not
  return captured != 0 && header.change_counter - captured > (has_raised ? 1 : 0);
}

Result<std::unique_ptr<FileChanges>> JournalCapture::changes() {
  const Result<FileInfo> opened = files_.open();
  if (!opened.ok()) {
    if (opened.error().code() == ErrorCode::kNotFound) return std::unique_ptr<FileChanges>();
    return opened.error();
  }
  Result<std::optional<DatabaseHeader>> read = files_.read_header();
  if (!read.ok() && recorder_.size_pages() == 0) return unreadable_header(paths_.name());
  const std::optional<DatabaseHeader> header = TRY(std::move(read));
  // Without a header: the transaction that made the database was recorded, and has been taken back all the same.
  if (!header && recorder_.size_pages() == 0) return std::unique_ptr<FileChanges>();
  auto changes = std::make_unique<FileChanges>();
  ChangedPages& pages = changes->pages;
  if (header) {
    pages.page_size = header->page_size;
    pages.size_after = header->effective_size(opened.value().size_bytes);
    TRY(check_size_is_possible(paths_.database(), pages.size_after, opened.value().size_bytes / pages.page_size));
    pages.replaces = recorder_.size_pages() == 0 || pages.page_size != state_.control().page_size;
    if ((were_writes_unseen_ || env_.sharing.may_be_bypassed) && !pages.replaces && missed_transaction(*header)) {
      env_.log.warning("a transaction passed unseen; comparing all pages").kv("database", paths_.name());
      compare_all_ = true;
    }
  }
  if (header && !pages.replaces && !compare_all_) {
    changes->journal = TRY(files_.open_journal());
    PageSet changed = write_set_.seen();
    // Also where only a process before this one wrote so: the journal may be of that process, which died.
    if (were_writes_unseen_ && changes->journal)
      TRY(write_set_.add_unseen(*changes->journal, pages.size_after, changed));
    // SQLite may write none of the pages by which the database grew (sqlite3PagerDontWrite).
    for (Pgno pgno = recorder_.size_pages() + 1; pgno <= pages.size_after; ++pgno) changed.add(pgno);
    changed.for_each([&](Pgno pgno) {
      if (pgno <= pages.size_after) pages.pgnos.push_back(pgno);
    });
  } else {
    pages.pgnos.resize(pages.size_after);
    for (Pgno p = 1; p <= pages.size_after; ++p) pages.pgnos[p - 1] = p;
  }
  return changes;
}

Status JournalCapture::capture_whole_file() {
  const Result<FileInfo> opened = files_.open();
  if (!opened.ok()) return opened.error().code() == ErrorCode::kNotFound ? Status() : opened.error();
  compare_all_ = true;
  Status captured = capture();
  if (captured.ok()) compare_all_ = false;
  return captured;
}

Status JournalCapture::record(const ChangedPages& pages, PageSource& source) {
  TRY(recorder_.record(pages, source, WalAnchor()));
  TRY(recorder_.flush());
  files_.note_at_rest(transaction_synced_);
  return {};
}

Status JournalCapture::take_over() {
  set_writes_unseen(true);
  transaction_synced_ = true;  // as far as we know
  if (state_.control().journal_stamp != 0 || state_.control().file_suspect) compare_all_ = true;
  unseen_.note_stamp(0);
  journal_active_ = inherited_ = TRY(files_.journal_is_hot_now());
  return capture_at_rest();
}

Status JournalCapture::before_playback() {
  if (!inherited_) return {};
  TRY(state_.usable());
  if (TRY(transaction_recorded())) {
    files_.note_at_rest(false);
    TRY(end_transaction());
    TRY(env_.files.remove_if_there(paths_.journal()));
    journal_active_ = false;
    env_.log.info("interrupted transaction completed: the change log has it").kv("database", paths_.name());
  }
  inherited_ = false;
  return {};
}

// Whether the journal's transaction has written the file, and has left it as it was captured last. A transaction over
// several databases is left to SQLite (Store::resolve_groups).
Result<bool> JournalCapture::transaction_recorded() {
  if (files_.in_wal_mode() || TRY(transaction_decided())) return false;
  // Pages may have been spilled before the first one.
  const Result<std::optional<DatabaseHeader>> header = files_.read_file_header();
  if (!header.ok() && header.error().code() == ErrorCode::kInvalid) return false;
  recorder_.begin();
  const std::unique_ptr<FileChanges> found = TRY(changes());
  if (!found) return false;
  FilePages source = found->source(files_);
  return !TRY(recorder_.differs(found->pages, source));
}

// By the promise there is nothing to capture now. A file that is not as it was noted shows that somebody has not kept
// it, or that the owner died behind the log's record: then all pages are compared, now or at the next end of a
// transaction.
Status JournalCapture::capture_at_rest() {
  Result<FileInfo> there = env_.files.info(paths_.database());
  if (!there.ok() || there.value().size_bytes == 0 || files_.in_wal_mode() || files_.at_rest_as_noted()) return {};
  compare_all_ = true;
  if (journal_active_) return {};
  std::unique_ptr<LockClient> locks = TRY(env_.lock_provider.open(paths_.name()));
  Result<HeldLock> shared = take_shared(*locks);
  if (!shared.ok()) return shared.error().code() == ErrorCode::kBusy ? Status() : shared.error();
  // Nobody writes the file now, and a journal that is hot is a dead writer's.
  journal_active_ = TRY(files_.journal_is_hot_now());
  if (journal_active_) return {};
  if (!files_.in_rollback_mode()) {
    compare_all_ = false;
    return {};
  }
  recorder_.begin();
  return recorder_.forget_failed(capture_whole_file());
}

Status JournalCapture::before_database_write(uint64_t offset_bytes, ByteView data) {
  if (unseen_.is_unseen()) {
    TRY(follow());
    // Its syncs ask for it, where there are any.
    if (!transaction_synced_) TRY(unseen_.note_super());
  }
  if (TRY(has_active_journal())) {
    // In WAL nothing would tell later: its pages are taken as they are.
    if (offset_bytes == 0 && !DatabaseHeader::parse(data).ok()) {
      return unreadable_header(paths_.name());
    }
    // At the end a rollback that has written the first page looks like the commit that has raised the counter.
    if (env_.sharing.may_be_bypassed && write_set_.seen().empty() && state_.control().change_counter != 0) {
      const Result<std::optional<DatabaseHeader>> header = files_.read_file_header();
      if (header.ok() && header.value() && header.value()->change_counter != state_.control().change_counter)
        compare_all_ = true;
    }
    write_set_.note_write(offset_bytes, data.size());
    return {};
  }
  if (offset_bytes == 0 && !DatabaseHeader::parse(data).ok()) {
    return Error(ErrorCode::kInvalid,
                 "'" + paths_.name() + "' would be no SQLite database: only databases live on this mount");
  }
  return Error(ErrorCode::kReadOnly, "'" + paths_.name() +
                                         "' is written without a rollback journal (journal_mode MEMORY or OFF, or a "
                                         "plain copy), which cannot be captured");
}

// ---- a journal whose writes are not seen (unseen_journal.h) ----

Status JournalCapture::opened(bool unseen) {
  Status ended = capture_missed_end();
  CaptureLock lock(state_.mutex);
  if (!ended.ok()) return ended;  // it is tried again: the journal still tells
  unseen_.reset(unseen);
  return {};
}

void JournalCapture::truncated() {
  CaptureLock lock(state_.mutex);
  journal_active_ = false;
  unlinks_journal_ = false;
}

void JournalCapture::unlinked() {
  CaptureLock lock(state_.mutex);
  journal_active_ = false;
  unseen_.reset(false);
  unlinks_journal_ = true;
}

Status JournalCapture::before_sync() {
  if (!unseen_.is_unseen()) return {};
  TRY(capture_missed_end());
  CaptureLock lock(state_.mutex);
  return unseen_.note_super();
}

Status JournalCapture::capture_missed_end() {
  if (!unseen_.is_unseen()) return {};
  CaptureLock lock(state_.mutex);
  if (state_.life.is_replica()) return {};
  TRY(state_.usable());
  return files_.in_wal_mode() ? Status() : follow();
}

// Where the last transaction seen to write is not in flight any more, the file is as it left it.
Status JournalCapture::follow() {
  const uint64_t stamp = TRY(unseen_.read_stamp());
  const uint64_t known = state_.control().journal_stamp;
  if (known != 0 && known != stamp) {
    unlinks_journal_ = false;
    recorder_.begin();
    TRY(recorder_.forget_failed(capture()));
    TRY(end_transaction());
  }
  journal_active_ = stamp != 0;
  unseen_.note_stamp(stamp);
  return {};
}

}  // namespace litefs

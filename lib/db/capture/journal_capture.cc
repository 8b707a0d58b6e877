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

#include <algorithm>

#include "db/capture/whole_comparison.h"
#include "sqlite/free_list.h"
#include "sqlite/header.h"

namespace litefs {
namespace {
constexpr uint64_t kPgnoMax = 0xfffffffe;  // of SQLite
constexpr size_t kManyFreeLeaves = 10000;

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
  written_.clear();
  journal_active_ = journal_unseen_ = false;
  unseen_journal_.reset();
  note_stamp(0);
}

void JournalCapture::note_written(uint64_t offset_bytes, uint64_t size_bytes) {
  const uint32_t page_size = state_.control().page_size;
  if (page_size == 0 || size_bytes == 0) return;  // a new database: all of it is captured
  const uint64_t last = (offset_bytes + size_bytes - 1) / page_size;
  for (uint64_t index = offset_bytes / page_size; index <= last && index < kPgnoMax; ++index) {
    written_.add(static_cast<Pgno>(index + 1));
  }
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

// The pages that the transaction may have changed.
Status JournalCapture::add_unseen_writes(const JournalIndex& journal, Pgno size_after, PageSet& pages) {
  for (const auto& [pgno, offset] : journal.places()) pages.add(pgno);
  for (Pgno pgno = journal.header().original_size + 1; pgno <= size_after; ++pgno) pages.add(pgno);
  Bytes page(journal.header().page_size);
  if (!TRY(journal.original(1, page)) || !has_reached_commit(page)) return add_free_leaves(journal, pages);
  if (!has_free_pages(page)) return {};
  // SQLite journals a trunk before it takes one of its leaves into use (allocateBtreePage).
  for (const auto& [pgno, offset] : journal.places()) {
    TRY(journal.original(pgno, page));
    visit_trunk_leaves(page, journal.header().original_size, [&](Pgno leaf) { pages.add(leaf); });
  }
  return {};
}

// The first page is never spilled. So the file has another change counter only when a commit has synced all of the
// journal. Before that a leaf may be written whose trunk is in a part of the journal that does not count yet.
bool JournalCapture::has_reached_commit(ByteView first_page_before) {
  const Result<DatabaseHeader> before = DatabaseHeader::parse(first_page_before);
  const Result<std::optional<DatabaseHeader>> now = files_.read_header();
  return before.ok() && now.ok() && now.value() && now.value()->change_counter != before.value().change_counter;
}

Status JournalCapture::add_free_leaves(const JournalIndex& journal, PageSet& pages) {
  size_t leaves = 0;
  auto read_old = [&](Pgno pgno, MutableByteView page) NO_THREAD_SAFETY_ANALYSIS -> Status {
    if (TRY(journal.original(pgno, page))) return {};
    return files_.read_file_page(pgno, page);
  };
  TRY(visit_free_leaves(journal.header().page_size, journal.header().original_size, read_old, [&](Pgno leaf) {
    pages.add(leaf);
    ++leaves;
  }));
  if (leaves > kManyFreeLeaves && !warned_of_leaves_) {
    warned_of_leaves_ = true;
    env_.log
        .warning(
            "all free pages are compared after a rollback, and after commits in locking_mode=EXCLUSIVE, where the node "
            "does not see the writes: VACUUM ends this")
        .kv("database", paths_.name())
        .kv("pages", leaves);
  }
  return {};
}

Status JournalCapture::end_transaction(SyncLog sync) {
  written_.clear();
  compare_all_ = false;
  note_stamp(0);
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
  const Compared file = state_.started && journal_active_ ? Compared::kInUse : Compared::kMayBeReplaced;
  if (compare_all_) TRY(keep_changes(state_, found->pages, source, file));
  return record(found->pages, source);
}

// Each transaction raises the change counter by one; in EXCLUSIVE mode only the first does. One of which we saw no end
// can only be of two writers at once, which SQLite 3.40 does not always prevent in EXCLUSIVE mode.
bool JournalCapture::missed_transaction(const DatabaseHeader& header) {
  const uint32_t captured = state_.control().change_counter;
  return captured != 0 && header.change_counter - captured > 1;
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
    pages.replaces = recorder_.size_pages() == 0 || pages.page_size != state_.control().page_size;
    if (were_writes_unseen_ && !pages.replaces && missed_transaction(*header)) {
      env_.log.warning("a transaction passed unseen; comparing all pages").kv("database", paths_.name());
      compare_all_ = true;
    }
  }
  if (header && !pages.replaces && !compare_all_) {
    changes->journal = TRY(files_.open_journal());
    PageSet changed = written_;
    // Also where only a process before this one wrote so: the journal may be of that process, which died.
    if (were_writes_unseen_ && changes->journal) TRY(add_unseen_writes(*changes->journal, pages.size_after, changed));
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
  note_stamp(0);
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
  if (journal_unseen_) {
    TRY(follow());
    // Its syncs ask for it, where there are any.
    if (!transaction_synced_) TRY(note_unseen_super());
  }
  if (TRY(has_active_journal())) {
    // In WAL nothing would tell later: its pages are taken as they are.
    if (offset_bytes == 0 && !DatabaseHeader::parse(data).ok()) {
      return unreadable_header(paths_.name());
    }
    note_written(offset_bytes, data.size());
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

}  // namespace litefs

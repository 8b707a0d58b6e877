// Capture on a primary where SQLite keeps a rollback journal: what a transaction changed is recorded at the moment when
// its journal becomes final. journal_capture.cc says how that is known.
//
// Where the front end does not see the journal's writes, the end of a transaction is found by the journal's header
// (unseen_journal.h).
//
// Thread rule: any thread; the capture mutex is taken where REQUIRES does not ask for it.
#pragma once

#include <atomic>
#include <memory>
#include <optional>

#include "db/capture/page_sources.h"
#include "db/capture/super_journal.h"
#include "db/capture/unseen_journal.h"
#include "db/capture/write_set.h"

namespace litefs {

// When the record of a transaction that SQLite synced reaches the device: before the answer, or soon after it. That is
// for a journal whose removal SQLite does not sync: as long as a power cut may bring that back, or longer.
enum class SyncLog { kNow, kLater };

// What a transaction with a rollback journal may have changed.
struct FileChanges {
  ChangedPages pages;
  std::optional<JournalIndex> journal;

  FilePages source(OpenFiles& files) const { return {files, journal ? &*journal : nullptr, pages.page_size}; }
};

class JournalCapture {
 public:
  JournalCapture(CommittedState& state, OpenFiles& files, SuperJournal& super, TransactionRecorder& recorder)
      : state_(state), env_(state.env), paths_(state.paths), files_(files), super_(super), recorder_(recorder) {}

  // ---- what applications do with the journal ----

  // Whether this write of the journal makes its transaction final by zeros in the header (PERSIST).
  static bool finalizes(uint64_t offset_bytes, ByteView data);
  void finalized_by_zeros() { unlinks_journal_ = false; }
  Status before_write(uint64_t offset_bytes, ByteView data);
  void truncated();  // to nothing
  void unlinked();
  // Whether the writes to a journal that is made now need not be seen, as its end probably will be. Then the front end
  // tells of its opening, of its syncs before they take effect, and of its last closing.
  bool may_be_unseen() const { return unlinks_journal_ && !writes_unseen_; }
  Status opened(bool unseen);
  Status before_sync();
  Status closed() { return opened(false); }
  // Records what a transaction has changed whose end was not seen.
  Status capture_missed_end();
  bool is_unseen() const { return unseen_.is_unseen(); }
  UnseenJournal& unseen_journal() { return unseen_; }

  // ---- and with the database file ----

  // Whether the front end sees the application's writes to the database file. By default it does.
  void set_writes_unseen(bool unseen);
  bool are_writes_unseen() const { return writes_unseen_; }
  bool were_writes_unseen() const { return were_writes_unseen_; }
  // What was written until now is captured, or was nothing.
  void forget_unseen_writes() {
    // In two steps, as set_writes_unseen() may come in between: it holds no mutex.
    if (!writes_unseen_) were_writes_unseen_ = false;
    if (writes_unseen_) were_writes_unseen_ = true;
  }
  // An application synced the database.
  void note_sync() { transaction_synced_ = true; }
  bool is_synced() const { return transaction_synced_; }
  // kReadOnly: no journal protects what is written.
  Status before_database_write(uint64_t offset_bytes, ByteView data) REQUIRES(capture_mutex);

  // ---- capture ----

  // The journal's transaction is about to be final: records what it changed. An error refuses the commit; a transaction
  // that has been rolled back is never refused.
  Status finalize(SyncLog sync) REQUIRES(capture_mutex);
  // Whether the transaction whose journal is still there has been taken back.
  Result<bool> rolled_back();
  // Whether it has been taken back, or a super-journal commits it.
  Result<bool> transaction_decided() REQUIRES(capture_mutex);
  // Records what it has changed.
  Status capture() REQUIRES(capture_mutex);
  // What a transaction may have changed, as the file has it now; null: there is nothing and was nothing.
  Result<std::unique_ptr<FileChanges>> changes() REQUIRES(capture_mutex);
  // The log has what the transaction changed.
  Status end_transaction(SyncLog sync = SyncLog::kNow) REQUIRES(capture_mutex);
  // Records what differs of the whole file.
  Status capture_whole_file() REQUIRES(capture_mutex);
  // Records which of these pages of the file differ from the captured state.
  Status record(const ChangedPages& pages, PageSource& source) REQUIRES(capture_mutex);
  WriteSet& write_set() { return write_set_; }

  bool is_active() const { return journal_active_; }
  // Whether no transaction is under way, and none is left to be captured.
  bool is_idle() REQUIRES(capture_mutex) {
    return !journal_active_ && !is_unseen() && write_set_.seen().empty() && !compare_all_;
  }
  // Whether the file may have something of a transaction that is not recorded, though its journal may be final.
  bool owes_capture() REQUIRES(capture_mutex) {
    return !write_set_.seen().empty() || compare_all_ || (is_unseen() && state_.control().journal_stamp != 0);
  }
  // Where the write that was to make the journal final has failed, after it was seen, the journal is played back.
  Result<bool> has_active_journal() REQUIRES(capture_mutex);
  // Where the last transaction seen to write is not in flight any more, the file is as it left it.
  Status follow() REQUIRES(capture_mutex);
  // The database has been deleted, or the node has removed its journal.
  void forget() REQUIRES(capture_mutex);

  // At a start while other processes go on using the files.
  Status take_over() REQUIRES(capture_mutex);
  // Removes the journal that take_over() has found, if the log has its transaction: replicas may show that already. The
  // journal's writer is dead. The caller has the database locked, and would play the journal back.
  Status before_playback() REQUIRES(capture_mutex);
  // The journal's transaction counts, should its writer die: before_playback() removes the journal.
  void let_log_decide() REQUIRES(capture_mutex) { inherited_ = true; }

 private:
  Result<bool> transaction_recorded() REQUIRES(capture_mutex);
  bool missed_transaction(const DatabaseHeader& header) REQUIRES(capture_mutex);
  Status capture_at_rest() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  SuperJournal& super_;
  TransactionRecorder& recorder_;
  UnseenJournal unseen_{state_, super_};
  WriteSet write_set_{state_, files_};  // not captured yet

  std::atomic<bool> journal_active_{false};
  std::atomic<bool> unlinks_journal_{false};     // the last transaction ended so, and no connection has come since
  std::atomic<bool> transaction_synced_{false};  // the file, since the journal's last end
  std::atomic<bool> writes_unseen_{false};
  std::atomic<bool> were_writes_unseen_{false};         // and it is not known whether there were any
  bool compare_all_ GUARDED_BY(capture_mutex) = false;  // what changed is not known
  bool inherited_ GUARDED_BY(capture_mutex) = false;    // the journal was hot when its owner died, and has not ended
};

}  // namespace litefs

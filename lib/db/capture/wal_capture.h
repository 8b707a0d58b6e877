// Capture on a primary, of what SQLite has committed in the WAL. The WAL is followed by the wal-index, or, where none
// is in use, by the chain of frame checksums. A commit cannot be refused there.
//
// Thread rule: any thread; the capture mutex is taken where REQUIRES does not ask for it.
#pragma once

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>

#include "db/capture/journal_capture.h"
#include "db/capture/wal_index_use.h"
#include "db/files/backfill_check.h"

namespace litefs {

class WalCapture {
 public:
  WalCapture(CommittedState& state, OpenFiles& files, WalIndexUse& index, TransactionRecorder& recorder,
             JournalCapture& journal)
      : state_(state),
        env_(state.env),
        paths_(state.paths),
        files_(files),
        index_(index),
        recorder_(recorder),
        journal_(journal),
        backfill_(state, files) {}

  BackfillCheck& backfill() { return backfill_; }

  // ---- what applications do with -wal ----

  // An application has opened -wal so that it may write there.
  Status wal_opened();
  // No application has -wal open any more. For front ends that can tell: with the others it always counts as open.
  void wal_closed() { wal_open_ = false; }
  void set_wal_open(bool open) { wal_open_ = open || !env_.sharing.tells_of_wal_close; }
  bool is_wal_open() const { return wal_open_; }
  // Around an application's sync of -wal.
  void sync_begins() { ++wal_syncs_; }
  void sync_ended(const Status& synced);
  bool is_syncing() const { return wal_syncs_ > 0; }
  // An application synced a file of this database: what is captured from now on is worth a sync.
  void note_application_sync() {
    application_syncs_ = true;
    journal_.note_sync();
  }

  // ---- capture ----

  // Captures everything that is committed now. `urgent`: the caller is about to let a checkpoint take effect; the log
  // is synced too when the application syncs, also on a replica. Not urgent: the caller is a reader, who in chain mode
  // waits up to ChainTrust::kHeldMaxNs for a commit that does not count yet.
  Status drain(bool urgent);
  // As drain(true).
  Status drain_to_device() REQUIRES(capture_mutex);
  // As drain(), for the poller: answers whether anything was new, or will be in a moment; never waits for a torn
  // header.
  Result<bool> poll();
  // Whether a primary's plain file has nothing to drain. It waits for no lock, and is false then.
  bool is_drained();
  // Clock::monotonic_ns() of the last drain by the output gate, or by one of a stream of commits that wait. For
  // kGatedNs the poller leaves the database to the next one, as it would only split batches and take processor time.
  std::atomic<int64_t> gated_ns{0};
  static constexpr int64_t kGatedNs = 4'000'000;
  // Whether a write transaction is open in a plain file. No file event tells when its commit is published.
  bool has_writer();
  // Whether the next poll may wait for a batch of transactions. Not if it may have to mend a stale checkpoint
  // (db/files/backfill_check.h): a checkpoint is under way, or the application does not sync, so that none is
  // announced.
  bool may_batch() const { return application_syncs_ && !backfill_.saw_checkpoint(); }
  // Whether applications checkpoint, so that poll() has more to do than to capture.
  bool needs_polls() const { return !env_.sharing.pins_wal; }
  bool has_followers() const { return env_.observer.has_followers(); }
  // Patient: for a caller that is about to let a checkpoint take effect.
  Result<bool> drain_locked(bool patient) REQUIRES(capture_mutex);
  // Compares all pages with the captured state, at this size, while applications go on; what differs is a transaction.
  Status compare_live(Pgno size_after, Doubt doubt = Doubt::kDamage) REQUIRES(capture_mutex);
  // Whether pages of the file may have changed by no frame that was seen: then the next drain compares all.
  void suspect_file(bool suspect) REQUIRES(capture_mutex);
  // What a checkpoint has moved into the file without the chain of checksums having told of it.
  Status compare_unchained(std::optional<uint64_t> new_size_bytes);

  // The commit that ends here does not count until it is released, also where no index says so (prepared_commit.h).
  void withhold(const WalAnchor& end) REQUIRES(capture_mutex) {
    withheld_ = end;
    is_withholding_ = true;
    asked_ = std::min(asked_ + 1, 2);  // this one, and the one before if that is not captured yet
    const int64_t now_ns = env_.clock.monotonic_ns();
    if (now_ns - std::exchange(withheld_ns_, now_ns) < kGatedNs) gated_ns = now_ns;
  }
  // Clock::monotonic_ns() of the first commit in the WAL that has not asked, since this was last set to 0.
  std::atomic<int64_t> unasked_since_ns{0};
  bool is_withholding() const { return is_withholding_; }
  // Makes its record.
  Status capture_withheld() REQUIRES(capture_mutex);
  void release_withheld() { is_withholding_ = false; }

  // At a start while other processes go on using the files.
  Status take_over() REQUIRES(capture_mutex);

  // A WAL can be restarted only after a checkpoint that follows its last commit. These tell whether one was seen.
  void note_checkpoint() REQUIRES(capture_mutex) { last_commit_epoch_ = {}; }
  bool has_commits_since_checkpoint() REQUIRES(capture_mutex) { return last_commit_epoch_ == state_.epoch; }
  // Whether nothing is left to be captured, where there is no WAL.
  bool is_idle() REQUIRES(capture_mutex) { return wal_syncs_ == 0 && !suspect_; }
  // Whether nothing is left to be captured beside a WAL. Drains the WAL first, where no application has it open.
  bool is_all_captured() REQUIRES(capture_mutex);
  void release() REQUIRES(capture_mutex) { page_ = previous_ = Bytes(); }

 private:
  class WalPages;
  Result<bool> drain_with(WalTail::DrainOptions options) REQUIRES(capture_mutex);
  Status check_pinned_file() REQUIRES(capture_mutex);
  bool begins_checkpoint() REQUIRES(capture_mutex);
  void write_behind() REQUIRES(capture_mutex);
  Status drain_for_reader();
  void sync_log_for_checkpoint() REQUIRES(capture_mutex);
  Status capture_transaction(const WalTail::Transaction& transaction) REQUIRES(capture_mutex);
  Result<ByteView> previous_image(Pgno pgno, Checksum expected, size_t page_size) REQUIRES(capture_mutex);
  Result<bool> differs_from_captured(Pgno pgno) REQUIRES(capture_mutex);
  Status resynchronise(const Error& why) REQUIRES(capture_mutex);
  Status drain_committed() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  WalIndexUse& index_;
  TransactionRecorder& recorder_;
  JournalCapture& journal_;
  BackfillCheck backfill_;

  int asked_ GUARDED_BY(capture_mutex) = 0;  // commits that have asked, and are not published yet
  bool warned_of_frames_ GUARDED_BY(capture_mutex) = false;
  std::optional<Epoch> last_commit_epoch_ GUARDED_BY(capture_mutex);  // nothing: a checkpoint has followed it
  WalSalts last_salts_ GUARDED_BY(capture_mutex){};                   // of that commit
  bool suspect_ GUARDED_BY(capture_mutex) = false;  // a page changed that no frame explains; control knows, too
  uint64_t written_behind_bytes_ GUARDED_BY(capture_mutex) = 0;  // of the WAL
  Bytes page_ GUARDED_BY(capture_mutex);
  Bytes previous_ GUARDED_BY(capture_mutex);
  WalAnchor withheld_ GUARDED_BY(capture_mutex);
  int64_t withheld_ns_ GUARDED_BY(capture_mutex) = 0;
  std::atomic<bool> is_withholding_{false};
  std::atomic<bool> application_syncs_{false};
  std::atomic<int> wal_syncs_{0};
  std::atomic<bool> wal_open_{true};  // by an application
};

}  // namespace litefs

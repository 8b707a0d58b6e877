#include "db/capture/wal_capture.h"

#include <algorithm>
#include <utility>

#include "base/planted_bug.h"
#include "db/capture/whole_comparison.h"
#include "env/write_watch.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

constexpr int64_t kRereadPauseUs = 500;
constexpr int kTornReadsMax = 10;
constexpr uint64_t kWriteBehindBytes = 512u << 10;
// At once. More may fill the device's queue, and the capture of all databases would wait.
constexpr uint64_t kWriteBehindBytesMax = 2u << 20;

bool is_missing_or_empty(FileSystem& files, const std::string& path) {
  const Result<FileInfo> there = files.info(path);
  return there.ok() ? there.value().size_bytes == 0 : there.error().code() == ErrorCode::kNotFound;
}

}  // namespace

Status WalCapture::drain(bool urgent) {
  if (!urgent) return drain_for_reader();
  CaptureLock lock(state_.mutex);
  if (PLANTED("no-drains")) return {};
  TRY(state_.usable());
  return drain_to_device();
}

// The checkpoint that is under way makes the WAL overwritable: what SQLite made durable there must be so here. On a
// replica nothing is captured, and the log is to be ahead of the file.
Status WalCapture::drain_to_device() {
  if (!state_.life.is_replica()) {
    Result<bool> drained = drain_locked(true);
    if (!drained.ok()) return drained.error();
  }
  return state_.life.is_replica() || application_syncs_ ? state_.sync_log() : Status();
}

// Each checkpoint that syncs begins with a sync of the WAL, and has said so in the index. A partial one writes the file
// and does not sync it: what the file may have from then on the log must have, or a power cut leaves a file that is in
// no state of the log. Its end is asked for by itself, so that an error here need not be told.
void WalCapture::sync_log_for_checkpoint() {
  if (PLANTED("no-drains")) return;
  if (!state_.life.is_replica() && !begins_checkpoint()) return;
  const Status drained = drain_to_device();
  if (!drained.ok()) env_.log.warning("capture failed").kv("database", paths_.name()).error(drained.error());
}

Result<bool> WalCapture::poll() {
  CaptureLock lock(state_.mutex);
  if (state_.life.is_replica() || files_.lacks_pin()) return false;
  TRY(state_.usable());
  index_.apply_close();
  Result<bool> drained = drain_locked(false);
  // The front end has been told of a changed file, and starts it again.
  if (!drained.ok() && env_.sharing.pins_wal && drained.error().code() == ErrorCode::kBusy) return false;
  const bool any = TRY(std::move(drained));
  if (!env_.sharing.pins_wal) TRY(backfill_.mend());
  if (any && application_syncs_) write_behind();
  return any || files_.tail.holds_commit();
}

// A checkpoint begins with a sync of the WAL, for which the application waits. What is captured stays as it is until
// then, and so can go to the device meanwhile. That saves more time than the log's own sync takes.
void WalCapture::write_behind() {
  if (!files_.tail.has_wal()) return;
  const uint64_t captured_bytes =
      uint64_t{state_.current().anchor.frame} * (state_.control().page_size + kWalFrameHeaderBytes);
  const uint64_t end_bytes = captured_bytes - captured_bytes % kWriteBehindBytes;
  uint64_t begin_bytes = std::exchange(written_behind_bytes_, end_bytes);
  if (begin_bytes > end_bytes) begin_bytes = 0;  // the WAL has begun anew
  if (begin_bytes == end_bytes) return;
  files_.tail.wal()->start_writeback(begin_bytes, std::min(end_bytes - begin_bytes, kWriteBehindBytesMax));
}

bool WalCapture::is_all_captured() {
  if (wal_open_) return false;
  index_.apply_close();
  if (!files_.tail.follows_chain()) return false;
  const Result<bool> drained = drain_locked(true);
  return drained.ok() && is_idle() && !files_.tail.holds_commit();
}

// Patient: for somebody who is about to let a checkpoint take effect.
Result<bool> WalCapture::drain_locked(bool patient) {
  return drain_with({patient, patient ? ChainEnd::kSettled : ChainEnd::kUnknown, wal_syncs_ > 0});
}

Result<bool> WalCapture::drain_with(WalTail::DrainOptions options) {
  if (files_.lacks_pin()) return false;
  if (is_withholding_) options.withheld = withheld_;
  if (journal_.is_unseen() && state_.life.is(Life::kPrimary) && !files_.in_wal_mode()) TRY(journal_.follow());
  // A WAL beside no database, or an empty one, is left of one that was deleted, or is about to be unlinked. SQLite
  // removes it unread; captured, it would bring the deleted database back.
  const bool deleted = state_.life.is_open() && state_.current().size_pages == 0;
  if (deleted &&
      (state_.control().planned_kind == PlannedKind::kRemove || is_missing_or_empty(env_.files, paths_.database()))) {
    return false;
  }
  recorder_.begin();
  bool is_checked = !files_.pin;
  Result<WalTail::Outcome> outcome = files_.tail.drain(
      [&](const WalTail::Transaction& transaction) NO_THREAD_SAFETY_ANALYSIS -> Status {
        if (!std::exchange(is_checked, true)) TRY(check_pinned_file());
        if (asked_ > 0) {
          --asked_;
        } else if (unasked_since_ns == 0 && state_.life.is(Life::kPrimary)) {
          unasked_since_ns = env_.clock.monotonic_ns();
        }
        // The last generation has ended without a checkpoint of the VFS, and may have had further commits.
        const bool has_restarted = transaction.end().salts != std::exchange(last_salts_, transaction.end().salts);
        if (has_restarted && env_.sharing.may_be_bypassed && has_commits_since_checkpoint()) suspect_file(true);
        last_commit_epoch_ = state_.epoch;
        return capture_transaction(transaction);
      },
      options);
  if (!outcome.ok()) {
    // What was captured before the error counts.
    Status flushed = recorder_.forget_failed(recorder_.flush());
    if (!flushed.ok()) return flushed.error();
    ErrorCode code = outcome.error().code();
    // A new file of the same name publishes its own frames in this index, which is no damage.
    if (code == ErrorCode::kCorrupt && files_.pin) TRY(recorder_.forget_failed(check_pinned_file()));
    if (code == ErrorCode::kDiverged && state_.life.is_open()) {
      TRY(recorder_.forget_failed(resynchronise(outcome.error())));
      return true;
    }
    if (code == ErrorCode::kDiverged || code == ErrorCode::kCorrupt || code == ErrorCode::kUnsupported)
      return state_.stop_with(outcome.error());
    TRY(recorder_.forget_failed(outcome.error()));
  }
  TRY(recorder_.forget_failed(recorder_.flush()));
  if (files_.tail.unchecked_frames() > 0 && !warned_of_frames_) {
    warned_of_frames_ = true;
    env_.log
        .warning(
            "SQLite committed frames with wrong checksums (a savepoint took back spilled pages); they are replicated, "
            "and a crash before the next checkpoint will bring them back from the change log")
        .kv("database", paths_.name());
  }
  // In a rollback mode the file may be in the middle of a transaction.
  if (suspect_ && !recorder_.has_prepared() && (!state_.life.is_open() || files_.in_wal_mode())) {
    suspect_ = false;
    const Status compared = recorder_.forget_failed(compare_live(state_.current().size_pages));
    if (!compared.ok()) {
      suspect_ = true;  // again, at the next drain
      return compared.error();
    }
    if (!suspect_) suspect_file(false);
  }
  recorder_.succeeded();
  if (outcome.value() == WalTail::Outcome::kWait && options.patient) {
    return Error(ErrorCode::kTimedOut, paths_.shm() + " stays without a valid header");
  }
  return outcome.value() == WalTail::Outcome::kDelivered;
}

// Frames that follow another program's change of the file do not continue the captured state.
Status WalCapture::check_pinned_file() {
  if (TRY(files_.pin->check_file()) == FileChange::kNone) return {};
  env_.observer.changed(paths_.name());
  return Error(ErrorCode::kBusy, "another program has changed or removed " + paths_.database());
}

bool WalCapture::is_drained() {
  if (!state_.mutex.try_lock()) return false;
  const bool is_drained = state_.life.is(Life::kPrimary) && state_.status.state() == DatabaseState::kReady &&
                          files_.pin && !suspect_ && !recorder_.has_prepared() &&
                          files_.tail.anchor() == state_.current().anchor && files_.tail.is_at_end();
  state_.mutex.unlock();
  return is_drained;
}

bool WalCapture::has_writer() {
  CaptureLock lock(state_.mutex);
  if (!files_.pin) return false;
  const Result<bool> is_locked = files_.pin->has_writer();
  return is_locked.ok() && is_locked.value();
}

// A transaction's frames; where it has none of a page, what is there.
class WalCapture::WalPages final : public PageSource {
 public:
  WalPages(WalCapture& capture, const WalTail::Transaction& transaction)
      : capture_(capture), transaction_(transaction) {}

  Status read(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex) override {
    const std::vector<WalTail::Transaction::Page>& frames = transaction_.pages();
    const auto frame = std::partition_point(frames.begin(), frames.end(), [&](auto& one) { return one.pgno < pgno; });
    if (frame != frames.end() && frame->pgno == pgno) return transaction_.read(*frame, page);
    return CurrentPages(capture_.files_).read(pgno, page);
  }
  Result<ByteView> previous(Pgno pgno, Checksum expected) REQUIRES(capture_mutex) override {
    const bool was_suspect = capture_.suspect_;
    Result<ByteView> image = capture_.previous_image(pgno, expected, transaction_.page_size());
    if (capture_.suspect_ && !was_suspect) has_met_damage = true;
    return image;
  }

 private:
  WalCapture& capture_;
  const WalTail::Transaction& transaction_;
};

Status WalCapture::capture_withheld() {
  TRY(files_.tail.peek(withheld_, [this](const WalTail::Transaction& transaction)
                                      NO_THREAD_SAFETY_ANALYSIS { return capture_transaction(transaction); }));
  return recorder_.flush();
}

Status WalCapture::capture_transaction(const WalTail::Transaction& transaction) {
  if (!files_.file) TRY(files_.open());
  // Where SQLite publishes the prepared transaction nothing differs from it. Where a writer that has not asked
  // publishes another one in its place, the record below takes it back.
  std::vector<Pgno> prepared;
  if (recorder_.has_prepared()) {
    const bool is_same = transaction.end() == recorder_.prepared_anchor();
    if (!is_same) prepared = recorder_.prepared_pages();
    TRY(recorder_.commit_prepared());
    if (is_same) return {};
  }
  ChangedPages changed;
  changed.size_after = transaction.size_after();
  changed.page_size = transaction.page_size();
  if (changed.size_after > recorder_.size_pages() + kAbsentPagesMax) {
    const uint64_t in_file = TRY(files_.file->info()).size_bytes / changed.page_size;
    TRY(check_size_is_possible(paths_.wal(), changed.size_after, in_file + transaction.end().frame));
  }
  // Pages by which the database grew and of which no frame was written belong to the state too.
  Pgno grown = recorder_.size_pages() + 1;
  for (const WalTail::Transaction::Page& page : transaction.pages()) {
    for (; grown < page.pgno && grown <= changed.size_after; ++grown) changed.pgnos.push_back(grown);
    if (page.pgno == grown) ++grown;
    changed.pgnos.push_back(page.pgno);
  }
  for (; grown <= changed.size_after; ++grown) changed.pgnos.push_back(grown);
  if (!prepared.empty()) {
    changed.pgnos.insert(changed.pgnos.end(), prepared.begin(), prepared.end());
    std::sort(changed.pgnos.begin(), changed.pgnos.end());
    changed.pgnos.erase(std::unique(changed.pgnos.begin(), changed.pgnos.end()), changed.pgnos.end());
  }
  changed.replaces = recorder_.size_pages() == 0;
  WalPages source(*this, transaction);
  return recorder_.record(changed, source, transaction.end());
}

// The image that the page had before, where it can still be had: its hash must be the captured one.
Result<ByteView> WalCapture::previous_image(Pgno pgno, Checksum expected, size_t page_size) {
  previous_.resize(page_size);
  for (int i = 0; i < kTornReadsMax; ++i) {
    if (!TRY(files_.read_current_page(pgno, previous_))) return ByteView();
    Checksum found = masked_hash(pgno, previous_);
    if (found == expected) return ByteView(previous_);
    // A partial checkpoint may have moved a newer, published frame over it, or be about it (the kernel does not keep
    // a read from seeing half of a write). Anything else means that the file changed without a frame that we saw.
    if (suspect_ || TRY(files_.tail.holds_image(pgno, found))) return ByteView();
  }
  suspect_file(true);
  return ByteView();
}

// Control knows it before the log has what was found with it: after a death on the way the next start compares.
void WalCapture::suspect_file(bool suspect) {
  suspect_ = suspect;
  ControlState state = state_.control();
  if (state.file_suspect == suspect) return;
  state.file_suspect = suspect;
  state_.store(state);
}

// The database differs from what was captured and no frame explains it: every page is compared, and the difference
// becomes a transaction of its own. Writers go on meanwhile; a page with a frame that is not captured yet is left
// to that frame.
Status WalCapture::compare_live(Pgno size_after, Doubt doubt) {
  env_.log.info("a page is not what was captured; comparing all pages").kv("database", paths_.name());
  recorder_.begin();
  const ControlState& state = state_.control();
  // Where the WAL has begun anew, all that was delivered is in the file, and the frames are being overwritten.
  const std::optional<WalSalts> generation = TRY(files_.tail.generation());
  if (generation != files_.tail.anchor().salts) files_.tail.forget_frames();
  ChangedPages pages;
  pages.page_size = state.page_size;
  pages.size_after = size_after;
  if (state_.life.is_open()) pages.doubt = doubt;
  for (Pgno pgno = 1; pgno <= pages.size_after; ++pgno) {
    if (pgno == lock_page(pages.page_size)) continue;
    if (TRY(differs_from_captured(pgno))) pages.pgnos.push_back(pgno);
  }
  if (TRY(files_.tail.generation()) != generation) {
    suspect_ = true;  // it began anew meanwhile: again, at the next drain
    return {};
  }
  CurrentPages source(files_);
  TRY(keep_changes(state_, pages, source, state_.life.is_open() ? Compared::kInUse : Compared::kMayBeReplaced));
  TRY(recorder_.record(pages, source, files_.tail.anchor()));
  TRY(recorder_.flush());
  if (pages.pgnos.empty()) return {};
  env_.log.error("the database had changed outside of its WAL; the pages that differed are a transaction now")
      .kv("database", paths_.name())
      .kv("pages", pages.pgnos.size());
  return {};
}

// A page that is just being written by a checkpoint may be read half old and half new: so it is read again.
Result<bool> WalCapture::differs_from_captured(Pgno pgno) {
  constexpr int kReads = 4;
  page_.resize(state_.control().page_size);
  for (int i = 0; i < kReads; ++i) {
    if (i > 0) sleep_us(kRereadPauseUs);
    if (!TRY(files_.read_current_page(pgno, page_))) std::memset(page_.data(), 0, page_.size());
    if (state_.agrees(pgno, page_)) return false;
  }
  return !TRY(files_.tail.published_beyond(pgno));
}

// ---- a WAL without an index ----
//
// It is followed by the chain of frame checksums (sqlite/tail.h, db/capture/wal_index_use.h).

Status WalCapture::wal_opened() {
  CaptureLock lock(state_.mutex);
  if (!state_.life.is_primary()) return {};
  TRY(state_.usable());
  // A name that leads to a new file: the old one was drained when it was unlinked.
  TRY(files_.tail.refresh());
  wal_open_ = true;
  index_.wal_opened();
  files_.tail.new_user();
  // Its writer is gone, and the next one recovers what the chain has.
  if (files_.tail.follows_chain()) release_withheld();
  return {};
}

void WalCapture::sync_ended(const Status& synced) {
  --wal_syncs_;
  CaptureLock lock(state_.mutex);
  if (!state_.usable().ok()) return;
  if (synced.ok()) sync_log_for_checkpoint();
  if (state_.life.is_replica() || !files_.tail.follows_chain()) return;
  // Its writer waits for us. A failed sync takes the commit at the chain's end back.
  const ChainEnd end = synced.ok() ? ChainEnd::kSettled : ChainEnd::kRefused;
  Result<bool> drained = drain_with({.patient = true, .chain_end = end, .syncing = false});
  if (!synced.ok()) {
    env_.log.warning("an application could not sync its WAL; its last commit is not captured")
        .kv("database", paths_.name())
        .error(synced.error());
  }
  if (!drained.ok()) env_.log.error("capture failed").kv("database", paths_.name()).error(drained.error());
}

// A checkpoint says in the index how far it will go, syncs the WAL, and then overwrites pages of the database file:
// until the sync is answered they are the previous images of what is not captured yet.
bool WalCapture::begins_checkpoint() {
  const Result<std::optional<WalTail::Index>> index = files_.tail.index();
  return index.ok() && index.value() && index.value()->checkpointed.is_open();
}

Status WalCapture::drain_for_reader() {
  HeldLooks looks;
  for (;;) {
    const int64_t began_ns = env_.clock.monotonic_ns();
    {
      CaptureLock lock(state_.mutex);
      if (state_.life.is_replica()) return {};
      TRY(state_.usable());
      Result<bool> drained = drain_with({.patient = true, .chain_end = ChainEnd::kUnknown, .syncing = wal_syncs_ > 0});
      if (!drained.ok()) return drained.error();
      if (!files_.tail.holds_commit()) return {};
    }
    if (looks.was_last(began_ns, env_.clock.monotonic_ns())) return {};
    sleep_us(ChainTrust::kHeldPauseUs);
  }
}

// A commit that was captured is none (its sync failed after it had counted), or a killed writer's
// successor found less than was published: where SQLite goes on from becomes the captured state, by
// one transaction.
Status WalCapture::resynchronise(const Error& why) {
  env_.log.error("SQLite goes on from another state than was captured; correcting it by a transaction")
      .kv("database", paths_.name())
      .kv("txid", state_.current().position.txid)
      .error(why);
  Pgno size_pages = 0;
  files_.tail.set_anchor(WalAnchor());
  WalTail::Outcome outcome = TRY(files_.tail.drain(
      [&size_pages](const WalTail::Transaction& transaction) {
        size_pages = transaction.size_after();
        return Status();
      },
      {.patient = true, .chain_end = ChainEnd::kUnknown, .syncing = wal_syncs_ > 0}));
  if (outcome == WalTail::Outcome::kWait) {
    return Error(ErrorCode::kTimedOut, paths_.shm() + " stays without a valid header");
  }
  const FileInfo info = TRY(files_.open());
  if (size_pages == 0) {
    size_pages = static_cast<Pgno>(info.size_bytes / state_.control().page_size);
  }
  return compare_live(size_pages, Doubt::kUnseenWrites);
}

// SQLite before 3.51 commits frames without right checksums when a savepoint takes back spilled
// changes (wal_tail.cc). Without an index nothing tells of them, or of any commit behind them,
// until a checkpoint moves their pages: then the database file has what the captured state has not.
// Called when the file's last write of a checkpoint is behind: at its truncation, and at its sync.
Status WalCapture::compare_unchained(std::optional<uint64_t> new_size_bytes) {
  CaptureLock lock(state_.mutex);
  const ControlState& state = state_.control();
  if (state_.life.is_replica() || PLANTED("no-drains") || state.current.size_pages == 0) return {};
  if (!files_.tail.has_wal() || !files_.tail.follows_chain()) return {};
  std::vector<Pgno> written;
  TRY(files_.tail.for_each_unchained_page([&](Pgno pgno) { written.push_back(pgno); }));
  if (written.empty()) return {};
  const FileInfo info = TRY(files_.open());
  // A file that is made larger may get its pages only after that; its sync will come.
  if (new_size_bytes && *new_size_bytes > info.size_bytes) return {};
  recorder_.begin();
  ChangedPages pages;
  pages.page_size = state.page_size;
  pages.size_after = static_cast<Pgno>(new_size_bytes.value_or(info.size_bytes) / state.page_size);
  FilePages source(files_, nullptr, state.page_size);
  written.push_back(1);
  for (Pgno pgno = state.current.size_pages + 1; pgno <= pages.size_after; ++pgno) written.push_back(pgno);
  std::sort(written.begin(), written.end());
  written.erase(std::unique(written.begin(), written.end()), written.end());
  page_.resize(state.page_size);
  for (Pgno pgno : written) {
    if (pgno > pages.size_after || pgno == lock_page(state.page_size)) continue;
    TRY(files_.read_file_page(pgno, page_));
    if (!state_.agrees(pgno, page_)) pages.pgnos.push_back(pgno);
  }
  if (pages.pgnos.empty() && pages.size_after == state.current.size_pages) return {};
  TRY(recorder_.forget_failed(recorder_.record(pages, source, files_.tail.anchor())));
  TRY(recorder_.forget_failed(recorder_.flush()));
  for (Pgno pgno : pages.pgnos) files_.tail.moved_to_file(pgno);
  env_.log
      .error(
          "SQLite committed frames with wrong checksums under locking_mode=EXCLUSIVE (a savepoint "
          "took back "
          "spilled pages); what a checkpoint made of them is one transaction now")
      .kv("database", paths_.name())
      .kv("pages", pages.pgnos.size());
  return {};
}

Status WalCapture::take_over() {
  // What SQLite has synced of the transactions to come it may have synced already.
  application_syncs_ = true;
  TRY(files_.tail.refresh());
  // Unlinked, behind a drain.
  if (state_.current().anchor != WalAnchor() && !TRY(env_.files.exists(paths_.wal()))) state_.move_anchor(WalAnchor());
  files_.tail.set_anchor(state_.current().anchor);
  // The owner may have died before it had compared all pages, for which the file must be open.
  if (state_.control().file_suspect && files_.in_wal_mode() && files_.open().ok()) suspect_ = true;
  TRY(index_.find_user());
  Status drained = drain_committed();
  if (index_.may_be_in_use()) return drained;
  // A process that has come meanwhile has asked nobody.
  TRY(files_.tail.refresh());
  TRY(index_.find_user());
  return index_.may_be_in_use() ? drain_committed() : drained;
}

// Where an index is in use: what is published. Else as a reader drains: the last commit of the chain may be refused by
// its sync for a while.
Status WalCapture::drain_committed() {
  HeldLooks looks;
  for (;;) {
    const int64_t began_ns = env_.clock.monotonic_ns();
    Result<bool> drained = drain_with({.patient = true, .chain_end = ChainEnd::kUnknown, .syncing = wal_syncs_ > 0});
    if (!drained.ok()) return drained.error();
    if (!files_.tail.holds_commit() || looks.was_last(began_ns, env_.clock.monotonic_ns())) break;
    sleep_us(ChainTrust::kHeldPauseUs);
  }
  files_.tail.set_last_index(std::nullopt);
  return {};
}

}  // namespace litefs

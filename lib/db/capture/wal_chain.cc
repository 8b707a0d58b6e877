// WalCapture: what only a WAL without an index needs, which is followed by the chain of frame checksums (sqlite/tail.h,
// db/capture/wal_index_use.h).
#include <algorithm>

#include "db/capture/wal_capture.h"
#include "env/write_watch.h"

namespace litefs {

Status WalCapture::wal_opened() {
  CaptureLock lock(state_.mutex);
  if (state_.is_replica || !(state_.started || state_.resting)) return {};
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
  if (state_.is_replica || !files_.tail.follows_chain()) return;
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
      if (state_.is_replica) return {};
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
  return compare_live(size_pages);
}

// SQLite before 3.51 commits frames without right checksums when a savepoint takes back spilled
// changes (wal_tail.cc). Without an index nothing tells of them, or of any commit behind them,
// until a checkpoint moves their pages: then the database file has what the captured state has not.
// Called when the file's last write of a checkpoint is behind: at its truncation, and at its sync.
Status WalCapture::compare_unchained(std::optional<uint64_t> new_size_bytes) {
  CaptureLock lock(state_.mutex);
  const ControlState& state = state_.control();
  if (state_.is_replica || env_.skip_drains || state.current.size_pages == 0) return {};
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
  ControlPoint point = state_.current();
  if (!(point.anchor == WalAnchor()) && !TRY(env_.files.exists(paths_.wal()))) {
    // Unlinked, behind a drain.
    point.anchor = WalAnchor();
    state_.advance(point);
  }
  files_.tail.set_anchor(point.anchor);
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

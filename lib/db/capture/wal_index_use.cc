// The one user of a WAL without an index has the database's EXCLUSIVE lock from before it opens -wal until it has
// closed it. So a -shm that no process has locked when -wal is opened is a dead one; and one that a process has locked
// then stays the index of all. A connection that opens -shm afterwards holds SHARED, so that the other is gone; its
// first user truncates it, and only then is it an index again. SQLite's last close unlinks -shm, then -wal: in between,
// nothing beyond the last mxFrame is captured. Where -shm is left, its users were killed, and the next connection
// follows the chain itself.
#include "db/capture/wal_index_use.h"

#include "sqlite/wal_checksum_repair.h"

namespace litefs {

void WalIndexUse::wal_opened() {
  const bool unused = unused_at_opens_.exchange(UINT64_MAX) == opens_;
  if (unused || files_.tail.index_unlinked()) end_use();
}

// The index's last user has gone, and the next connection recovers the WAL. It waits for the capture mutex first.
void WalIndexUse::end_use() {
  if (const Status repaired = repair_checksums(); !repaired.ok())
    env_.log.warning("cannot check the WAL's checksums").kv("database", paths_.name()).error(repaired.error());
  set_in_use(false);
}

Status WalIndexUse::repair_checksums() {
  // SQLite unlinks the index only after a complete checkpoint.
  if (files_.tail.index_unlinked()) return {};
  const std::optional<WalTail::Index> index = TRY(files_.tail.index());
  if (!index) return {};
  WalAnchor anchor = files_.tail.anchor();
  const Result<uint32_t> frames = repair_wal_checksums(env_.files, paths_.wal(), index->header, anchor);
  if (anchor != files_.tail.anchor()) {
    if (state_.current().anchor == files_.tail.anchor()) state_.move_anchor(anchor);
    files_.tail.set_anchor(anchor);
  }
  if (!frames.ok()) return frames.error();
  if (frames.value() != 0)
    env_.log.info("repaired the checksums of WAL frames").kv("database", paths_.name()).kv("frames", frames.value());
  return {};
}

void WalIndexUse::set_in_use(bool in_use) {
  files_.tail.set_index_in_use(in_use);
  may_be_in_use_ = in_use;
}

Status WalIndexUse::used() {
  CaptureLock lock(state_.mutex);
  if (!state_.life.is_primary()) return {};
  TRY(state_.usable());
  TRY(files_.tail.refresh());
  ++opens_;
  set_in_use(true);
  return {};
}

Status WalIndexUse::opened() {
  if (state_.mutex.try_lock()) {
    const bool counts = state_.life.is_primary();
    Status ready;
    if (counts) ready = state_.usable();
    if (counts && ready.ok()) ready = files_.tail.refresh();
    state_.mutex.unlock();
    if (!counts || !ready.ok()) return ready;
  }
  // Else a capture is going on. An index that others use is followed already; the first user of one begins() it.
  ++opens_;
  may_be_in_use_ = true;
  return {};
}

Status WalIndexUse::begins(uint64_t size_bytes) {
  CaptureLock lock(state_.mutex);
  if (!state_.life.is_primary()) return {};
  TRY(state_.usable());
  end_use();
  if (TRY(env_.files.info(paths_.shm())).size_bytes > size_bytes) {
    const std::unique_ptr<File> index = TRY(env_.files.open(paths_.shm(), OpenMode::kReadWrite));
    TRY(index->truncate(size_bytes));
  }
  TRY(files_.tail.refresh());
  // An answer from before this, that no process has it locked, is of the time before its user had.
  ++opens_;
  set_in_use(true);
  return {};
}

// A capture has the mutex for a whole transaction, and others may wait for who tells of this.
void WalIndexUse::closed() {
  note_closed(opens_);
  if (!state_.mutex.try_lock()) return;
  apply_close();
  state_.mutex.unlock();
}

void WalIndexUse::apply_close() {
  // Else it has been opened again since.
  const bool closed = closed_at_opens_.exchange(UINT64_MAX) == opens_;
  if (!closed || !state_.life.is(Life::kPrimary) || files_.tail.index_unlinked()) return;
  end_use();
}

void WalIndexUse::unused(uint64_t opens) {
  CaptureLock lock(state_.mutex);
  if (!state_.life.is(Life::kPrimary) || opens != opens_) return;
  end_use();
}

void WalIndexUse::succeed() {
  files_.tail.set_last_index(std::nullopt);
  ++opens_;
  set_in_use(true);
}

Status WalIndexUse::find_user() {
  files_.tail.set_last_index(std::nullopt);
  std::unique_ptr<File> shm = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadOnly));
  const bool used = shm && TRY(shm->is_locked(kDmsByte, 1));
  if (used) ++opens_;
  set_in_use(used);
  if (used || !shm) return {};
  // Its users were killed. A process that has the WAL open without an index, if there is one, goes on from where its
  // recovery ended.
  if (!files_.open().ok() || TRY(files_.file->is_locked(kPendingByte, kAllLockBytes))) return {};
  uint8_t bytes[2 * kWalIndexHeaderBytes];
  if (TRY(shm->read_at(0, bytes)) == sizeof bytes) files_.tail.set_last_index(WalIndexHeader::parse(bytes));
  return {};
}

}  // namespace litefs

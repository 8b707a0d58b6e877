#include "db/capture/page_repair.h"

#include <algorithm>

#include "sqlite/empty_wal_index.h"

namespace litefs {

Result<Pgno> PageRepair::begin(Pgno after, size_t pages_max) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (state_.is_replica) return Error(ErrorCode::kReadOnly, "this node is not the primary any more");
  TRY(files_.open());
  const KnownDamage::Pages known = state_.known_damage.pages();
  for (auto entry = known.upper_bound(after); entry != known.end() && pages_.size() < pages_max; ++entry) {
    const Pgno pgno = entry->first;
    Page page{.right = entry->second.right, .image = Bytes(state_.control().page_size)};
    TRY(files_.read_file_page(pgno, page.image));
    const bool is_rewritten = pgno > state_.current().size_pages || state_.sums().get(pgno) != page.right;
    if (is_rewritten || state_.agrees(pgno, page.image)) {
      state_.known_damage.remove(pgno);
    } else {
      pages_.emplace(pgno, std::move(page));
    }
  }
  if (!pages_.empty()) return pages_.rbegin()->first;
  TRY(publish_rest());
  return Pgno{0};
}

Status PageRepair::publish_rest() {
  Damage left;
  for (const auto& [pgno, hashes] : state_.known_damage.pages()) left.add(pgno);
  left.in_sums = state_.sums().combined(state_.current().size_pages) != state_.current().position.checksum;
  state_.status.set_damage(left.text());
  return state_.known_damage.store();
}

Status PageRepair::search_log(const std::function<bool()>& stops) {
  std::unique_ptr<LogCursor> cursor;
  {
    CaptureLock lock(state_.mutex);
    TRY(state_.readable());
    const std::optional<Position> oldest = TRY(state_.log().oldest_before());
    if (!oldest) return {};
    cursor = TRY(state_.log().read_after(*oldest));
  }
  const auto is_found = [](const auto& page) { return page.second.is_found; };
  while (!std::all_of(pages_.begin(), pages_.end(), is_found) && !stops() && TRY(cursor->next())) {
    TRY(take_from(cursor->record()));
  }
  return {};
}

// Most pages are logged as changes of the image before. The first one is tried on what the file has, which is the right
// base where a write was lost. The hash that each logged page comes with tells whether it has worked.
Status PageRepair::take_from(RecordSource& record) {
  RecordReader reader = TRY(RecordReader::open(record));
  for (std::optional<EncodedPage> logged = TRY(reader.next()); logged; logged = TRY(reader.next())) {
    const auto wanted = pages_.find(logged->pgno);
    if (wanted == pages_.end() || wanted->second.is_found) continue;
    Page& page = wanted->second;
    if (page.image.size() != reader.header().page_size) continue;
    Bytes next(page.image.size());
    const Status decoded = codec_->decode(logged->encoding, logged->bytes, page.image, next);
    if (!decoded.ok() || page_hash(logged->pgno, next) != logged->hash) continue;
    page.image = std::move(next);
    page.is_found = logged->hash == page.right;
  }
  return {};
}

std::map<Pgno, Checksum> PageRepair::wanted() const {
  std::map<Pgno, Checksum> wanted;
  for (const auto& [pgno, page] : pages_) {
    if (!page.is_found) wanted[pgno] = page.right;
  }
  return wanted;
}

void PageRepair::offer(Pgno pgno, ByteView image) {
  const auto wanted = pages_.find(pgno);
  if (wanted == pages_.end()) return;
  Page& page = wanted->second;
  if (image.size() != page.image.size() || page_hash(pgno, image) != page.right) return;
  page.image.assign(image.begin(), image.end());
  page.is_found = true;
}

Status PageRepair::write() {
  if (wanted().size() == pages_.size()) return {};
  const Locks locks = TRY(lock());
  {
    CaptureLock lock(state_.mutex);
    TRY(check_quiet(locks));
    const bool was_at_rest = locks.is_rollback_mode || files_.at_rest_as_noted();
    const std::unique_ptr<File> file = TRY(state_.env.files.open(state_.paths.database(), OpenMode::kReadWrite));
    const Result<Damage> repaired = write_pages(*file);
    Status written = repaired.ok() ? expire_caches(*file, locks) : repaired.error();
    if (written.ok()) written = file->sync();
    // Also after an error: the file's new time is not another program's doing.
    if (was_at_rest) files_.note_at_rest(written.ok() && !state_.control().clean_unsynced);
    foreign_.begin();
    TRY(written);
    for (const Pgno pgno : repaired.value().pages) state_.known_damage.remove(pgno);
    if (repaired.value().count != 0) {
      state_.env.log.warning("damaged pages are repaired; check the disk")
          .kv("database", state_.paths.name())
          .kv("pages", repaired.value().page_list());
    }
  }
  return state_.env.observer.file_written(state_.paths.name());
}

// In a rollback mode EXCLUSIVE, as the change counter is raised. In WAL the locks of a writer and of a checkpoint.
Result<PageRepair::Locks> PageRepair::lock() {
  Locks locks{.client = TRY(state_.env.lock_provider.open(state_.paths.name()))};
  {
    CaptureLock lock(state_.mutex);
    TRY(state_.usable());
    locks.is_rollback_mode = files_.in_rollback_mode() && !files_.in_wal_mode();
  }
  LockClient& client = *locks.client;
  if (locks.is_rollback_mode) {
    constexpr uint64_t kAllBytes = kSharedFirst + kSharedSize - kPendingByte;
    locks.held.push_back(
        TRY(HeldLock::take(client, LockFile::kDatabase, kPendingByte, kAllBytes, LockKind::kExclusive)));
    return locks;
  }
  locks.held.push_back(TRY(take_shared(client)));
  locks.has_index = TRY(state_.env.files.exists(state_.paths.shm()));
  if (!locks.has_index) return locks;
  // With DMS nobody truncates the index. One that nobody uses is old, and a shared lock would make it look valid.
  Result<HeldLock> dms = HeldLock::take(client, LockFile::kShm, kDmsByte, 1, LockKind::kExclusive);
  if (!dms.ok()) dms = HeldLock::take(client, LockFile::kShm, kDmsByte, 1, LockKind::kShared);
  locks.held.push_back(TRY(std::move(dms)));
  locks.held.push_back(TRY(HeldLock::take(client, LockFile::kShm, kWalWriteLock, 2, LockKind::kExclusive)));
  return locks;
}

// Whether all that applications have written is captured, so that a repair takes nothing of it back.
Status PageRepair::check_quiet(const Locks& locks) {
  TRY(state_.usable());
  if (state_.is_replica) return Error(ErrorCode::kReadOnly, "this node is not the primary any more");
  const Error busy(ErrorCode::kBusy, "'" + state_.paths.name() + "' is being written");
  if (locks.is_rollback_mode != (files_.in_rollback_mode() && !files_.in_wal_mode())) return busy;
  if (files_.tail.has_wal()) {
    if (!locks.has_index && wal_.is_wal_open()) return busy;
    TRY(wal_.drain_locked(true));
    if (foreign_.may_hide_past_wal()) return busy;
  }
  if (TRY(reader_.may_be_written())) return busy;
  TRY(files_.open());
  return {};
}

Result<Damage> PageRepair::write_pages(File& file) {
  Damage repaired;
  for (const auto& [pgno, page] : pages_) {
    const bool is_wanted = pgno <= state_.current().size_pages && state_.sums().get(pgno) == page.right;
    if (!page.is_found || !is_wanted || !TRY(belongs_in_file(pgno))) continue;
    Bytes image = page.image;
    if (pgno == 1) {  // its local bytes stay as they are
      Bytes now(image.size());
      TRY(files_.read_file_page(pgno, now));
      Bytes masked = now;
      mask_local_bytes(masked);
      for (size_t i = 0; i < kDatabaseHeaderBytes; ++i) image[i] |= static_cast<uint8_t>(now[i] ^ masked[i]);
    }
    TRY(file.write_at(uint64_t{pgno - 1} * image.size(), image));
    repaired.add(pgno);
  }
  return repaired;
}

// Where the newest frame is not checkpointed, readers of older snapshots need the image that the file has.
Result<bool> PageRepair::belongs_in_file(Pgno pgno) {
  const uint32_t frame = TRY(files_.tail.delivered_frame(pgno));
  if (frame == 0) return true;
  const std::optional<WalTail::Index> index = TRY(files_.tail.index());
  return index && (index->header.salts != files_.tail.anchor().salts || frame <= index->checkpointed.backfilled);
}

// A connection that has read the damaged page would keep it, and write it back with its next change of that page.
Status PageRepair::expire_caches(File& file, const Locks& locks) {
  const uint32_t page_size = state_.control().page_size;
  const Pgno size_pages = state_.current().size_pages;
  if (locks.is_rollback_mode) {
    Bytes first(page_size);
    TRY(files_.read_file_page(1, first));
    const uint32_t counter = TRY(DatabaseHeader::parse(ByteView(first).first(kDatabaseHeaderBytes))).change_counter;
    mask_local_bytes(first);
    set_local_bytes(first, false, counter + 1, size_pages);
    return file.write_at(0, first);
  }
  const std::optional<WalTail::Index> index = TRY(files_.tail.index());
  if (!locks.has_index || !index) return {};
  const std::unique_ptr<File> shm = TRY(state_.env.files.open(state_.paths.shm(), OpenMode::kReadWrite));
  return renew_wal_index(*shm, index->header, page_size, size_pages);
}

}  // namespace litefs

#include "db/apply/page_repair.h"

#include <algorithm>

#include "sqlite/empty_wal_index.h"

namespace litefs {

Result<Pgno> PageRepair::begin(Pgno after, size_t pages_max) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (state_.life.is_replica()) return Error(ErrorCode::kReadOnly, "this node is not the primary any more");
  TRY(files_.open());
  const KnownDamage::Pages known = state_.known_damage.pages();
  for (auto entry = known.upper_bound(after); entry != known.end() && pages_.size() < pages_max; ++entry) {
    const Pgno pgno = entry->first;
    if (TRY(reader_.forget_if_sound(pgno))) continue;
    Bytes image(state_.control().page_size);
    TRY(files_.read_file_page(pgno, image));
    PageImage in_file{.pgno = pgno, .bytes = image};
    in_file.take_hash();
    pages_.emplace(pgno, Page{.right = entry->second.right, .found = in_file.hash, .image = std::move(image)});
  }
  if (!pages_.empty()) return pages_.rbegin()->first;
  reader_.publish_damage();
  return Pgno{0};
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
  TRY(foreign_.capture_unless_busy());  // check_quiet() waits for that
  const Locks locks = TRY(lock());
  {
    CaptureLock lock(state_.mutex);
    TRY(check_quiet(locks));
    const bool was_at_rest = locks.mode != PageReader::Mode::kWal || files_.at_rest_as_noted();
    const std::unique_ptr<File> file = TRY(state_.env.files.open(state_.paths.database(), OpenMode::kReadWrite));
    const Result<Damage> repaired = write_pages(*file, locks);
    Status written = repaired.ok() ? expire_caches(*file, locks) : repaired.error();
    if (written.ok()) written = file->sync();
    // Also after an error: the file's new time is not another program's doing.
    if (was_at_rest) files_.note_at_rest(written.ok() && !state_.control().clean_unsynced);
    foreign_.begin();
    if (files_.pin) TRY(files_.pin->accept_file());
    TRY(written);
    for (const Pgno pgno : repaired.value().pages) state_.known_damage.remove(pgno);
    if (repaired.value().count != 0) {
      state_.env.log.warning("damaged pages are repaired; check the disk")
          .kv("database", state_.paths.name())
          .kv("pages", repaired.value().page_list());
    }
  }
  Status dropped = state_.env.observer.file_written(state_.paths.name());
  if (locks.mode != PageReader::Mode::kWal || state_.env.sharing.uses_real_files) return dropped;
  // Readers are not locked out, and until now could take the damaged page from the kernel's cache again.
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  TRY(renew_index(locks));
  return dropped;
}

// In WAL the locks of a writer and of a checkpoint. Else EXCLUSIVE, as the change counter is raised.
// A WAL without an index has no locks, so only EXCLUSIVE shows that nobody has it open.
Result<PageRepair::Locks> PageRepair::lock() {
  Locks locks{.client = TRY(state_.env.lock_provider.open(state_.paths.name()))};
  {
    CaptureLock lock(state_.mutex);
    TRY(state_.usable());
    locks.mode = reader_.mode();
    locks.pin = files_.pin;
    const bool may_be_open = files_.tail.has_wal() && wal_.is_wal_open();
    locks.is_exclusive =
        locks.mode != PageReader::Mode::kWal || (may_be_open && !TRY(state_.env.files.exists(state_.paths.shm())));
  }
  LockClient& client = *locks.client;
  if (locks.is_exclusive) {
    locks.held.push_back(
        TRY(HeldLock::take(client, LockFile::kDatabase, kPendingByte, kAllLockBytes, LockKind::kExclusive)));
    // A connection may have come and gone meanwhile.
    locks.has_index = locks.mode == PageReader::Mode::kWal && TRY(state_.env.files.exists(state_.paths.shm()));
    return locks;
  }
  locks.held.push_back(TRY(take_shared(client)));
  locks.has_index = TRY(state_.env.files.exists(state_.paths.shm()));
  if (!locks.has_index) return locks;
  if (locks.pin) {
    // The pin has DMS, and its bar may have WAL_WRITE.
    locks.held.push_back(TRY(locks.pin->bar().lock_writers()));
    locks.held.push_back(TRY(HeldLock::take(client, LockFile::kShm, kWalCheckpointLock, 1, LockKind::kExclusive)));
    return locks;
  }
  WalWriteLocks alone = TRY(lock_out_wal_writers(client));
  locks.held.push_back(std::move(alone.dms));
  locks.held.push_back(std::move(alone.write_and_checkpoint));
  return locks;
}

// Whether all that applications have written is captured, so that a repair takes nothing of it back.
Status PageRepair::check_quiet(const Locks& locks) {
  TRY(state_.usable());
  if (state_.life.is_replica()) return Error(ErrorCode::kReadOnly, "this node is not the primary any more");
  Error busy(ErrorCode::kBusy, "'" + state_.paths.name() + "' is being written");
  if (locks.mode != reader_.mode()) return busy;
  if (TRY(files_.lacks_pinned_file())) return busy;
  if (files_.tail.has_wal()) {
    if (!locks.has_index && !locks.is_exclusive && wal_.is_wal_open()) return busy;
    TRY(wal_.drain_locked(true));
    if (foreign_.may_hide_past_wal()) {
      return Error(ErrorCode::kBusy, "the file of '" + state_.paths.name() +
                                         "' was changed past its WAL, and may hold a commit that shows only after a "
                                         "checkpoint: run PRAGMA wal_checkpoint(TRUNCATE), or close all connections");
    }
  }
  if (TRY(reader_.may_be_written())) return busy;
  TRY(files_.open());
  return {};
}

Result<Damage> PageRepair::write_pages(File& file, const Locks& locks) {
  Damage repaired;
  const Pgno size_pages = state_.current().size_pages;
  for (const auto& [pgno, page] : pages_) {
    const bool is_wanted = pgno <= size_pages && state_.sums().get(pgno) == page.right;
    if (!page.is_found || !is_wanted || !TRY(reader_.belongs_in_file(pgno))) continue;
    Bytes now(page.image.size());
    TRY(files_.read_file_page(pgno, now));
    PageImage in_file{.pgno = pgno, .bytes = now};
    in_file.take_hash();
    if (in_file.hash != page.found) continue;  // whoever has written it since may have committed that
    Bytes image = page.image;
    // No checksum covers the local bytes, so those of a damaged page count as damaged.
    if (pgno == 1) set_local_bytes(image, is_wal(locks), state_.control().change_counter + 1, size_pages);
    TRY(file.write_at(uint64_t{pgno - 1} * image.size(), image));
    files_.tail.moved_to_file(pgno);  // the damage may have come from its frame
    repaired.add(pgno);
  }
  return repaired;
}

// Where the files do not tell, the last transaction does: its note in the log has an anchor if it came from a WAL.
bool PageRepair::is_wal(const Locks& locks) {
  if (locks.mode != PageReader::Mode::kUnknown) return locks.mode == PageReader::Mode::kWal;
  const std::optional<LogEntryInfo> last = state_.log().last();
  return last && WalAnchor::load(last->note.data()) != WalAnchor();
}

// A connection that has read the damaged page would keep it, and write it back with its next change of that page.
Status PageRepair::expire_caches(File& file, const Locks& locks) {
  if (locks.mode == PageReader::Mode::kWal) return renew_index(locks);
  Bytes first(state_.control().page_size);
  TRY(files_.read_file_page(1, first));
  const Result<DatabaseHeader> header = DatabaseHeader::parse(first);
  const uint32_t counter = header.ok() ? header.value().change_counter : state_.control().change_counter;
  set_local_bytes(first, is_wal(locks), counter + 1, state_.current().size_pages);
  return file.write_at(0, first);
}

Status PageRepair::renew_index(const Locks& locks) {
  const std::optional<WalTail::Index> index = TRY(files_.tail.index());
  if (!locks.has_index || !index) return {};
  const std::unique_ptr<File> shm = TRY(open_shared_index(state_, true));
  return renew_wal_index(*shm, index->header, state_.control().page_size, state_.current().size_pages);
}

}  // namespace litefs

#include "db/capture/page_reader.h"

#include <cstring>

namespace litefs {
namespace {
// For how long pages are read under the capture mutex: some hundred, where the kernel has them in
// memory.
constexpr int64_t kHoldMaxNs = 1'000'000;
// How often a page must be read the same, with a drain before each time, to be taken for damaged.
constexpr int kDamageLooks = 3;
}  // namespace

Result<bool> PageReader::verify_images(uint32_t page_size, std::vector<PageImage>& images) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (state_.control().page_size != page_size) {
    return Error(ErrorCode::kBusy, "the page size of " + paths_.name() + " has just changed");
  }
  const int64_t until_ns = env_.clock.monotonic_ns() + kHoldMaxNs;
  for (PageImage& image : images) {
    if (image.state != PageImage::State::kOpen || verify(image)) continue;
    if (!TRY(verify_anew(image))) return true;
    if (env_.clock.monotonic_ns() > until_ns) return false;
  }
  return true;
}

bool PageReader::verify(PageImage& image) {
  if (image.pgno > state_.current().size_pages) {
    image.state = PageImage::State::kBeyond;
  } else if (image.hash == state_.sums().get(image.pgno)) {
    image.state = PageImage::State::kCaptured;
  }
  return image.state != PageImage::State::kOpen;
}

// Reads the page where it may be by now; also behind a drain, as a checkpoint may move frames into
// the database file that are published but not captured yet.
Result<bool> PageReader::verify_anew(PageImage& image) {
  for (int i = 0; i < 2; ++i) {
    // SQLite does not read a frame that is checkpointed, so such a one must not hide damage in the file.
    if (!files_.file || state_.life.is_replica() || !TRY(belongs_in_file(image.pgno))) {
      Result<bool> read = files_.read_current_page(image.pgno, image.bytes);
      // Short: the WAL was truncated behind a complete checkpoint, which the tail sees with the next
      // commit only.
      if (!read.ok() && read.error().code() != ErrorCode::kCorrupt) return read.error();
      if (read.ok()) {
        if (!read.value()) std::memset(image.bytes.data(), 0, image.bytes.size());
        image.take_hash();
        if (verify(image)) return true;
      }
    }
    if (files_.file) {
      TRY(files_.read_file_page(image.pgno, image.bytes));
      image.take_hash();
      if (verify(image)) return true;
    }
    if (state_.life.is_replica()) return false;
    if (i > 0) break;
    Result<bool> drained = wal_.drain_locked(true);
    // An index without a valid header: its writer is at it.
    if (!drained.ok() && drained.error().code() != ErrorCode::kTimedOut) return drained.error();
    if (verify(image)) return true;
  }
  return false;
}

Result<bool> PageReader::is_damaged(Pgno pgno) {
  {
    CaptureLock lock(state_.mutex);
    if (TRY(may_be_written())) return false;
    if (state_.life.is_replica() || mode() == Mode::kWal) return stays_different(pgno);
  }
  // Without a journal only the lock tells of a transaction that has written the file.
  const std::unique_ptr<LockClient> locks = TRY(env_.lock_provider.open(paths_.name()));
  const Result<HeldLock> shared = take_shared(*locks);
  if (!shared.ok()) return shared.error().code() == ErrorCode::kBusy ? Result<bool>(false) : shared.error();
  CaptureLock lock(state_.mutex);
  if (TRY(may_be_written())) return false;
  return stays_different(pgno);
}

void PageReader::set_damage(const std::string& text) {
  CaptureLock lock(state_.mutex);
  set_damage_locked(text);
}

void PageReader::set_damage_locked(const std::string& text) {
  const Status stored = state_.known_damage.store();
  if (!stored.ok()) env_.log.warning("cannot note damaged pages").kv("database", paths_.name()).error(stored.error());
  state_.status.set_damage(text);
}

Status PageReader::review_damage() {
  for (Pgno after = 0;;) {
    CaptureLock lock(state_.mutex);  // for one page at a time
    TRY(state_.usable());
    const KnownDamage::Pages& known = state_.known_damage.pages();
    const auto next = known.upper_bound(after);
    if (next == known.end()) {
      publish_damage();
      return {};
    }
    after = next->first;
    TRY(forget_if_sound(after));
  }
}

Result<bool> PageReader::forget_if_sound(Pgno pgno) {
  const Checksum right = state_.known_damage.pages().at(pgno).right;
  if (pgno <= state_.current().size_pages && state_.sums().get(pgno) == right) {
    if (!files_.file) TRY(files_.open());
    Bytes page(state_.control().page_size);
    const bool is_in_file = !state_.life.is_replica() && TRY(belongs_in_file(pgno));
    if (is_in_file) {
      TRY(files_.read_file_page(pgno, page));
    } else if (const Result<bool> read = files_.read_current_page(pgno, page); !read.ok() || !read.value()) {
      return false;
    }
    if (!state_.agrees(pgno, page)) return false;
    // Its frame may be damaged, and a comparison of all pages would record that.
    if (is_in_file) files_.tail.moved_to_file(pgno);
  }
  state_.known_damage.remove(pgno);
  return true;
}

void PageReader::publish_damage() {
  Damage left;
  for (const auto& [pgno, hashes] : state_.known_damage.pages()) left.add(pgno);
  const ControlPoint point = state_.current();
  left.in_sums = point.size_pages != 0 && !state_.control().sums_in_doubt &&
                 state_.sums().combined(point.size_pages) != point.position.checksum;
  set_damage_locked(left.text());
}

// Where the newest frame is not checkpointed, readers of older snapshots need the image that the file has.
Result<bool> PageReader::belongs_in_file(Pgno pgno) {
  if (!files_.tail.has_wal()) return true;
  const uint32_t frame = TRY(files_.tail.delivered_frame(pgno));
  if (frame == 0) return true;
  const std::optional<WalTail::Index> index = TRY(files_.tail.index());
  return index && (index->header.salts != files_.tail.anchor().salts || frame <= index->checkpointed.backfilled);
}

PageReader::Mode PageReader::mode() {
  if (files_.in_wal_mode()) return Mode::kWal;
  const Result<std::optional<DatabaseHeader>> read = files_.read_file_header();
  if (read.ok()) {
    const std::optional<DatabaseHeader>& header = read.value();
    if (!header) return Mode::kRollback;
    if (header->write_version != 0 && header->write_version == header->read_version) {
      return header->is_wal() ? Mode::kWal : Mode::kRollback;
    }
  }
  return env_.files.info(paths_.wal()).ok() ? Mode::kWal : Mode::kUnknown;
}

Result<bool> PageReader::may_be_written() {
  TRY(state_.usable());
  const ControlState& state = state_.control();
  if (state.sums_in_doubt || state.planned_kind != PlannedKind::kNone) return true;
  if (state_.life.is_replica()) return !files_.writer;
  if (env_.sharing.pins_wal) return files_.lacks_pinned_file();
  if (journal_.owes_capture() && mode() != Mode::kWal) return true;
  return TRY(files_.journal_is_hot_now()) || foreign_.written_unjournaled() || foreign_.are_known();
}

// A checkpoint may move a frame into the file between a drain and the read. The next drain captures that frame.
Result<bool> PageReader::stays_different(Pgno pgno) {
  Bytes page(state_.control().page_size);
  const Checksum sum = state_.sums().get(pgno);
  std::optional<Checksum> found;
  for (int i = 0; i < kDamageLooks; ++i) {
    const Result<bool> drained = state_.life.is_replica() ? Result<bool>(false) : wal_.drain_locked(true);
    if (!drained.ok()) return drained.error().code() == ErrorCode::kTimedOut ? Result<bool>(false) : drained.error();
    PageImage image{.pgno = pgno, .bytes = page};
    if (page.size() != state_.control().page_size || TRY(verify_anew(image))) return false;
    if (state_.sums().get(pgno) != sum || (found && *found != image.hash)) return false;
    found = image.hash;
  }
  state_.known_damage.add(pgno, {.right = sum, .found = *found});
  return true;
}

Result<bool> PageReader::sums_give_checksum() {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  const ControlState& state = state_.control();
  if (state.sums_in_doubt) return Error(ErrorCode::kBusy, "the checksums of " + paths_.name() + " are being made anew");
  return state.current.size_pages == 0 ||
         state_.sums().combined(state.current.size_pages) == state.current.position.checksum;
}

Result<std::shared_ptr<File>> PageReader::file() {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  if (!files_.file) {
    Result<FileInfo> opened = files_.open();
    if (!opened.ok() && opened.error().code() != ErrorCode::kNotFound) return opened.error();
  }
  return files_.file;
}

Result<std::vector<Checksum>> PageReader::sums(const ChecksumRequest& question) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  return answer(state_.sums(), question);
}

}  // namespace litefs

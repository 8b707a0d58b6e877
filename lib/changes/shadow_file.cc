#include "changes/shadow_file.h"

#include <algorithm>

#include "base/check.h"
#include "base/planted_bug.h"
#include "node/admin/export_copy.h"
#include "sqlite/header.h"

namespace litefs::changes {
namespace {

constexpr const char* kShadowPrefix = "shadow-";
// A key for History::hold(), below those of exports.
constexpr uint64_t kCopyHold = (uint64_t{1} << 63) - 2;

Result<FeedState> export_to(const std::string& path, FeedDirectory& directory,
                            const std::shared_ptr<Database>& database, Runtime& runtime) {
  ExportSource source(database, kCopyHold);
  ExportReceiver receiver(directory.files(), path);
  TRY(copy_by_export(source, receiver, runtime, [&](size_t bytes) -> Status {
    TRY(directory.check_running());
    return directory.check_room(bytes);
  }));
  return FeedState{
      .position = receiver.position(), .page_size = receiver.page_size(), .size_pages = receiver.size_pages()};
}

Checksum sum_of_hashes(const std::vector<Checksum>& hashes, uint32_t page_size) {
  Checksum sum;
  for (const Checksum hash : hashes) sum ^= hash;
  if (!hashes.empty() && lock_page(page_size) <= hashes.size()) sum ^= hashes[lock_page(page_size) - 1];
  return sum;
}

}  // namespace

Result<std::shared_ptr<ShadowFile>> ShadowFile::copy(FeedDirectory& directory, uint64_t number,
                                                     const std::shared_ptr<Database>& database, Runtime& runtime) {
  auto shadow = std::make_shared<ShadowFile>(directory, number);
  const std::string path = directory.path(shadow->name());
  const DatabaseInfo info = database->info();
  TRY(directory.files().remove_if_there(path));
  const Result<FeedState> copied =
      info.size_pages == 0 ? FeedState{info.position} : export_to(path, directory, database, runtime);
  if (!copied.ok()) {
    TRY(directory.files().remove_if_there(path));
    return Error(ErrorCode::kUnavailable, "the database cannot be copied: " + copied.error().message());
  }
  TRY(shadow->verify(copied.value()));
  if (shadow->is_damaged()) return Error(ErrorCode::kIo, path + " does not read as it was written");
  return shadow;
}

Result<std::shared_ptr<ShadowFile>> ShadowFile::recover(FeedDirectory& directory, const FeedState& state,
                                                        History& history) {
  auto shadow = std::make_shared<ShadowFile>(directory, state.shadow_number);
  TRY(shadow->remove_others());
  TRY(shadow->verify(state));
  if (shadow->is_damaged() && shadow->replay(state, history).ok()) TRY(shadow->verify(state));
  TRY(shadow->file_->sync());  // a killed node may have left the pages in the kernel's cache alone
  return shadow;
}

std::string ShadowFile::name() const { return kShadowPrefix + std::to_string(number_); }

Status ShadowFile::open() {
  if (!file_) file_ = TRY(directory_.files().open(directory_.path(name()), OpenMode::kCreate));
  return {};
}

void ShadowFile::close() {
  if (!is_pinned()) file_.reset();
}

Status ShadowFile::remove_others() const {
  for (const std::string& other : TRY(directory_.list(kShadowPrefix))) {
    if (other != name()) TRY(directory_.files().remove(directory_.path(other)));
  }
  return {};
}

Status ShadowFile::verify(const FeedState& state) {
  TRY(open());
  position_ = state.position;
  page_size_ = state.page_size;
  hashes_.assign(state.size_pages, {});
  Checksum sum;
  Bytes page(page_size_);
  for (Pgno pgno = 1; pgno <= state.size_pages; ++pgno) {
    if (pgno == lock_page(page_size_)) continue;
    TRY(directory_.check_running());
    TRY(rows::read_copied_page(*file_, pgno, page));
    sum ^= hashes_[pgno - 1] = page_hash(pgno, page);
  }
  is_damaged_ = sum != position_.checksum;
  return {};
}

// A page that was written before the crash does not fit the earlier deltas, and so stays as it is.
Status ShadowFile::replay(const FeedState& state, History& history) {
  const std::unique_ptr<LogCursor> cursor = TRY(history.read_after(state.former));
  PageCodec codec;
  while (TRY(cursor->next()) && cursor->info().position.txid <= state.position.txid) {
    RecordReader record = TRY(RecordReader::open(cursor->record()));
    Bytes previous(record.header().page_size), page(previous.size());
    while (const std::optional<EncodedPage> encoded = TRY(record.next())) {
      const Pgno pgno = encoded->pgno;
      TRY(rows::read_copied_page(*file_, pgno, previous));
      if (codec.decode(encoded->encoding, encoded->bytes, previous, page).ok() &&
          page_hash(pgno, page) == encoded->hash)
        TRY(directory_.write(*file_, uint64_t{pgno - 1} * page.size(), page));
    }
  }
  return {};
}

Status ShadowFile::read(Pgno pgno, MutableByteView page) {
  TRY(directory_.check_running());
  TRY(open());
  if (pgno == lock_page(page_size_)) return rows::malformed_page(pgno, "is the lock page");
  if (rows::read_copied_page(*file_, pgno, page).ok() && page_hash(pgno, page) == hashes_[pgno - 1]) return {};
  is_damaged_ = true;
  return Error(ErrorCode::kBusy, "the feed's copy of the database is damaged, and is being made anew");
}

rows::Pages ShadowFile::pages() {
  return {page_size_, static_cast<Pgno>(hashes_.size()),
          [this](Pgno pgno, MutableByteView page) { return read(pgno, page); }};
}

std::vector<Pgno> ShadowFile::pages_unlike(const ShadowFile& other) const {
  std::vector<Pgno> unlike;
  for (Pgno pgno = 1; pgno <= std::min(hashes_.size(), other.hashes_.size()); ++pgno) {
    if (hashes_[pgno - 1] != other.hashes_[pgno - 1]) unlike.push_back(pgno);
  }
  return unlike;
}

Result<rows::Pages> ShadowFile::pin() {
  // A snapshot gives these pages out as the state of that position.
  CHECK(is_damaged_ || sum_of_hashes(hashes_, page_size_) == position_.checksum);
  TRY(open());
  ++pins_;
  const std::shared_ptr<ShadowFile> pinned(this, [self = shared_from_this()](ShadowFile*) { --self->pins_; });
  rows::Pages all = pages();
  all.read = [pinned](Pgno pgno, MutableByteView page) { return pinned->read(pgno, page); };
  return all;
}

Status ShadowFile::write(const rows::PageOverlay& changes, const Position& position) {
  CHECK(!is_pinned());
  TRY(open());
  const rows::Pages later = changes.pages();
  hashes_.resize(std::max<size_t>(hashes_.size(), later.size_pages));
  TRY(changes.for_each([this](Pgno pgno, ByteView page) {
    hashes_[pgno - 1] = page_hash(pgno, page);
    return directory_.write(*file_, uint64_t{pgno - 1} * page.size(), page);
  }));
  TRY(file_->sync());
  TRY(file_->truncate(uint64_t{later.page_size} * later.size_pages));
  hashes_.resize(later.size_pages);
  page_size_ = later.page_size;
  if (!PLANTED("stale-shadow-position")) position_ = position;
  // No CHECK, as the pages and the checksum have come from disks and peers. The feed replaces a damaged shadow.
  if (sum_of_hashes(hashes_, page_size_) != position.checksum) is_damaged_ = true;
  return {};
}

}  // namespace litefs::changes

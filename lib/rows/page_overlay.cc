#include "rows/page_overlay.h"

#include <algorithm>
#include <cstring>

#include "changelog/record_hints.h"
#include "sqlite/header.h"

namespace litefs::rows {

Status read_copied_page(File& file, Pgno pgno, MutableByteView page) {
  std::ranges::fill(page.subspan(TRY(file.read_at(uint64_t{pgno - 1} * page.size(), page))), 0);
  if (pgno == 1) mask_local_bytes(page);
  return {};
}

Result<std::unique_ptr<File>> open_scratch_file(FileSystem& files, const std::string& path) {
  std::unique_ptr<File> file = TRY(files.open(path, OpenMode::kCreateNew));
  TRY(files.remove_if_there(path));
  return file;
}

bool may_merge_commits(const RecordHeader& header) {
  return header.txid_first != header.txid_last || (header.flags & kHintRewrite) != 0;
}

void PageOverlay::forget_changes() {
  for (const Pgno pgno : changed_) is_changed_[pgno] = false;
  changed_.clear();
  in_memory_ = decltype(in_memory_)();  // clear() would go over the buckets of the largest change, each time
  spilled_.reset();
}

void PageOverlay::reset(Pages base) {
  forget_changes();
  base_ = std::move(base);
  resize(base_.page_size, base_.size_pages);
}

// All pages come with a new page size.
void PageOverlay::resize(uint32_t page_size, Pgno size_pages) {
  if (page_size != page_size_) forget_changes();
  page_size_ = page_size;
  size_pages_ = size_pages;
  is_changed_.resize(std::max(is_changed_.size(), size_t{size_pages} + 1));
}

Status PageOverlay::read(Pgno pgno, MutableByteView page) const {
  if (pgno < is_changed_.size() && is_changed_[pgno]) {
    const auto held = in_memory_.find(pgno);
    if (held == in_memory_.end()) return read_copied_page(*spilled_, pgno, page);
    std::memcpy(page.data(), held->second.data(), page.size());
  } else if (page_size_ == base_.page_size && pgno <= base_.size_pages) {
    return base_.read(pgno, page);
  } else {
    std::memset(page.data(), 0, page.size());
  }
  return {};
}

Status PageOverlay::put(Pgno pgno, ByteView page) {
  if (in_memory_.size() * page.size() < kMemoryBytesMax || in_memory_.contains(pgno)) {
    in_memory_[pgno].assign(page.begin(), page.end());
  } else {
    if (!spilled_) spilled_ = TRY(scratch_.open());
    TRY(scratch_.write(*spilled_, uint64_t{pgno - 1} * page.size(), page));
  }
  if (!is_changed_[pgno]) changed_.push_back(pgno);
  is_changed_[pgno] = true;
  return {};
}

Status PageOverlay::apply(RecordReader& record, PageCodec& codec) {
  const RecordHeader& header = record.header();
  if (header.page_size != page_size_ && (header.flags & (RecordHeader::kCreate | RecordHeader::kDrop)) == 0)
    return Error(ErrorCode::kCorrupt, "a record has another page size");
  resize(header.page_size, header.size_after);
  Bytes previous(page_size_), page(page_size_);
  while (const std::optional<EncodedPage> encoded = TRY(record.next())) {
    const Pgno pgno = encoded->pgno;
    TRY(read(pgno, previous));
    TRY(codec.decode(encoded->encoding, encoded->bytes, previous, page));
    if (page_hash(pgno, page) != encoded->hash) return malformed_page(pgno, "does not have its checksum");
    TRY(put(pgno, page));
  }
  return {};
}

Status PageOverlay::absorb(const PageOverlay& later) {
  resize(later.page_size_, later.size_pages_);
  return later.for_each([this](Pgno pgno, ByteView page) { return put(pgno, page); });
}

Status PageOverlay::for_each(const std::function<Status(Pgno, ByteView)>& take) const {
  Bytes page(page_size_);
  for (const Pgno pgno : changed_) {
    if (pgno > size_pages_) continue;
    TRY(read(pgno, page));
    TRY(take(pgno, page));
  }
  return {};
}

Pages PageOverlay::pages() const {
  return {page_size_, size_pages_, [this](Pgno pgno, MutableByteView page) { return read(pgno, page); }};
}

}  // namespace litefs::rows

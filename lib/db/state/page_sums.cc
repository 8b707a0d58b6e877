#include "db/state/page_sums.h"

#include <algorithm>
#include <bit>

namespace litefs {
namespace {
constexpr Pgno kCapacityMin = 1024;
constexpr Pgno kCapacityMax = 0xfffffffe;
}  // namespace

Result<std::unique_ptr<PageSums>> PageSums::open(FileSystem& files, const std::string& path) {
  std::unique_ptr<File> file = TRY(files.open(path, OpenMode::kCreate));
  const uint64_t file_bytes = TRY(file->info()).size_bytes;
  auto sums = std::unique_ptr<PageSums>(new PageSums(files, path, file_bytes));
  TRY(sums->map(*file, sums->capacity_));
  return sums;
}

PageSums::PageSums(FileSystem& files, std::string path, uint64_t size_bytes)
    : files_(files),
      path_(std::move(path)),
      capacity_(static_cast<Pgno>(std::clamp<uint64_t>(size_bytes / 8, kCapacityMin, kCapacityMax))),
      highest_(capacity_),
      is_made_(size_bytes >= uint64_t{kCapacityMin} * 8) {}

Status PageSums::map(File& file, Pgno capacity) {
  if (capacity > allocated_) TRY(file.allocate(uint64_t{allocated_} * 8, uint64_t{capacity - allocated_} * 8));
  mapping_ = TRY(file.map(0, static_cast<size_t>(capacity) * 8, true));
  capacity_ = allocated_ = capacity;
  is_made_ = true;
  return {};
}

Status PageSums::reopen() {
  if (mapping_) return {};
  if (!is_made_) return map(*TRY(files_.open(path_, OpenMode::kCreate)), capacity_);
  std::unique_ptr<File> file = TRY(files_.open(path_, OpenMode::kReadWrite));
  const FileInfo info = TRY(file->info());
  // Zeros in place of what was cut off would be taken for sums.
  if (info.size_bytes < uint64_t{capacity_} * 8) return Error(ErrorCode::kCorrupt, path_ + " has become shorter");
  // On a full disk XFS refuses to allocate even what a file has.
  if (!info.may_have_holes) allocated_ = capacity_;
  return map(*file, capacity_);
}

Checksum PageSums::combined(Pgno size_pages) const {
  Checksum all;
  for (Pgno p = 1; p <= std::min(size_pages, capacity_); ++p) all ^= get(p);
  return all;
}

Status PageSums::reserve(Pgno size_pages) {
  if (size_pages <= capacity_) return {};
  uint64_t want = std::bit_ceil(static_cast<uint64_t>(size_pages));
  std::unique_ptr<File> file = TRY(files_.open(path_, OpenMode::kReadWrite));
  return map(*file, static_cast<Pgno>(std::min<uint64_t>(want, kCapacityMax)));
}

void PageSums::set(Pgno pgno, Checksum hash) {
  CHECK_LE(pgno, capacity_);
  CHECK_GT(pgno, 0u);
  store_le64(at(pgno), hash.value);
  highest_ = std::max(highest_, pgno);
}

void PageSums::shrink(Pgno size_pages) {
  // Only what is set is written: the rest need not come from the disk and go there again.
  for (Pgno p = std::min(highest_, capacity_); p > size_pages; --p) {
    if (load_le64(at(p)) != 0) store_le64(at(p), 0);
  }
  highest_ = std::min(highest_, size_pages);
}

std::vector<Checksum> answer(const PageSums& sums, const ChecksumRequest& question) {
  std::vector<Checksum> out;
  out.reserve(question.answer_sums());
  uint8_t hashes[kRangePages * 8];
  for (uint32_t range : question.ranges) {
    for (Pgno i = 0; i < kRangePages; ++i) {
      Checksum hash = sums.get(first_page_of(range) + i);
      if (question.of_pages) out.push_back(hash);
      store_le64(hashes + i * 8, hash.value);
    }
    if (!question.of_pages) out.push_back(range_sum(range, hashes));
  }
  return out;
}

}  // namespace litefs

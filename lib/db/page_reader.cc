#include "db/page_reader.h"

#include <cstring>

namespace litefs {
namespace {
// For how long pages are read under the capture mutex: some hundred, where the kernel has them in
// memory.
constexpr int64_t kHoldMaxNs = 1'000'000;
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
    Result<bool> read = files_.read_current_page(image.pgno, image.bytes);
    // Short: the WAL was truncated behind a complete checkpoint, which the tail sees with the next
    // commit only.
    if (!read.ok() && read.error().code() != ErrorCode::kCorrupt) return read.error();
    if (read.ok()) {
      if (!read.value()) std::memset(image.bytes.data(), 0, image.bytes.size());
      image.take_hash();
      if (verify(image)) return true;
    }
    if (files_.file) {
      TRY(files_.read_file_page(image.pgno, image.bytes));
      image.take_hash();
      if (verify(image)) return true;
    }
    if (state_.is_replica) return false;
    if (i > 0) break;
    Result<bool> drained = wal_.drain_locked(true);
    // An index without a valid header: its writer is at it.
    if (!drained.ok() && drained.error().code() != ErrorCode::kTimedOut) return drained.error();
    if (verify(image)) return true;
  }
  return false;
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

// Committed pages, and their sums, for copies and comparisons, while applications go on writing (db/page_copier.h,
// db/page_difference.h). Thread rule: any thread. Takes the capture mutex, for some 1 ms at most but for a drain.
#pragma once

#include <memory>
#include <vector>

#include "changelog/page_ranges.h"
#include "db/wal_capture.h"

namespace litefs {

// A page on its way into a copy.
struct PageImage {
  enum class State {
    kOpen,      // not known to be anything yet
    kCaptured,  // the captured image
    kBeyond,    // the database has no such page any more
  };
  Pgno pgno = 0;
  MutableByteView bytes{};
  Checksum hash{};
  State state = State::kOpen;

  // Of the bytes, whose local ones become zero.
  void take_hash() {
    if (pgno == 1) mask_local_bytes(bytes);
    hash = page_hash(pgno, bytes);
  }
};

class PageReader {
 public:
  PageReader(CommittedState& state, OpenFiles& files, WalCapture& wal)
      : state_(state), env_(state.env), paths_(state.paths), files_(files), wal_(wal) {}

  // Decides which images are the captured ones; the others are read anew, one after the other, up to the first that
  // does not agree all the same. False: there was no time for that. kBusy: the page size is another one by now.
  Result<bool> verify_images(uint32_t page_size, std::vector<PageImage>& images);
  Result<std::shared_ptr<File>> file();  // read-only; null: there is none
  Result<std::vector<Checksum>> sums(const ChecksumRequest& question);

 private:
  bool verify(PageImage& image) REQUIRES(capture_mutex);
  Result<bool> verify_anew(PageImage& image) REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  WalCapture& wal_;
};

}  // namespace litefs

// Encodes the pages of a large record on two threads, the caller's and one of its own, or on the caller's alone where
// the system has no room for another. The record gets the bytes that RecordEncoder::add_page() would give it.
//
// The caller also reads the pages and writes the record. So it encodes a part only when the other thread has enough to
// do.
//
// Memory: up to six parts of 256 KB of pages, their previous images, and what is made of them. Thread rule: one thread.
#pragma once

#include <array>
#include <atomic>
#include <memory>
#include <vector>

#include "changelog/record.h"
#include "env/worker_pool.h"

namespace litefs {

class PageEncoders {
 public:
  // For this record.
  PageEncoders(RecordEncoder& record, Runtime& runtime);

  // As RecordEncoder::add_page(). The record may get the page later.
  void add_page(Pgno pgno, ByteView page, Checksum hash, ByteView previous);
  // The record gets all pages that were added.
  void flush();

 private:
  struct Part {
    struct Page {
      EncodedPage encoded;  // but for its bytes
      size_t previous_bytes;
      size_t encoded_bytes;
    };
    std::vector<Page> pages;
    Bytes images;  // of each page, followed by its previous one, where there is one
    size_t page_size = 0;
    Bytes encoded;
    std::atomic<bool> is_encoded{false};

    void encode(PageCodec& codec);
  };
  Part& part(size_t number) { return parts_[number % parts_.size()]; }
  void take_encoded();
  void take(Part& part);

  RecordEncoder& record_;
  PageCodec own_codec_, other_codec_;
  std::array<Part, 6> parts_;         // a ring
  size_t filled_ = 0, taken_ = 0;     // parts, since the beginning
  std::atomic<size_t> posted_{0};     // to the other thread, and not encoded yet
  std::unique_ptr<WorkerPool> pool_;  // null: there is no other thread
  std::shared_ptr<Strand> other_;
};

}  // namespace litefs

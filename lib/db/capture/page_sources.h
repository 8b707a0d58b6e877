// Where the pages of a transaction come from, when they are not a WAL's frames. Thread rule: under the capture mutex.
#pragma once

#include "db/capture/transaction_recorder.h"

namespace litefs {

// The database file, which must be at rest: its writer waits for us, or nobody has it open. `journal`: that of the
// transaction, which has the images before it; null: there is none.
class FilePages final : public PageSource {
 public:
  FilePages(OpenFiles& files, const JournalIndex* journal, uint32_t page_size)
      : files_(files), journal_(journal), previous_(page_size) {}

  Status read(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex) override {
    return files_.read_file_page(pgno, page);
  }
  Result<ByteView> previous(Pgno pgno, Checksum expected) REQUIRES(capture_mutex) override;

 private:
  OpenFiles& files_;
  const JournalIndex* journal_;
  Bytes previous_;
};

// What is captured, wherever it lies; zeros where there is nothing.
class CurrentPages final : public PageSource {
 public:
  explicit CurrentPages(OpenFiles& files) : files_(files) {}

  Status read(Pgno pgno, MutableByteView page) REQUIRES(capture_mutex) override;

 private:
  OpenFiles& files_;
};

}  // namespace litefs

// Reads the pages that a large open transaction has written into a primary's WAL, and encodes them as its record will.
// They are sent ahead of the commit (docs/internals/architecture.md section 7).
//
// The writer goes on meanwhile, so a page may be torn, rewritten or rolled back. Such a page is in no record, and only
// wastes its bytes. Nothing here changes the captured state, and an error only ends the reading. A WAL without a
// wal-index is not read, as only the index tells an open transaction's frames from what a rollback has left.
//
// Thread rule: any thread. Holds the capture mutex to read SpilledPages::kReadBytes, but not to encode them.
#pragma once

#include <optional>
#include <vector>

#include "changelog/commit_batch.h"
#include "db/files/open_files.h"

namespace litefs {

class SpillReader {
 public:
  // A transaction is large from this size on.
  static constexpr uint64_t kLargeBytes = 2u << 20;

  SpillReader(CommittedState& state, OpenFiles& files) : state_(state), files_(files) {}

  // Tells the database's observer, for a caller that has seen the writes.
  void announce() { state_.env.observer.spilled(state_.paths.name()); }
  // The same, if replicas follow and the wal-index shows a large transaction.
  void announce_if_large();

  // The next pages behind the first `frames` frames of the transaction that follows `after`. Begins again if the
  // transaction has fewer by now. Answers the same `frames` if there is nothing to read now.
  SpilledPages read(const Position& after, uint32_t frames);

 private:
  struct Spill {
    WalHeader header;
    uint32_t committed = 0;  // the last frame before the transaction
    uint32_t frames = 0;
  };
  struct Page {
    Pgno pgno = 0;
    Bytes image;
    Checksum captured;
    Bytes previous;  // empty: there is none
  };

  Result<std::optional<Spill>> find_large() REQUIRES(capture_mutex);
  Status read_pages(const Position& after, uint32_t& frames, std::vector<Page>& pages) REQUIRES(capture_mutex);

  CommittedState& state_;
  OpenFiles& files_;
};

}  // namespace litefs

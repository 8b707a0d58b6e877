// The pages that a transaction with a rollback journal may have changed: those whose writes were seen, and those that
// its journal accounts for.
//
// It may name pages that have not changed, and misses none that has. Thread rule: under the capture mutex.
#pragma once

#include "db/files/open_files.h"
#include "db/state/page_set.h"

namespace litefs {

class WriteSet {
 public:
  WriteSet(CommittedState& state, OpenFiles& files) : state_(state), files_(files) {}

  // The application writes these bytes of the database file.
  void note_write(uint64_t offset_bytes, uint64_t size_bytes) REQUIRES(capture_mutex);
  // The pages of the writes that were noted since clear().
  const PageSet& seen() const REQUIRES(capture_mutex) { return seen_; }
  void clear() REQUIRES(capture_mutex) { seen_.clear(); }

  // Adds to `pages` what the journal's transaction may have changed if its writes were not seen.
  Status add_unseen(const JournalIndex& journal, Pgno size_after, PageSet& pages) REQUIRES(capture_mutex);

 private:
  bool has_reached_commit(ByteView first_page_before) REQUIRES(capture_mutex);
  Status add_free_leaves(const JournalIndex& journal, PageSet& pages) REQUIRES(capture_mutex);

  CommittedState& state_;
  OpenFiles& files_;
  PageSet seen_ GUARDED_BY(capture_mutex);
  bool warned_of_leaves_ GUARDED_BY(capture_mutex) = false;
};

}  // namespace litefs

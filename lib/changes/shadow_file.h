// A feed's private copy of its database, the *shadow*, as far as it is on disk. Records hold only forward changes, so
// this is where the old rows come from. The file `shadow-NUMBER` has the pages in their order.
//
// Each page that is read is compared with its hash, so damage never becomes a wrong event.
// Thread rule: one thread at a time, but any thread may use what pin() has answered.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "changes/feed_state.h"
#include "db/database.h"
#include "db/state/history.h"
#include "rows/page_overlay.h"

namespace litefs::changes {

class ShadowFile : public std::enable_shared_from_this<ShadowFile> {
 public:
  // Copies the database as an export does, so no writer waits. The copy of a deleted database has no pages.
  static Result<std::shared_ptr<ShadowFile>> copy(FeedDirectory& directory, uint64_t number,
                                                  const std::shared_ptr<Database>& database, Runtime& runtime);
  // Finishes a write() that a crash has interrupted. If the file then lacks the state's checksum, it is_damaged().
  static Result<std::shared_ptr<ShadowFile>> recover(FeedDirectory& directory, const FeedState& state,
                                                     History& history);

  ShadowFile(FeedDirectory& directory, uint64_t number) : directory_(directory), number_(number) {}

  uint64_t number() const { return number_; }
  const Position& position() const { return position_; }
  uint64_t size_bytes() const { return uint64_t{page_size_} * hashes_.size(); }
  bool is_damaged() const { return is_damaged_; }
  rows::Pages pages();
  // Of the pages that both have.
  std::vector<Pgno> pages_unlike(const ShadowFile& other) const;

  // The pages for another thread. Until they are dropped, write() must not be called.
  Result<rows::Pages> pin();
  bool is_pinned() const { return pins_ != 0; }
  // Writes and syncs the changes of an overlay over pages(). After an error it can be repeated, also with more changes.
  Status write(const rows::PageOverlay& changes, const Position& position);
  // Gives back its descriptor until the next use.
  void close();
  Status remove_others() const;

 private:
  std::string name() const;
  Status open();
  Status read(Pgno pgno, MutableByteView page);
  Status verify(const FeedState& state);
  Status replay(const FeedState& state, History& history);

  FeedDirectory& directory_;
  const uint64_t number_;
  std::unique_ptr<File> file_;
  Position position_;
  uint32_t page_size_ = 0;
  std::vector<Checksum> hashes_;  // from page 1 on
  std::atomic<bool> is_damaged_{false};
  std::atomic<int> pins_{0};
};

}  // namespace litefs::changes

// Which frames of a WAL hold a page, of those behind the tail's anchor: a checkpoint may have moved them into the
// database file before they are delivered. Each frame's header is read once, however many pages are asked for.
//
// Memory: 4 bytes for each frame, and a WalMap, from the first question on until clear(). Thread rule: the owner
// serialises.
#pragma once

#include <functional>
#include <vector>

#include "db/files/wal_map.h"
#include "env/file.h"

namespace litefs {

class FramesAhead {
 public:
  // Frees the memory, too.
  void clear() {
    if (next_ != 0) *this = FramesAhead();
  }
  // Reads on, to frame `last` or to the first one of another generation. The first frame is the one behind `anchor`,
  // or of the WAL, where that is of another generation. Forgets what was read of another generation, or beyond `last`.
  Status read_on(File& wal, const WalHeader& header, const WalAnchor& anchor, uint32_t last);
  // Shows the frames of the page, the newest first, until `visit` answers true. Answers whether it has.
  Result<bool> find(Pgno pgno, const std::function<Result<bool>(uint32_t frame)>& visit) const;

 private:
  WalSalts salts_;
  uint32_t first_ = 0;
  uint32_t next_ = 0;  // the frame that has not been read yet; 0: nothing has
  WalMap newest_;
  std::vector<uint32_t> older_;  // of frame first_ + i: the one before with the same page; 0: none
};

}  // namespace litefs

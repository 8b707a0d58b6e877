// The events of one database as JSON lines, which all its clients read. Readers see only whole transactions.
//
// FORMAT. The log is a sequence of blocks, cut into segments between transactions. A segment is the file
// `rows-OFFSET-TXID-CHECKSUM`, named after its place in that sequence and the position before it, in 16 hex digits
// each. TXIDs ascend within a segment. A block, with little-endian numbers:
//
//   hash        8 bytes   XXH3-64 of the rest of the block
//   TXID        8 bytes   of its last commit line; 0 if it has none, and only then may it have a part of a line
//   text size   4 bytes   at most kBlockTextBytesMax
//   size        4 bytes   of what follows
//   the text, as a zstd frame if the two sizes differ
//
// Thread rule: one thread at a time writes. Any thread may call the readers' functions.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "changes/feed_state.h"
#include "config/changes_options.h"
#include "node/core/feed_control.h"

namespace litefs::changes {

// Whether two positions are the same to a client, which knows no epochs.
inline bool is_same_state(const Position& one, const Position& other) {
  return one.txid == other.txid && one.checksum == other.checksum;
}

class RowLog {
 public:
  static constexpr size_t kBlockTextBytesMax = 256u << 10;
  struct Head {
    Position position{};
    int64_t time_ms = 0;
    uint64_t offset_bytes = 0;
  };
  struct Place {
    uint64_t offset_bytes = 0;  // of a block
    size_t skipped_bytes = 0;   // of its text
  };

  // Forgets what is behind the state's end. If the files do not reach that far, the log begins anew there.
  static Result<std::shared_ptr<RowLog>> open(FeedDirectory& directory, const ChangesOptions& options,
                                              const FeedState& state);
  // For one client, in a file without a name.
  static Result<std::shared_ptr<RowLog>> scratch(FeedDirectory& directory, const ChangesOptions& options);

  RowLog(FeedDirectory& directory, const ChangesOptions& options) : directory_(directory), options_(options) {}

  // A transaction is begin(), its lines, and then commit() or abort(). After an error the earlier ones are kept.
  Status begin(const FeedTransaction& transaction);
  Status add(const std::string& text, bool ends_line);
  void commit(const FeedTransaction& transaction);
  void abort();
  // Shows what is committed to the readers.
  Status flush();
  Status sync();
  // Removes the segments that the options do not keep, and those whose room the disk lacks.
  Status trim(const FeedDirectory::Room& room);
  // Gives back its descriptor and its buffer until the next use.
  void close();

  // For readers. Their errors are kNotFound if that part of the log is gone or damaged.
  Head head();
  Position oldest();
  uint64_t size_bytes();
  // The place behind a position's commit.
  Result<std::optional<Place>> find(const Position& position);
  // Reads about a block's worth, up to `end_bytes`, and advances `place`.
  Result<std::string> read(Place& place, uint64_t end_bytes);

 private:
  struct Segment {
    uint64_t offset_bytes = 0;
    Position before{};
    int64_t written_ms = 0;
  };
  class BlockReader;

  std::string path_of(const Segment& segment) const;
  Status load_segments(const FeedState& state);
  Status rotate();
  Status open_last();
  Status write_block(std::string_view text, TxId txid);
  Status spill(std::string_view text);
  Result<BlockReader> reader_at(uint64_t offset_bytes);

  FeedDirectory& directory_;
  const ChangesOptions& options_;
  std::shared_ptr<File> scratch_;

  // The writer's.
  Segment last_;  // its time is that of its creation
  std::shared_ptr<File> file_;
  uint64_t written_bytes_ = 0;  // as an offset in the log
  std::string committed_;       // lines that are not written yet
  std::string open_;            // the same, of the open transaction
  Head newest_;                 // without its offset
  bool is_within_line_ = false;
  bool ends_segment_ = false;
  uint64_t bytes_max_ = options_.log_bytes_max;  // less on a small disk

  // Behind the last damage that a reader has met. A client that resumed before that would only meet it again.
  std::atomic<uint64_t> intact_from_bytes_{0};
  Mutex mutex_;  // a leaf
  std::deque<Segment> segments_ GUARDED_BY(mutex_);
  Head head_ GUARDED_BY(mutex_);
};

}  // namespace litefs::changes

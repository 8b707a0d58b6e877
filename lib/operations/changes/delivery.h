// Hands events to their receiver in batches of whole transactions, and moves the cursor behind them.
//
//   1. A transaction's events are held until its commit has come: in memory, and beyond a megabyte in a temporary
//      file. So the receiver sees nothing of a stream that breaks.
//   2. The receiver takes a batch. A larger transaction comes alone, perhaps in several parts.
//   3. The cursor is stored. After a crash before that, the next run repeats the batch, or all the parts.
//
// Thread rule: one thread.
#pragma once

#include <chrono>

#include "operations/changes/cursor_file.h"

namespace litefs::following {

struct Batch {
  std::string_view lines;  // an event each
  // In the parts of one transaction: how many events have come earlier, and how many there are in all.
  size_t events_before = 0;
  size_t events_in_all = 0;
};

struct BatchLimit {
  size_t events = 10'000;
  size_t bytes = 1'000'000;
};

class Delivery {
 public:
  using Receiver = std::function<Status(const Batch&)>;

  // `cursor` may be null.
  Delivery(Receiver receiver, BatchLimit limit, CursorFile* cursor)
      : receiver_(std::move(receiver)), limit_(limit), cursor_(cursor) {}

  Status add(std::string_view event);
  bool has_open_transaction() const { return !open_.empty(); }
  Status commit(const std::string& position);
  void drop_open_transaction();

  // Delivers all that is committed.
  Status flush();
  // The same, but transactions without events cost a write of the cursor only once a second.
  Status flush_if_due();

 private:
  Status spill();
  Status send(const Batch& batch);
  Status send_parts();
  Status check_cursor() { return cursor_ ? cursor_->check_unmoved() : Status(); }

  const Receiver receiver_;
  const BatchLimit limit_;
  CursorFile* const cursor_;
  const std::unique_ptr<FileSystem> files_ = posix_file_system();
  std::string committed_;
  size_t committed_events_ = 0;
  std::string unstored_position_;
  std::chrono::steady_clock::time_point flushed_at_;
  std::string open_;               // the last part of the open transaction
  std::unique_ptr<File> spilled_;  // its earlier parts
  std::vector<uint64_t> part_ends_;
  size_t open_events_ = 0;
};

}  // namespace litefs::following

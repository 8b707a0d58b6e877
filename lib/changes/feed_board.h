// What one database's feed shows to its readers, and what these ask of it.
// Thread rule: any thread. No call waits for a disk.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "changes/row_log.h"
#include "rows/schema.h"

namespace litefs::changes {

// All rows of one position, or the transactions that lead there, for one client. The work on it ends if the client
// drops it.
struct RowSnapshot {
  std::vector<std::string> tables;
  std::optional<Position> since;     // nothing: all rows
  std::atomic<bool> is_done{false};  // the rest is set before this
  Status outcome;
  std::shared_ptr<RowLog> rows;
  uint64_t next_bytes = 0;  // where the feed's row log goes on from that position
};

class FeedBoard {
 public:
  static constexpr size_t kRecentMax = 20;
  struct View {
    FeedStatus::State state = FeedStatus::State::kCopying;
    std::string detail{};
    std::shared_ptr<RowLog> log{};  // null: there is none yet. Places in one log mean nothing in another
    uint64_t shadow_bytes = 0;
    uint64_t answered = 0;                         // see ask_to_catch_up()
    std::shared_ptr<const rows::Schema> schema{};  // null: it is not known
  };
  struct Signals {
    std::function<void()> wake_feed;
    std::function<void()> wake_readers;
  };

  explicit FeedBoard(Signals signals) : signals_(std::move(signals)) {}
  const Signals& signals() const { return signals_; }

  // For readers.
  View view();
  std::vector<FeedTransaction> recent();
  // Once View::answered has reached the result, the row log has all that this node had before the call.
  uint64_t ask_to_catch_up();
  std::shared_ptr<RowSnapshot> ask_for_snapshot(const std::vector<std::string>& tables,
                                                const std::optional<Position>& since);

  // For the feed.
  void show(const View& view);
  void add_recent(FeedTransaction transaction);
  void forget_recent();
  uint64_t asked() const { return asked_; }
  bool wants_snapshots();
  std::vector<std::weak_ptr<RowSnapshot>> take_snapshots();

 private:
  const Signals signals_;
  std::atomic<uint64_t> asked_{0};
  Mutex mutex_;  // a leaf
  View view_ GUARDED_BY(mutex_);
  std::deque<FeedTransaction> recent_ GUARDED_BY(mutex_);
  std::vector<std::weak_ptr<RowSnapshot>> snapshots_ GUARDED_BY(mutex_);
};

}  // namespace litefs::changes

// Follows one database, and keeps its row log current. It works in short turns, towards one *goal* after the other:
//
//   1. The database's position becomes the goal.
//   2. On a primary, the output gate confirms it. So the row log never has a commit below its durability level.
//   3. The records up to the goal are decoded.
//   4. If the change log does not lead there, a new copy of the database becomes the goal, and is confirmed too. Its
//      difference to the shadow is one transaction, a *gap*.
//
// What fails is tried again, and is never skipped. Meanwhile the feed does not hold the change log.
// Thread rule: one thread at a time, unless a function says otherwise.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/backoff.h"
#include "changes/feed_board.h"
#include "changes/feed_warnings.h"
#include "changes/own_events.h"
#include "changes/transcriber.h"
#include "node/node.h"
#include "node/output_gate.h"

namespace litefs::changes {

class Feed {
 public:
  struct Settings {
    std::string name;
    bool is_new;  // the database has appeared while the node runs, so its first transactions are wanted too
    FeedBoard::Signals signals;
    WorkerPool& snapshot_workers;
    WorkerPool& backup_worker;  // one thread, so that a slow store holds up no snapshot and one restore takes room
    FeedWarnings& warnings;
  };

  Feed(Node& node, const Settings& settings);

  // Answers when the next turn is due, unless the feed is woken earlier.
  Runtime::TimePoint turn(PageCodec& codec);
  // Until the next turn that needs them.
  void close_files();
  // After the last turn. The feed may then outlive the node.
  void stop(bool saves);

  // Any thread.
  void cancel() {
    directory_.set_cancelled(true);
    own_events_.cancel();
  }
  FeedBoard& board() { return board_; }
  FeedStatus status();

 private:
  struct Confirmation {
    Status outcome;
    std::atomic<bool> is_done{false};  // set after the outcome
  };
  struct Goal {
    uint64_t asked = 0;  // what FeedBoard::asked() was before the position was read
    OutputGate::Stamp stamp{};
    Position position{};
    std::shared_ptr<ShadowFile> copy{};
    std::shared_ptr<Confirmation> confirmation = std::make_shared<Confirmation>();
  };

  Result<bool> follow(PageCodec& codec);
  Status check_readable();
  Status resume();
  Status begin_with(const std::shared_ptr<ShadowFile>& shadow);
  Status open(const FeedState& state, const std::shared_ptr<ShadowFile>& shadow);
  void forget();
  Status choose_goal();
  Status choose_copy();
  void confirm(Goal goal);
  Result<bool> decode_records(PageCodec& codec);
  Result<bool> next_record();
  Status take_copy();
  Status review_tables();
  Status give_room();
  Status maintain();
  Status start_snapshots();
  void fail(const Error& error, Runtime::TimePoint began);

  Node& node_;
  Runtime& runtime_ = node_.environment().runtime;
  const ChangesOptions& options_ = node_.options().changes;
  const std::string name_;
  bool is_new_;
  WorkerPool& snapshot_workers_;
  WorkerPool& backup_worker_;
  FeedWarnings& warnings_;
  FeedDirectory directory_;
  OwnEvents own_events_{node_, directory_, name_};
  FeedBoard board_;
  FeedBoard::View view_;
  std::shared_ptr<Database> database_;
  std::optional<Transcriber> transcriber_;
  std::optional<Goal> goal_;
  std::unique_ptr<LogCursor> cursor_;  // at the transcriber's position
  Runtime::TimePoint maintain_at_;
  Runtime::TimePoint room_at_;
  Runtime::TimePoint retry_at_;
  Backoff backoff_{std::chrono::milliseconds(20), std::chrono::seconds(2)};
};

}  // namespace litefs::changes

// One client's way through a feed: it finds where to begin, and then reads its own events and the row log. It holds
// nothing back, so a client that is too slow for the retention gets an error.
//
// Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "changes/feed_board.h"
#include "changes/feed_warnings.h"
#include "node/node.h"

namespace litefs::changes {

class FeedReader final : public FeedStream {
 public:
  // `find_board` answers null until the database exists.
  FeedReader(Node& node, FeedWarnings& warnings, const FeedRequest& request, std::function<FeedBoard*()> find_board);

  Result<Piece> read() override;

 private:
  Result<Piece> start(const FeedBoard::View& view);
  Result<Piece> resume(const FeedBoard::View& view);
  Piece start_snapshot(const FeedBoard::View& view);
  Error refuse_since(RowLog& log) const;
  Result<Piece> wait_to_start(const FeedBoard::View& view, const std::string& reason) const;
  Result<Piece> read_snapshot(const FeedBoard::View& view);
  Result<Piece> read_log(const FeedBoard::View& view);
  Status check_can_wait(const FeedBoard::View& view) const;
  bool has_all() const;
  void ask();
  int64_t waited_ms() const;

  Node& node_;
  FeedWarnings& warnings_;
  const FeedRequest request_;
  const std::function<FeedBoard*()> find_board_;
  const Runtime::TimePoint began_ = node_.environment().runtime.now();
  LineFilter filter_{request_, node_.options().changes};
  FeedBoard* board_ = nullptr;
  bool awaited_database_ = false;
  bool is_reviewed_ = false;
  uint64_t asked_ = 0;
  bool had_all_ = false;         // has_all(), when that was asked
  std::shared_ptr<RowLog> log_;  // null until the start is found
  std::shared_ptr<RowSnapshot> snapshot_;
  Status refusal_;       // of `since`, if the backup does not help
  RowLog::Place place_;  // in the snapshot, while there is one
  std::optional<uint64_t> end_bytes_;
};

}  // namespace litefs::changes

// What a node and its HTTP API know of the feeds of changed rows (changes/feed_service.h).
// Thread rule: any thread. Only FeedStream::read() waits for a disk.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"

namespace litefs {

struct FeedTransaction {
  struct Counts {
    uint64_t inserted = 0;
    uint64_t updated = 0;
    uint64_t deleted = 0;
  };

  Position position{};
  int64_t time_ms = 0;
  bool is_gap = false;       // it is the net effect of several transactions, or of losing some
  bool is_snapshot = false;  // it has all rows
  bool is_failover = false;  // see follows_failover()
  std::map<std::string, Counts> tables{};
};

struct FeedStatus {
  // A paused feed waits for something that usually passes. A stopped one needs an operator. Both keep trying.
  enum class State { kCopying, kFollowing, kPaused, kStopped };

  std::string name{};
  State state = State::kCopying;
  std::string detail{};
  Position position{};
  uint64_t lag_transactions = 0;
  uint64_t stored_bytes = 0;
};

// A problem of a feed that goes on.
struct FeedWarning {
  const char* key;  // the same while it lasts
  std::string what;
  const char* remedy;
};

struct FeedRequest {
  std::string database{};
  std::optional<Position> since{};    // without its epoch
  bool wants_snapshot = false;        // unless `since` can be resumed
  std::vector<std::string> tables{};  // names or patterns; empty: all
  bool follows = true;                // else it ends with what was committed before the request
  bool wants_begin = false;
  bool is_event_stream = false;  // server-sent events, and not JSON lines
};

// One client's events. Thread rule: one thread at a time.
class FeedStream {
 public:
  struct Piece {
    enum class Then {
      kUndecided,  // the request may still be refused: read again soon
      kMore,       // read again
      kWait,       // read again when the listener is called
      kEnd,
    };
    Then then = Then::kWait;
    std::string text{};  // only with kMore can it end within a line
  };

  virtual ~FeedStream() = default;
  // An error ends the stream. kBusy: the client should try again. kNotFound: its position has left the row log.
  // kDiverged: its position is not in this node's history.
  virtual Result<Piece> read() = 0;
};

inline Error has_no_feed(const std::string& database) {
  return {ErrorCode::kNotFound, "'" + database + "' has no feed: changes.databases of this node does not name it"};
}

class FeedControl {
 public:
  using Listener = std::function<void(const std::string& database)>;

  virtual ~FeedControl() = default;
  // kNotFound: changes.databases leaves the database out.
  virtual Result<std::shared_ptr<FeedStream>> open(const FeedRequest& request) = 0;
  // It is called when a database's streams may have more, and must not wait. The one before it is called no more.
  virtual void set_listener(Listener listener) = 0;
  // For readers with a thread of their own: the count rises whenever the listener would be called for the database.
  virtual uint64_t news_count(const std::string& database) = 0;
  // Returns when news_count() differs from `seen`, or after `time_max`.
  virtual void wait_for_news(const std::string& database, uint64_t seen, std::chrono::milliseconds time_max) = 0;
  // Runs `work` while the database's feed, if it has one, uses none of its files. It may wait for a disk.
  virtual Status while_closed(const std::string& database, const std::function<Status()>& work) = 0;

  virtual std::vector<FeedStatus> statuses() = 0;
  // A stopped feed, or else a paused one. Its cost does not grow with the healthy ones.
  virtual std::optional<FeedStatus> trouble() = 0;
  virtual std::vector<FeedWarning> warnings(bool is_primary) = 0;
  // A sender says whether its receiver has taken the last request.
  virtual void note_webhook(const std::string& database, bool is_failing) = 0;
  // The last transactions since the node's start, the newest first.
  virtual std::vector<FeedTransaction> recent(const std::string& database) = 0;
};

}  // namespace litefs

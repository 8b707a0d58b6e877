#include "changes/feed_reader.h"

#include <utility>

#include "node/core/front_end.h"
#include "node/status/node_role.h"

namespace litefs::changes {
namespace {

using Then = FeedStream::Piece::Then;

constexpr int64_t kStartWaitMaxMs = 10'000;
// A replica's lag is as of the primary's last heartbeat.
constexpr int64_t kLagUncertaintyMs = 3000;

}  // namespace

FeedReader::FeedReader(Node& node, FeedWarnings& warnings, const FeedRequest& request,
                       std::function<FeedBoard*()> find_board)
    : node_(node), warnings_(warnings), request_(request), find_board_(std::move(find_board)) {}

int64_t FeedReader::waited_ms() const {
  return std::chrono::duration_cast<std::chrono::milliseconds>(node_.environment().runtime.now() - began_).count();
}

// Whether the node has all that any node had at the request.
bool FeedReader::has_all() const {
  const std::optional<int64_t> lag_ms = node_.lag_ms();
  return node_.role() == NodeRole::kPrimary || (lag_ms && *lag_ms + kLagUncertaintyMs < waited_ms());
}

void FeedReader::ask() {
  had_all_ = has_all();
  asked_ = board_->ask_to_catch_up();
}

Result<FeedStream::Piece> FeedReader::read() {
  if (filter_.has_ended()) return Piece{Then::kEnd};
  if (!board_) {
    const bool is_ready = node_.is_ready();
    FrontEnd* const front_end = node_.front_end();
    if (front_end && is_ready && !awaited_database_ && !find_board_()) front_end->catch_up();
    board_ = find_board_();
    if (!board_) {
      awaited_database_ = is_ready;
      return wait_to_start({}, "this node has no database '" + request_.database + "' yet");
    }
    ask();
  }
  const FeedBoard::View view = board_->view();
  if (view.schema && view.answered >= asked_ && !std::exchange(is_reviewed_, true))
    warnings_.review_request(request_, *view.schema);
  if (!log_) return start(view);
  Result<Piece> piece = snapshot_ ? read_snapshot(view) : read_log(view);
  if (board_->view().log != log_) return Error(ErrorCode::kBusy, "the feed has been restarted");
  if (piece.ok() && filter_.has_ended()) piece.value().then = Then::kMore;
  return piece;
}

// For a reader that needs the feed to go on.
Status FeedReader::check_can_wait(const FeedBoard::View& view) const {
  if (view.state == FeedStatus::State::kStopped) return Error(ErrorCode::kIo, "the feed has stopped: " + view.detail);
  const bool is_endless = log_ && !snapshot_ && request_.follows;
  if (view.state != FeedStatus::State::kPaused || is_endless || waited_ms() < kStartWaitMaxMs) return {};
  return Error(ErrorCode::kBusy, "the feed is paused: " + view.detail);
}

Result<FeedStream::Piece> FeedReader::wait_to_start(const FeedBoard::View& view, const std::string& reason) const {
  TRY(check_can_wait(view));
  if (waited_ms() >= kStartWaitMaxMs) return Error(ErrorCode::kBusy, reason);
  return Piece{Then::kUndecided};
}

Result<FeedStream::Piece> FeedReader::start(const FeedBoard::View& view) {
  if (!view.log) return wait_to_start(view, "the feed is still reading the whole database");
  if (request_.since) return resume(view);
  if (view.answered < asked_) return wait_to_start(view, "the feed has not caught up with the database yet");
  if (request_.wants_snapshot) return start_snapshot(view);
  log_ = view.log;
  // All of a database that is younger than the request is news.
  if (const std::optional<RowLog::Place> first = awaited_database_ ? TRY(log_->find({})) : std::nullopt) {
    place_ = *first;
    return Piece{Then::kMore};
  }
  const RowLog::Head head = log_->head();
  const FeedTransaction none{head.position, head.time_ms};
  place_ = {head.offset_bytes};
  return Piece{Then::kMore, filter_.pass(boundary_line("begin", none) + "\n" + boundary_line("commit", none) + "\n")};
}

Result<FeedStream::Piece> FeedReader::resume(const FeedBoard::View& view) {
  const Position& since = *request_.since;
  const bool is_ahead = since.txid > view.log->head().position.txid;
  const Result<std::optional<RowLog::Place>> found = view.log->find(since);
  if (found.ok() && found.value()) {
    log_ = view.log;
    place_ = *found.value();
    return Piece{Then::kMore};
  }
  // The client may come from a node that is ahead of this one.
  if (is_ahead && !had_all_ && has_all()) ask();
  const std::string text = position_text(since);
  if (view.answered < asked_ || (is_ahead && !had_all_))
    return wait_to_start(view, "this node's feed has not reached " + text + " yet");
  refusal_ = found.ok() ? refuse_since(*view.log) : found.error();
  if (node_.environment().backup) {
    log_ = view.log;
    snapshot_ = board_->ask_for_snapshot(request_.tables, since);
    return Piece{Then::kUndecided};
  }
  if (request_.wants_snapshot) return start_snapshot(view);
  return refusal_.error();
}

Error FeedReader::refuse_since(RowLog& log) const {
  const std::string text = position_text(*request_.since);
  if (const Position oldest = log.oldest(); request_.since->txid < oldest.txid)
    return {ErrorCode::kNotFound, text + " is older than this node's events, which follow " + position_text(oldest)};
  return {ErrorCode::kDiverged, text + " is not in this node's history: a failover has undone it, it lies in a gap, " +
                                    "or it is of another database"};
}

FeedStream::Piece FeedReader::start_snapshot(const FeedBoard::View& view) {
  log_ = view.log;
  snapshot_ = board_->ask_for_snapshot(request_.tables, std::nullopt);
  return {Then::kMore};
}

Result<FeedStream::Piece> FeedReader::read_snapshot(const FeedBoard::View& view) {
  if (!snapshot_->is_done) {
    TRY(check_can_wait(view));
    // Most snapshots are quick, and then a failure can still be the response's status.
    return Piece{waited_ms() < kStartWaitMaxMs ? Then::kUndecided : Then::kWait};
  }
  if (const Status& outcome = snapshot_->outcome; !outcome.ok()) {
    if (snapshot_->since && request_.wants_snapshot && view.log == log_) return start_snapshot(view);
    if (snapshot_->since) {
      return Error(outcome.error().code() == ErrorCode::kBusy ? ErrorCode::kBusy : refusal_.error().code(),
                   refusal_.error().message() + ". Nor does the backup help: " + outcome.error().message());
    }
    return Error(is_undecodable(outcome.error()) ? ErrorCode::kIo : ErrorCode::kBusy,
                 "the snapshot has failed: " + outcome.error().message());
  }
  const uint64_t end_bytes = snapshot_->rows->head().offset_bytes;
  const std::string text = TRY(snapshot_->rows->read(place_, end_bytes));
  if (place_.offset_bytes == end_bytes) {
    place_ = {std::exchange(snapshot_, nullptr)->next_bytes};
    if (!request_.follows) end_bytes_ = place_.offset_bytes;
  }
  return Piece{Then::kMore, filter_.pass(text)};
}

Result<FeedStream::Piece> FeedReader::read_log(const FeedBoard::View& view) {
  const uint64_t end_bytes = end_bytes_.value_or(log_->head().offset_bytes);
  if (!request_.follows && view.answered >= asked_) end_bytes_ = end_bytes;
  if (place_.offset_bytes >= end_bytes) {
    if (!end_bytes_) TRY(check_can_wait(view));
    return Piece{end_bytes_ ? Then::kEnd : Then::kWait};
  }
  const std::string text = TRY(log_->read(place_, end_bytes));
  const bool is_idle =
      place_.offset_bytes == end_bytes && request_.follows && view.state != FeedStatus::State::kStopped;
  return Piece{is_idle ? Then::kWait : Then::kMore, filter_.pass(text)};
}

}  // namespace litefs::changes

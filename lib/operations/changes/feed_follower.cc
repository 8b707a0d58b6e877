#include "operations/changes/feed_follower.h"

#include <utility>

#include "base/text.h"
#include "base/text_table.h"
#include "operations/changes/debezium.h"
#include "web/changes_api.h"

namespace litefs::following {
namespace {

constexpr std::chrono::seconds kReconnectPauseMax{1};

Error no_feed() { return Error(ErrorCode::kCorrupt, "the answer is no feed: is that the port of a node (http.addr)?"); }

class FeedFollower {
 public:
  FeedFollower(NodeClient& node, const FeedRequest& request, Delivery& delivery, const Patience& patience)
      : node_(node), request_(request), delivery_(delivery), patience_(patience) {}

  Status run() {
    for (;;) {
      line_.clear();
      Status ended = node_.is_own_node() ? read_own_stream() : read_stream();
      TRY(delivered_);
      delivery_.drop_open_transaction();
      TRY(delivery_.flush());
      if (ended.ok() || !waits_for_node_ || !NodeClient::may_pass(ended.error())) return ended;
      TRY(retries_.pause_after(ended.error()));
    }
  }

 private:
  std::string target() const {
    std::string text = "/databases/" + percent_encode(request_.database) + "/changes?follow=";
    text += request_.ends_at_present ? "false" : "true";
    if (!position_.empty()) text += "&since=" + percent_encode(position_);
    if (request_.allows_snapshot) text += "&snapshot=true";
    if (request_.is_debezium) text += "&begin=true";
    for (size_t i = 0; i < request_.tables.size(); ++i)
      text += (i == 0 ? "&tables=" : ",") + percent_encode(request_.tables[i]);
    return text;
  }

  // Runs before each read of the socket, so a batch has what arrived while the receiver took the previous one.
  Status before_reading() {
    TRY(delivered_ = delivery_.flush_if_due());
    return patience_.check_stop();
  }

  Status read_stream() {
    BlockingHttp stream({.check = [this] { return before_reading(); }});
    const Status called = node_.call(stream, "GET", target());
    waits_for_node_ |= stream.status() != 0;
    if (!called.ok()) return with_remedy(stream.status(), called.error());
    if (!stream.header("Content-Type").starts_with("application/x-ndjson")) return no_feed();
    if (request_.accepted) TRY(delivered_ = request_.accepted());
    for (ByteView part; !(part = TRY(stream.read())).empty();)
      TRY(take_text({reinterpret_cast<const char*>(part.data()), part.size()}));
    return end_of_stream();
  }

  Status read_own_stream() {
    using Then = FeedStream::Piece::Then;
    op::FollowFeed follow{{.database = request_.database,
                           .wants_snapshot = request_.allows_snapshot,
                           .tables = request_.tables,
                           .follows = !request_.ends_at_present,
                           .wants_begin = request_.is_debezium}};
    if (!position_.empty()) follow.feed.since = TRY(parse_txid_or_position(position_));
    const op::FollowFeed::Answer read = TRY(node_.run_directly(follow));
    for (bool is_accepted = false;;) {
      TRY(before_reading());
      const Result<FeedStream::Piece> piece = read();
      if (!piece.ok()) return own_stream_error(piece.error());
      const auto& [then, text] = piece.value();
      if (then == Then::kUndecided) continue;
      if (!std::exchange(is_accepted, true) && request_.accepted) TRY(delivered_ = request_.accepted());
      TRY(take_text(text));
      if (then == Then::kWait) retries_.note_success();
      if (then == Then::kEnd) return end_of_stream();
    }
  }

  // The caller gets the same error as it would over HTTP.
  Error own_stream_error(const Error& error) const {
    const auto [status, message] = feed_refusal(error);
    return refusal_in_stream(status, message);
  }

  Error refusal_in_stream(int status, const std::string& message) const {
    return with_remedy(status, Error(status == 503 ? ErrorCode::kBusy : ErrorCode::kInvalid, printable(message)));
  }

  Status take_text(std::string_view text) {
    for (size_t end = 0; (end = text.find('\n')) != text.npos; text.remove_prefix(end + 1)) {
      TRY(take(line_.append(text.substr(0, end))));
      line_.clear();
    }
    line_ += text;
    return {};
  }

  Status end_of_stream() const {
    if (request_.ends_at_present && line_.empty() && !delivery_.has_open_transaction()) return {};
    return Error(ErrorCode::kUnavailable, "the node has ended the feed");
  }

  Error with_remedy(int status, const Error& error) const {
    if (status != 409 && status != 410) return error;
    if (request_.allows_snapshot) return Error(ErrorCode::kUnavailable, error.message());
    return Error(ErrorCode::kDiverged, error.message() + "; -snapshot begins again with all rows");
  }

  Status take(std::string_view line) {
    constexpr std::string_view kHead = R"({"op":")";
    if (!line.starts_with(kHead)) return no_feed();
    const std::string_view op = line.substr(kHead.size(), line.find('"', kHead.size()) - kHead.size());
    if (op == "heartbeat" || op == "commit") retries_.note_success();
    if (op == "heartbeat") return {};
    if (op == "begin") return debezium_.begin(Json::parse(line), position_);
    if (op == "commit") return take_commit(line);
    if (op == "error") {
      const Json event = TRY(parse_answer(line));
      return refusal_in_stream(static_cast<int>(event["status"].number()), event["message"].text());
    }
    if (op == "snapshot" && !request_.allows_snapshot)
      return with_remedy(410, Error(ErrorCode::kInvalid, "the node has lost the changes after " + position_));
    if (op == "snapshot" && !position_.empty())
      patience_.warn("the node cannot resume after " + position_ + ", and sends all rows again");
    if (!request_.is_debezium) return delivery_.add(line);
    const std::string envelope = TRY(debezium_.envelope(op, line));
    return envelope.empty() ? Status() : delivery_.add(envelope);
  }

  Status take_commit(std::string_view line) {
    const Json event = Json::parse(line);
    position_ = event["position"].text();
    if (position_.empty()) return no_feed();
    debezium_.commit();
    const bool is_omitted =
        request_.omits_empty_transactions && !delivery_.has_open_transaction() && !event["failover"].is_true();
    if (!request_.is_debezium && !is_omitted) TRY(delivered_ = delivery_.add(line));
    return delivered_ = delivery_.commit(position_);
  }

  NodeClient& node_;
  const FeedRequest& request_;
  Delivery& delivery_;
  const Patience& patience_;
  Retries retries_{patience_, kReconnectPauseMax};
  Debezium debezium_{request_.database, request_.skips_truncates};
  std::string position_ = request_.since;
  std::string line_;  // the part of a line that has arrived so far
  bool waits_for_node_ = request_.waits_for_node;
  Status delivered_;  // a failure of the receiver or the cursor, which another connection would not mend
};

}  // namespace

Status follow_feed(NodeClient& node, const FeedRequest& request, Delivery& delivery, const Patience& patience) {
  return FeedFollower(node, request, delivery, patience).run();
}

}  // namespace litefs::following

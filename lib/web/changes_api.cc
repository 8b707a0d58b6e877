#include "web/changes_api.h"

#include <utility>

#include "base/json_writer.h"
#include "base/time_text.h"
#include "db/store.h"
#include "node/node.h"
#include "web/answers.h"
#include "web/database_api.h"

namespace litefs {
namespace {

constexpr int64_t kFeedHeartbeatMs = 10'000;
// A stream that has not begun may wait for a deadline, or for the node's lag. No event tells of those.
constexpr int64_t kUndecidedLookMs = 250;
// The kernel buffers megabytes, so a client that works steadily on each row seems to take nothing for minutes.
constexpr int64_t kFeedStallMs = 3'600'000;
// A reader in the node's own process checks for its cancellation this often.
constexpr std::chrono::milliseconds kDirectFeedWait{100};
constexpr size_t kFeedTablesMax = 256;
constexpr const char* kEventStreamType = "text/event-stream";

Result<Position> parse_cursor(const std::string& text) {
  Result<Position> position = parse_txid_or_position(text);
  if (position.ok() && text.contains('/')) return position;
  return Error(ErrorCode::kInvalid, "'" + text + "' is not the position of a commit line, TXID/CHECKSUM");
}

Error wrong_table_count() {
  return {ErrorCode::kInvalid, "tables: needs 1 to " + std::to_string(kFeedTablesMax) + " names or patterns"};
}

Result<std::shared_ptr<FeedStream>> open_feed(FeedControl* feeds, const FeedRequest& request) {
  TRY(check_database_name(request.database));
  if (request.tables.size() > kFeedTablesMax) return wrong_table_count();
  for (const std::string& table : request.tables) TRY(parse_pattern(table));
  return feeds ? feeds->open(request) : has_no_feed(request.database);
}

Result<FeedRequest> feed_request_of(HttpExchange& exchange, const std::string& database) {
  const RequestHead& head = exchange.request();
  FeedRequest request{database, TRY(parameter(exchange, "since", parse_cursor))};
  if (const std::string_view id = head.headers.get("Last-Event-ID"); !id.empty())
    request.since = TRY(parse_cursor(std::string(id)));
  request.wants_snapshot = TRY(parameter(exchange, "snapshot", parse_bool)).value_or(false);
  request.follows = TRY(parameter(exchange, "follow", parse_bool)).value_or(true);
  request.wants_begin = TRY(parameter(exchange, "begin", parse_bool)).value_or(false);
  request.is_event_stream = head.headers.get("Accept").contains(kEventStreamType);
  for (const std::string& list : head.query_all("tables")) {
    for (const std::string_view table : split_list(list, ',')) request.tables.emplace_back(table);
    if (request.tables.empty()) return wrong_table_count();
  }
  return request;
}

void write_feed_transaction(JsonWriter& json, const FeedTransaction& transaction) {
  json.begin_object().key("position").value(position_text(transaction.position));
  json.key("time").value(rfc3339_text(transaction.time_ms));
  if (transaction.is_gap) json.key("gap").value(true);
  json.key("tables").begin_array();
  for (const auto& [table, counts] : transaction.tables) {
    json.begin_object().key("table").value(table).key("inserted").value(counts.inserted);
    json.key("updated").value(counts.updated).key("deleted").value(counts.deleted).end_object();
  }
  json.end_array().end_object();
}

std::string feeds_json(FeedControl* feeds, const std::optional<std::string>& name) {
  constexpr const char* kStates[] = {"copying", "following", "paused", "stopped"};
  JsonWriter json;
  json.begin_object().key("feeds").begin_array();
  for (const FeedStatus& feed : feeds ? feeds->statuses() : std::vector<FeedStatus>()) {
    if (name && name != feed.name) continue;
    json.begin_object().key("name").value(feed.name).key("state").value(kStates[static_cast<int>(feed.state)]);
    json.key("detail").value(feed.detail).key("position").value(position_text(feed.position));
    json.key("lag_transactions").value(feed.lag_transactions).key("stored_bytes").value(feed.stored_bytes);
    if (name) {
      json.key("transactions").begin_array();
      for (const FeedTransaction& transaction : feeds->recent(*name)) write_feed_transaction(json, transaction);
      json.end_array();
    }
    json.end_object();
  }
  return json.end_array().end_object().take();
}

}  // namespace

FeedRefusal feed_refusal(const Error& error) {
  const ErrorCode code = error.code();
  const int status = code == ErrorCode::kNotFound   ? 410
                     : code == ErrorCode::kDiverged ? 409
                     : code == ErrorCode::kBusy     ? 503
                                                    : 500;
  return {status, error.message() + (status < 500 ? "; take a snapshot" : "")};
}

struct ChangesApi::Client {
  HttpExchangePtr exchange;
  FeedRequest request;
  std::shared_ptr<FeedStream> stream;
  std::unique_ptr<Timer> timer;
  int64_t written_ms = 0;
  bool is_reading = false;
  bool wants_read = false;  // once the read under way has ended, and the client has taken what is queued
  bool is_within_line = false;

  void write(const std::string& text) {
    if (!exchange->has_begun()) {
      // Without the last header, nginx holds events back until its buffer is full.
      exchange->begin({200,
                       {{{"Content-Type", request.is_event_stream ? kEventStreamType : "application/x-ndjson"},
                         {"Cache-Control", "no-store"},
                         {"X-Accel-Buffering", "no"}}}});
    }
    if (text.empty()) return;
    exchange->write(as_bytes(text));
    is_within_line = !text.ends_with('\n');
  }

  void fail(const Error& error) {
    const auto [status, message] = feed_refusal(error);
    // A browser's EventSource tries again only after a response with the status 200.
    if (!exchange->has_begun() && !(request.is_event_stream && status == 503))
      return exchange->respond_line(status, message);
    if (is_within_line) return exchange->abort();
    JsonWriter json(JsonWriter::Layout::kOneLine);
    json.begin_object().key("op").value("error").key("status").value(status).key("message").value(message);
    const std::string line = json.end_object().take();
    write(request.is_event_stream ? "data: " + line + "\n" : line);
    exchange->end();
  }
};

ChangesApi::ChangesApi(Node& node, WebThreads& threads)
    : node_(node), threads_(threads), feeds_(node.environment().feeds) {}

std::optional<std::string> ChangesApi::database_of(std::string_view raw_path) const {
  constexpr std::string_view kSuffix = "/changes";
  if (!raw_path.starts_with(DatabaseApi::kPrefix)) return std::nullopt;
  const std::string_view rest = raw_path.substr(DatabaseApi::kPrefix.size());
  if (!rest.ends_with(kSuffix) || node_.store().find(percent_decode(rest))) return std::nullopt;
  return percent_decode(rest.substr(0, rest.size() - kSuffix.size()));
}

Status ChangesApi::list(const HttpExchangePtr& exchange) {
  threads_.work([this, name = exchange->request().query("name")] { return feeds_json(feeds_, name); },
                [exchange](const std::string& json) { exchange->respond(200, kJsonType, json); });
  return {};
}

// The caller reads the stream on its own thread.
Status ChangesApi::run(const op::Call<op::FollowFeed>& call) {
  using Piece = FeedStream::Piece;
  const std::shared_ptr<FeedStream> stream = TRY(open_feed(feeds_, call.request.feed));
  const auto read = [&node = node_, feeds = feeds_, stream, name = call.request.feed.database]() -> Result<Piece> {
    if (node.is_stopping()) return Error(ErrorCode::kBusy, "this node is stopping");
    const uint64_t seen = feeds->news_count(name);
    Piece piece = TRY(stream->read());
    const bool is_idle = piece.text.empty() && piece.then != Piece::Then::kMore && piece.then != Piece::Then::kEnd;
    if (is_idle) feeds->wait_for_news(name, seen, kDirectFeedWait);
    return piece;
  };
  call.reply(op::FollowFeed::Answer(read));
  return {};
}

Status ChangesApi::follow(const HttpExchangePtr& exchange) {
  const auto client = std::make_shared<Client>();
  client->exchange = exchange;
  client->request = TRY(feed_request_of(*exchange, database_of(exchange->request().raw_path()).value_or("")));
  client->stream = TRY(open_feed(feeds_, client->request));
  if (exchange->request().method == "POST") {
    const std::optional<bool> is_failing = TRY(parameter(*exchange, "failing", parse_bool));
    if (!is_failing) return Error(ErrorCode::kInvalid, "a POST reports on a webhook, and needs failing=true or false");
    feeds_->note_webhook(client->request.database, *is_failing);
    exchange->respond_line(200, "OK");
    return {};
  }
  if (exchange->request().method == "HEAD") {
    client->write("");
    exchange->end();
    return {};
  }
  if (has_ended_ || clients_.size() == kClientsMax) {
    client->fail(has_ended_ ? Error(ErrorCode::kBusy, "this node is stopping") : too_many("streams of changes"));
    return {};
  }
  const std::weak_ptr<Client> weak = client;
  client->written_ms = threads_.loop().now_ms();
  client->timer = threads_.loop().timer([this, weak] { read(weak.lock()); });
  exchange->allow_stall(kFeedStallMs);
  exchange->on_gone([this] { drop_ended(); });
  exchange->on_drained([this, weak] {
    if (const std::shared_ptr<Client> drained = weak.lock(); drained && drained->wants_read) read(drained);
  });
  if (clients_.empty()) feeds_->set_listener([this](const std::string& database) { note_news(database); });
  clients_.push_back(client);
  read(client);
  return {};
}

void ChangesApi::note_news(const std::string& database) {
  {
    MutexLock lock(mutex_);
    if (!news_.insert(database).second) return;
  }
  threads_.loop().post([this, database] {
    {
      MutexLock lock(mutex_);
      news_.erase(database);
    }
    for (const std::shared_ptr<Client>& client : clients_) {
      if (client->request.database == database) read(client);
    }
  });
}

void ChangesApi::read(const std::shared_ptr<Client>& client) {
  if (client->exchange->is_over()) return;
  client->wants_read = client->is_reading || client->exchange->queued_bytes() != 0;
  if (client->wants_read) return;
  client->is_reading = true;
  threads_.work([stream = client->stream] { return stream->read(); },
                [this, weak = std::weak_ptr(client)](const Result<FeedStream::Piece>& piece) {
                  if (const std::shared_ptr<Client> still = weak.lock()) send(still, piece);
                });
}

void ChangesApi::send(const std::shared_ptr<Client>& client, const Result<FeedStream::Piece>& piece) {
  using Then = FeedStream::Piece::Then;
  client->is_reading = false;
  if (!piece.ok()) {
    client->fail(piece.error());
    return drop_ended();
  }
  const auto& [then, text] = piece.value();
  const int64_t now_ms = threads_.loop().now_ms();
  if (then != Then::kUndecided) {
    const bool beats = text.empty() && !client->is_within_line && now_ms - client->written_ms >= kFeedHeartbeatMs;
    client->write(text);
    if (beats) client->write(client->request.is_event_stream ? ": heartbeat\n\n" : "{\"op\":\"heartbeat\"}\n");
    if (beats || !text.empty()) client->written_ms = now_ms;
  }
  if (then == Then::kEnd) client->exchange->end();
  if (client->exchange->is_over()) return drop_ended();
  const int64_t beat_ms = then == Then::kUndecided ? 0 : client->written_ms + kFeedHeartbeatMs - now_ms;
  client->timer->start(std::max(beat_ms, kUndecidedLookMs));
  if (then == Then::kMore || client->wants_read) read(client);
}

void ChangesApi::drop_ended() {
  clients_.remove_if([](const std::shared_ptr<Client>& client) { return client->exchange->is_over(); });
  if (feeds_ && clients_.empty()) feeds_->set_listener(nullptr);
}

void ChangesApi::end_all() {
  has_ended_ = true;
  for (const std::shared_ptr<Client>& client : std::exchange(clients_, {}))
    client->fail(Error(ErrorCode::kBusy, "this node is stopping"));
  drop_ended();
}

}  // namespace litefs

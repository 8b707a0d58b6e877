#include "http/server.h"

#include <algorithm>

#include "env/process.h"
#include "http/connection.h"

namespace litefs {

HttpServer::HttpServer(EventLoop& loop, Log log, HttpLimits limits, Handler handler)
    : loop_(loop),
      log_(std::move(log)),
      limits_(limits),
      handler_(std::move(handler)),
      timer_(loop.timer([this] { check_times(); })) {
  if (const Result<rlimit> files = open_files_limit()) {
    limits_.connections_max = std::min<uint64_t>(limits_.connections_max, files.value().rlim_cur / 8);
  }
}

HttpServer::~HttpServer() {
  // One by one, as what a dropped callback holds may end other exchanges.
  while (!connections_.empty()) (*connections_.begin())->close();
  lingering_.close_all();
}

std::string HttpServer::refusal_text(int status, const std::string& why) {
  ResponseHead head{.status = status};
  head.headers.add("Content-Type", "text/plain; charset=utf-8");
  head.headers.add("Content-Length", std::to_string(why.size() + 1));
  head.headers.add("Connection", "close");
  return head.text() + why + "\n";
}

void HttpServer::accept(std::unique_ptr<Stream> stream, ByteView received) {
  if (connections_.size() >= limits_.connections_max && !make_room()) {
    stream->write(as_bytes(refusal_text(503, "too many connections; try again later")));
    return lingering_.finish(std::move(stream));
  }
  if (connections_.empty()) timer_->start(kCheckEveryMs, kCheckEveryMs);
  const auto connection = std::make_shared<HttpConnection>(*this, std::move(stream));
  connections_.insert(connection);
  connection->start(received);
}

bool HttpServer::is_busy() const {
  return std::any_of(connections_.begin(), connections_.end(), [](const auto& one) { return one->is_busy(); });
}

void HttpServer::dismiss_idle(const ResponseHead& response) {
  const std::string text = response.text();
  for (const auto& connection : std::vector(connections_.begin(), connections_.end())) connection->dismiss(text);
}

void HttpServer::cut_off_if(const std::function<bool(const RequestHead&)>& matches) {
  for (const auto& connection : std::vector(connections_.begin(), connections_.end())) {
    if (connection->exchange() && matches(connection->exchange()->request())) connection->give_up();
  }
}

bool HttpServer::make_room() {
  if (loop_.now_ms() >= warn_after_ms_) {
    warn_after_ms_ = loop_.now_ms() + kWarnEveryMs;
    log_.warning("too many HTTP connections: idle and slow ones are closed").kv("limit", limits_.connections_max);
  }
  std::shared_ptr<HttpConnection> slowest;
  int64_t slowest_since_ms = INT64_MAX;
  for (const auto& connection : connections_) {
    const int64_t since_ms = connection->dispensable_since_ms().value_or(INT64_MAX);
    if (since_ms >= slowest_since_ms) continue;
    slowest = connection;
    slowest_since_ms = since_ms;
  }
  if (slowest) slowest->give_up();
  return slowest != nullptr;
}

void HttpServer::check_times() {
  for (const auto& connection : std::vector(connections_.begin(), connections_.end())) connection->check_times();
  if (connections_.empty()) timer_->stop();
}

}  // namespace litefs

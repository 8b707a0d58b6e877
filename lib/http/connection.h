// One client's connection to an HttpServer, for this room only. It has one exchange at a time: requests that are sent
// ahead wait, most of them in the socket. Thread rule: the loop's thread.
#pragma once

#include "http/parser.h"
#include "http/server.h"

namespace litefs {

class HttpConnection : public std::enable_shared_from_this<HttpConnection> {
 public:
  HttpConnection(HttpServer& server, std::unique_ptr<Stream> stream);
  ~HttpConnection() { drop_exchange(); }

  void start(ByteView received);
  // Ends the connection where it has exceeded a limit of time.
  void check_times();
  // Since when the client has kept the server waiting; none where the connection should not make room for another.
  std::optional<int64_t> dispensable_since_ms() const;
  // Closes, and tells the handler.
  void give_up();
  // Whether closing now would cut a request, or a response that has an end.
  bool is_busy() const;
  // Between requests: sends this ahead of the next one, and ends the connection.
  void dismiss(std::string_view response);
  // Null between requests.
  const HttpExchangePtr& exchange() const { return exchange_; }

  // For the exchange. None of these calls the handler.
  Stream& stream() { return *stream_; }
  const std::shared_ptr<HttpClientMark>& client() const { return client_; }
  bool is_draining() const { return server_.is_draining_; }
  void go_on_soon();
  void switch_protocols() { parser_.switch_protocols(); }
  void response_ended(bool keeps_alive);
  void close();

 private:
  // Input that nobody wants yet is read up to here, as only reading shows that a client has gone.
  static constexpr size_t kReadAheadBytes = 16u << 10;
  // No further request is taken while so much waits to be sent.
  static constexpr size_t kQueuedBytesMax = 64u << 10;
  // Less of a body than this is no progress.
  static constexpr size_t kProgressBytes = 1024;
  // A connection with an exchange makes room only after so long without progress.
  static constexpr int64_t kDispensableAfterMs = 2000;

  void advance(ByteView arrived);
  bool wants_input() const;
  // Whether there may be a further step.
  bool step(ByteView& input);
  void drained();
  void peer_ended();
  // Answers unless a response has begun, finishes, and tells the handler.
  void refuse(int status, const std::string& why);
  // Sends what is queued, ends the connection, and tells the handler.
  void finish();
  // Answers the exchange's on_gone.
  std::function<void()> drop_exchange();

  HttpServer& server_;
  std::unique_ptr<Stream> stream_;  // null: the connection has ended
  HttpParser parser_{HttpParser::Kind::kRequests};
  const std::shared_ptr<HttpClientMark> client_ = std::make_shared<HttpClientMark>();
  HttpExchangePtr exchange_;
  Bytes unparsed_;
  int64_t request_since_ms_ = 0;
  int64_t reading_since_ms_;  // for a request, the rest of its head, or progress of its body
  int64_t writing_since_ms_;  // without progress, as check_times() has seen it
  uint64_t bytes_written_ = 0;
  size_t progress_bytes_ = 0;
  bool is_idle_ = false;  // behind a response, and no byte of another request has come
  bool is_advancing_ = false;
  bool is_posted_ = false;
  bool is_finishing_ = false;
  bool has_peer_ended_ = false;
};

}  // namespace litefs

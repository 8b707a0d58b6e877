// Serves HTTP/1.0 and 1.1 on the connections that it is given, with keep-alive and pipelining.
//
// The handler gets each request as an exchange (exchange.h) when its head has come. What the parser refuses (parser.h)
// is answered here. At the limit of connections, the client that has kept the server waiting for longest makes room;
// where all wait for the handler, the newcomer is answered 503.
// Thread rule: the loop's thread. May be destroyed at any time but inside a callback; that calls no callback.
#pragma once

#include <unordered_set>

#include "env/net/lingering.h"
#include "env/net/loop.h"
#include "http/exchange.h"

namespace litefs {

// A time of 0 is no limit. A connection may outlast a limit by a second.
struct HttpLimits {
  // Never more than an eighth of the files that the process may open: databases come first.
  size_t connections_max = 1024;
  int64_t head_ms = 10'000;   // for a request's head, from its first byte or from a new connection's start
  int64_t idle_ms = 60'000;   // between requests
  int64_t stall_ms = 60'000;  // for a client to send another KiB of a body, or to take more of a response
  int64_t body_ms = 0;        // from the head to the end of the request's body
  int64_t response_ms = 0;    // from the head to the end of the response; not for tunnels
};

class HttpServer {
 public:
  using Handler = std::function<void(const HttpExchangePtr&)>;

  HttpServer(EventLoop& loop, Log log, HttpLimits limits, Handler handler);
  ~HttpServer();

  // `received` is what has been read from the stream already. May call the handler, and an exchange's on_gone.
  void accept(std::unique_ptr<Stream> stream, ByteView received = {});
  size_t connection_count() const { return connections_.size(); }

  // From here on each response is its connection's last.
  void drain() { is_draining_ = true; }
  // Whether a request is under way, or a response is not sent yet. Tunnels and endless responses do not count.
  bool is_busy() const;
  // Ends each connection that is between requests with this response. A client whose next request crosses the close
  // takes it for the answer, and so knows that the request was not read.
  void dismiss_idle(const ResponseHead& response);
  // Closes each connection whose request under way `matches`, as if its client had gone.
  void cut_off_if(const std::function<bool(const RequestHead&)>& matches);

 private:
  friend class HttpConnection;
  static constexpr int64_t kCheckEveryMs = 500;
  static constexpr int64_t kWarnEveryMs = 60'000;

  static std::string refusal_text(int status, const std::string& why);
  bool make_room();
  void check_times();

  EventLoop& loop_;
  const Log log_;
  HttpLimits limits_;
  const Handler handler_;
  const std::unique_ptr<Timer> timer_;
  int64_t warn_after_ms_ = 0;
  bool is_draining_ = false;
  Lingering lingering_;
  std::unordered_set<std::shared_ptr<HttpConnection>> connections_;
};

}  // namespace litefs

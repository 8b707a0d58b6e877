// The proxy's connections to its application and to the primary's proxy, and the pool of those that are idle.
//
// A connection to another node begins with kProxyPreface on that node's port. No request is sent before kProxyGreeting
// has come back: so nothing is left in doubt with a node that hangs, starts, stops or has no proxy.
// Thread rule: the proxy's loop. An Upstream may be dropped at any time, also within a call to its user.
#pragma once

#include <deque>
#include <functional>

#include "base/types.h"
#include "env/net/loop.h"
#include "http/parser.h"

namespace litefs {

inline constexpr uint8_t kProxyPreface[8] = {0xf1, 'p', 'r', 'o', 'x', 'y', '1', '\n'};
inline constexpr uint8_t kProxyGreeting[1] = {0xf1};

struct Destination {
  std::string address{};  // "host:port"
  bool is_node = false;   // else it is the application

  bool operator==(const Destination&) const = default;
};

class UpstreamUser {
 public:
  virtual ~UpstreamUser() = default;
  virtual void upstream_connected() = 0;
  // Nothing follows this.
  virtual void upstream_failed(const Error& error) = 0;
  // All that was written has left.
  virtual void upstream_drained() = 0;
  // With a status of 1xx but 101, ahead of the response.
  virtual void interim_response(ResponseHead head) = 0;
  virtual void response_began(ResponseHead head, BodyLength body_bytes) = 0;
  virtual void response_part(ByteView part) = 0;
  virtual void response_ended() = 0;
};

class Upstream : public std::enable_shared_from_this<Upstream> {
 public:
  // Begins to connect.
  Upstream(EventLoop& loop, Destination destination);

  // The user is kept alive during each call to it.
  void set_user(std::weak_ptr<UpstreamUser> user) { user_ = std::move(user); }
  const Destination& destination() const { return destination_; }
  // Connected, and between requests.
  bool is_ready() const { return phase_ == Phase::kReady; }
  // Whether it has answered an earlier request, and nothing of this one: the other side may have closed it as idle.
  bool may_have_been_stale() const {
    return read_before_request_ > sizeof kProxyGreeting && stream_->bytes_read() == read_before_request_;
  }
  // The user writes the body to stream().
  void send_head(const RequestHead& request);
  Stream& stream() { return *stream_; }

 private:
  enum class Phase { kConnecting, kReady, kAsked, kOver };
  static constexpr int64_t kConnectMs = 4000;

  void connected(Result<std::unique_ptr<Stream>> stream);
  void become_ready();
  void received(ByteView data);
  void closed(const Status& why);
  void fail(const Error& error);

  const Destination destination_;
  std::weak_ptr<UpstreamUser> user_;
  std::unique_ptr<Dial> dial_;
  std::unique_ptr<Timer> greeting_limit_;
  std::unique_ptr<Stream> stream_;
  HttpParser parser_{HttpParser::Kind::kResponses};
  Phase phase_ = Phase::kConnecting;
  uint64_t read_before_request_ = 0;
  bool is_interim_ = false;
};

class UpstreamPool {
 public:
  // `primary_epoch` answers the epoch of the primary that this node is connected to; 0 if there is none.
  UpstreamPool(EventLoop& loop, std::function<Epoch()> primary_epoch)
      : loop_(loop), primary_epoch_(std::move(primary_epoch)), timer_(loop.timer([this] { drop_old(); })) {}

  // The connection that was used last, or a new one.
  std::shared_ptr<Upstream> take(const Destination& destination);
  // For one whose request was sent whole, and whose response has ended.
  void give_back(std::shared_ptr<Upstream> upstream);
  // Closes the idle connections to there.
  void drop(const Destination& destination);

 private:
  static constexpr size_t kIdleMax = 256;
  // A write cannot be repeated where it meets the other side's closing of an idle connection. So this side closes
  // first: gunicorn does it after 2 s, Node.js and uvicorn after 5 s.
  static constexpr int64_t kApplicationIdleMs = 1000;
  static constexpr int64_t kNodeIdleMs = 30'000;

  struct Idle {
    std::shared_ptr<Upstream> upstream;
    int64_t until_ms;
    Epoch epoch;  // of the primary, when a connection to a node became idle
  };
  bool is_usable(const Idle& idle) const;
  void drop_old();

  EventLoop& loop_;
  const std::function<Epoch()> primary_epoch_;
  const std::unique_ptr<Timer> timer_;
  std::deque<Idle> idle_;
};

}  // namespace litefs

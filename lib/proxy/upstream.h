// The proxy's connections to its application and to the primary's proxy, and the pool of those that are idle.
//
// A connection to another node begins with kProxyPreface on that node's port. No request is sent before kProxyGreeting
// has come back: so nothing is left in doubt with a node that hangs, starts, stops or has no proxy.
// Thread rule: the proxy's loop. An Upstream may be dropped at any time, also within a call to its user.
#pragma once

#include <deque>
#include <functional>
#include <set>

#include "base/types.h"
#include "env/net/loop.h"
#include "http/exchange.h"
#include "http/parser.h"

namespace litefs {

inline constexpr uint8_t kProxyPreface[8] = {0xf1, 'p', 'r', 'o', 'x', 'y', '1', '\n'};
inline constexpr uint8_t kProxyGreeting[1] = {0xf1};

struct Destination {
  std::string address{};  // "host:port", or an application's socket
  bool is_node = false;   // else it is the application

  bool operator==(const Destination&) const = default;
};

// One connection of a client, to this proxy or to another node's.
struct ProxyClient {
  uint64_t number = 0;  // 0: unknown, or this may be its only request
  size_t user = 0;      // a hash of what tells users apart, as a load balancer sends many over one connection
  std::optional<std::weak_ptr<HttpClientMark>> here{};

  bool has_gone() const { return here && here->expired(); }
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
  // All that has come of the response is told, and it has not ended.
  virtual void response_paused() = 0;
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
  // Whether the application has closed the connection without reading any of the request. That is known only of a short
  // one, of which a server's first read takes all.
  bool is_request_unread() const {
    return has_unread_bytes_ && stream_->bytes_read() == read_before_request_ &&
           stream_->bytes_written() - written_before_request_ <= kFirstReadBytesMin;
  }
  bool awaits_first_answer() const { return phase_ != Phase::kOver && (!stream_ || stream_->bytes_read() == 0); }
  // Some applications take a body that they do not read for a further request, and answer that. So a connection that
  // has carried a body serves no other client.
  void reserve_for(ProxyClient client) { owner_ = std::move(client); }
  const ProxyClient& owner() const { return owner_; }
  // The user writes the body to stream(). A request to a node gets the connection's ticket (tickets.h).
  void send_head(RequestHead& request);
  // The ticket of the request under way, while nothing of an answer has come; else 0.
  uint64_t open_ticket() const { return may_have_been_stale() ? ticket_ : 0; }
  Stream& stream() { return *stream_; }

 private:
  enum class Phase { kConnecting, kReady, kAsked, kOver };
  static constexpr int64_t kConnectMs = 4000;
  static constexpr uint64_t kFirstReadBytesMin = 4096;

  void connected(Result<std::unique_ptr<Stream>> stream);
  void become_ready();
  void received(ByteView data);
  void peer_ended();
  void closed(const Status& why);
  void fail(const Error& error);

  const Destination destination_;
  std::weak_ptr<UpstreamUser> user_;
  ProxyClient owner_;
  std::unique_ptr<Dial> dial_;
  std::unique_ptr<Timer> greeting_limit_;
  std::unique_ptr<Stream> stream_;
  HttpParser parser_{HttpParser::Kind::kResponses};
  Phase phase_ = Phase::kConnecting;
  uint64_t read_before_request_ = 0;
  uint64_t written_before_request_ = 0;
  uint64_t ticket_ = 0;
  bool is_interim_ = false;
  bool has_unread_bytes_ = false;
};

class UpstreamPool {
 public:
  // `primary_epoch` answers the epoch of the primary that this node is connected to; 0 if there is none.
  UpstreamPool(EventLoop& loop, std::function<Epoch()> primary_epoch)
      : loop_(loop), primary_epoch_(std::move(primary_epoch)) {}

  // The connection that is reserved for this client, or the free one that was used last, or a new one.
  std::shared_ptr<Upstream> take(const Destination& destination, const ProxyClient& client);
  // For one whose request was sent whole, and whose response has ended.
  void give_back(std::shared_ptr<Upstream> upstream);
  // For one whose request was sent whole, and whose client has gone. It is given back if its response ends in a moment:
  // a new connection to a node costs a TLS handshake, which holds up all other requests.
  void give_back_when_answered(std::shared_ptr<Upstream> upstream);
  // How long an idle connection to there will still be kept; 0 if there is none.
  int64_t time_left_ms(const Destination& destination) const;
  // Closes the idle connections to there.
  void drop(const Destination& destination);
  // Closes the connections to nodes that have been idle for so long.
  void drop_quiet(int64_t quiet_ms);

 private:
  static constexpr size_t kIdleMax = 256;
  // A write cannot be repeated where it meets the other side's closing of an idle connection. So this side closes
  // first: gunicorn does it after 2 s, Node.js and uvicorn after 5 s.
  static constexpr int64_t kApplicationIdleMs = 1000;
  static constexpr int64_t kNodeIdleMs = 90'000;

  // An application may serve one connection at a time. While a new one waits for so long, none is kept reserved.
  static constexpr int64_t kCrowdedAfterMs = 50;

  class Unheard;
  struct Idle {
    std::shared_ptr<Upstream> upstream;
    int64_t until_ms;
    Epoch epoch;  // of the primary, when a connection to a node became idle
  };
  bool is_usable(const Idle& idle) const;
  void drop_old();
  bool is_crowded();
  void make_way();

  EventLoop& loop_;
  const std::function<Epoch()> primary_epoch_;
  const std::unique_ptr<Timer> timer_ = loop_.timer([this] { drop_old(); });
  const std::unique_ptr<Timer> crowding_timer_ = loop_.timer([this] { make_way(); });
  std::deque<Idle> idle_;
  std::set<std::shared_ptr<Unheard>> unheard_;
  std::deque<std::pair<std::weak_ptr<Upstream>, int64_t>> new_;  // to the application, each with its time
};

}  // namespace litefs

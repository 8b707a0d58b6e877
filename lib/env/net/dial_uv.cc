// Connecting.
//
// 1. Look the name up, unless its addresses are fresh. If the answer is late, go on with the last known addresses.
// 2. Try the addresses in their order. One that is silent gets a head start, and the next is tried beside it
//    (RFC 8305, section 5). The first connection counts.
// 3. A connection to an address that no look-up has confirmed ends if the name turns out to have left that address.

#include <sys/un.h>

#include <algorithm>
#include <utility>

#include "env/net/address.h"
#include "env/net/loop_uv.h"

namespace litefs {
namespace {

bool has_address(const std::vector<sockaddr_storage>& addresses, const std::string& number) {
  return std::any_of(addresses.begin(), addresses.end(), [&](const auto& one) { return numeric_host(one) == number; });
}

// Step 3. Another machine may have the address by now, and would keep the connection open for ever.
class StaleAddressWatch {
 public:
  StaleAddressWatch(UvSocket& socket, std::string host, std::string number)
      : socket_(socket), host_(std::move(host)), number_(std::move(number)) {
    ask();
  }

 private:
  static constexpr int64_t kPauseMs = 1000;

  void ask() {
    wait_ = socket_.loop().names().look_up(host_, [this](const NameRecord& record) {
      if (!record.is_fresh && !record.is_denied) return pause_->start(kPauseMs);
      if (record.is_fresh && has_address(record.addresses, number_)) return;
      socket_.abort(Error(ErrorCode::kUnavailable, host_ + " no longer has the address " + number_));
    });
  }

  UvSocket& socket_;
  const std::string host_;
  const std::string number_;
  const std::unique_ptr<Timer> pause_ = socket_.loop().timer([this] { ask(); });
  NameResolver::Wait wait_;
};

// One call of connect(). Requests under way keep it alive; once it is given up nothing is called.
class DialState : public std::enable_shared_from_this<DialState> {
 public:
  DialState(UvLoop& loop, const std::string& target, int64_t deadline_ms, EventLoop::OnConnected done)
      : loop_(loop), what_("connecting to " + target), deadline_ms_(deadline_ms), done_(std::move(done)) {
    loop_.count_object(1);
    deadline_->start(deadline_ms);
  }
  DialState(const DialState&) = delete;
  DialState& operator=(const DialState&) = delete;

  void begin_tcp(const std::string& address) {
    const Result<HostPort> target = parse_address(address);
    if (!target.ok()) return fail_later(target.error());
    target_ = target.value();
    if (target_.host.empty()) target_.host = "localhost";
    record_ = loop_.names().known(target_.host);
    if (record_.is_fresh) return try_next();
    look_up_ = loop_.names().look_up(target_.host, [this](const NameRecord& record) { resolved(record); });
    pace_->start(kLookUpGraceMs);
  }

  void begin_unix(const std::string& path) {
    path_ = path;
    if (path.size() >= sizeof(sockaddr_un::sun_path)) {
      return fail_later(Error(ErrorCode::kInvalid, what_ + ": the path is too long"));
    }
    Attempt* attempt = add_attempt(UvSocket::Kind::kPipe, "");
    open_handle(attempt->socket->handle(), [&] {
      uv_pipe_connect(&attempt->request, attempt->socket->pipe(), path.c_str(), connected);
      return 0;
    });
  }

  void give_up() {
    if (done_) release();
  }

 private:
  // How long a look-up is waited for before the last known addresses are tried.
  static constexpr int64_t kLookUpGraceMs = 50;
  static constexpr int64_t kHeadStartMinMs = 10;
  static constexpr int64_t kHeadStartMaxMs = 250;

  // Freed in its request's callback.
  struct Attempt {
    uv_connect_t request;
    std::shared_ptr<DialState> dial;
    UvSocket* socket;
    std::string number;
  };

  Attempt* add_attempt(UvSocket::Kind kind, const std::string& number) {
    auto* attempt = new Attempt{{}, shared_from_this(), new UvSocket(loop_, kind), number};
    attempt->request.data = attempt;
    sockets_.insert(attempt->socket);
    return attempt;
  }

  void resolved(const NameRecord& record) {
    look_up_.reset();
    record_ = record;
    if (!record.failure.empty()) last_ = Error(ErrorCode::kUnavailable, what_ + ": " + record.failure);
    try_next();
  }

  void try_next() {
    if (record_.is_denied) record_.addresses.clear();
    for (const sockaddr_storage& address : record_.addresses) {
      if (!tried_.insert(numeric_host(address)).second || !try_address(address)) continue;
      // All addresses get their turn within the deadline.
      const int64_t share_ms = deadline_ms_ / static_cast<int64_t>(record_.addresses.size() + 1);
      return pace_->start(std::clamp(share_ms, kHeadStartMinMs, kHeadStartMaxMs));
    }
    if (sockets_.empty() && !look_up_) fail_later(last_);
  }

  // Whether the attempt is under way.
  bool try_address(const sockaddr_storage& address) {
    const sockaddr_storage to = with_port(address, target_.port);
    Attempt* attempt = add_attempt(UvSocket::Kind::kTcp, numeric_host(address));
    const int code = open_handle(attempt->socket->handle(), [&] {
      return uv_tcp_connect(&attempt->request, attempt->socket->tcp(), as_sockaddr(to), connected);
    });
    if (code == 0) return true;
    note_failure(*attempt, code);
    delete attempt;
    return false;
  }

  void note_failure(const Attempt& attempt, int code) {
    sockets_.erase(attempt.socket);
    attempt.socket->close();
    last_ = uv_error(code, what_);
  }

  static void connected(uv_connect_t* request, int status) {
    const std::unique_ptr<Attempt> attempt(static_cast<Attempt*>(request->data));
    DialState& dial = *attempt->dial;
    if (!dial.done_) return;
    if (status == 0) return dial.succeed(*attempt);
    dial.note_failure(*attempt, status);
    dial.try_next();
  }

  void succeed(const Attempt& attempt) {
    UvSocket& socket = *attempt.socket;
    sockets_.erase(&socket);
    const bool is_confirmed = !path_.empty() || (record_.is_fresh && has_address(record_.addresses, attempt.number));
    if (!is_confirmed)
      socket.keep_while_open(std::make_shared<StaleAddressWatch>(socket, target_.host, attempt.number));
    answer(socket.hand_out(path_));
  }

  void time_out() {
    const char* why = look_up_ && sockets_.empty() ? "the look-up of the name has not ended" : "no answer";
    answer(Error(ErrorCode::kTimedOut, what_ + ": " + why + " in time"));
  }

  void fail_later(const Error& error) {
    loop_.post([self = shared_from_this(), error] { self->answer(error); });
  }

  void answer(Result<std::unique_ptr<Stream>> result) {
    if (!done_) return;
    const std::shared_ptr<DialState> alive = shared_from_this();
    release()(std::move(result));
  }

  EventLoop::OnConnected release() {
    loop_.count_object(-1);
    deadline_.reset();
    pace_.reset();
    look_up_.reset();
    for (UvSocket* socket : std::exchange(sockets_, {})) socket->close();
    return std::exchange(done_, nullptr);
  }

  UvLoop& loop_;
  const std::string what_;
  const int64_t deadline_ms_;
  EventLoop::OnConnected done_;  // null: answered or given up
  std::string path_;
  HostPort target_;
  NameRecord record_;
  NameResolver::Wait look_up_;  // null: none is waited for
  std::set<std::string> tried_;
  std::set<UvSocket*> sockets_;  // of the attempts under way
  std::unique_ptr<Timer> deadline_ = loop_.timer([this] { time_out(); });
  std::unique_ptr<Timer> pace_ = loop_.timer([this] { try_next(); });
  Error last_{ErrorCode::kUnavailable, what_ + ": the name has no address"};
};

class UvDial final : public Dial {
 public:
  explicit UvDial(std::shared_ptr<DialState> state) : state_(std::move(state)) {}
  ~UvDial() override { state_->give_up(); }

 private:
  std::shared_ptr<DialState> state_;
};

}  // namespace

std::unique_ptr<Dial> dial_port(UvLoop& loop, const std::string& address, int64_t deadline_ms,
                                EventLoop::OnConnected done) {
  CHECK(loop.in_loop_thread());
  auto state = std::make_shared<DialState>(loop, address, deadline_ms, std::move(done));
  state->begin_tcp(address);
  return std::make_unique<UvDial>(std::move(state));
}

std::unique_ptr<Dial> dial_path(UvLoop& loop, const std::string& path, int64_t deadline_ms,
                                EventLoop::OnConnected done) {
  CHECK(loop.in_loop_thread());
  auto state = std::make_shared<DialState>(loop, path, deadline_ms, std::move(done));
  state->begin_unix(path);
  return std::make_unique<UvDial>(std::move(state));
}

}  // namespace litefs

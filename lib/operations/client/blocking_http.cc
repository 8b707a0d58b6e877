#include "operations/client/blocking_http.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "base/error_cause.h"
#include "base/text_table.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/net/unix_address.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kHttpConnectMax{10'000};
constexpr int kFullQueuePauseMs = 10;
constexpr size_t kHttpReadBytes = 256u << 10;
constexpr size_t kHttpAnswerBytesMax = 256u << 20;
constexpr size_t kHttpSentenceBytesMax = 1000;

void keep_socket_alive(int socket) {
  const int on = 1, pause_s = 10, probes = 3;
  setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  setsockopt(socket, IPPROTO_TCP, TCP_KEEPIDLE, &pause_s, sizeof pause_s);
  setsockopt(socket, IPPROTO_TCP, TCP_KEEPINTVL, &pause_s, sizeof pause_s);
  setsockopt(socket, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

}  // namespace

Status BlockingHttp::connect(const HostPort& address) {
  address_ = address;
  shown_ = http_url(address);
  const std::string failed = "cannot connect to " + printable(address.text()) + ": ";
  addrinfo hints{}, *first = nullptr;
  hints.ai_socktype = SOCK_STREAM;
  const int unresolved = getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &first);
  if (unresolved != 0) return Error(ErrorCode::kUnavailable, failed + gai_strerror(unresolved));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(first, freeaddrinfo);
  int error = 0;
  for (const addrinfo* one = first; one; one = one->ai_next) {
    error = open_socket(one->ai_family) && ::connect(socket_->get(), one->ai_addr, one->ai_addrlen) == 0 ? 0 : errno;
    if (error == EINPROGRESS) {
      const Result<int> ready = wait_for(POLLOUT, std::min(kHttpConnectMax, patience_.silence_max));
      if (!ready.ok() && ready.error().code() != ErrorCode::kTimedOut) return ready.error();
      error = ETIMEDOUT;
      socklen_t size = sizeof error;
      if (ready.ok()) getsockopt(socket_->get(), SOL_SOCKET, SO_ERROR, &error, &size);
    }
    if (error != 0) continue;
    keep_socket_alive(socket_->get());
    return {};
  }
  return Error(ErrorCode::kUnavailable, failed + errno_text(error));
}

Status BlockingHttp::connect(const HostPort& address, const NodeLogin& login) {
  TRY(connect(address));
  if (!login.tls) return {};
  const Status begun = begin_tls(login.tls);
  if (begun.ok()) {
    if (!login.tokens.empty()) token_ = login.tokens.at(tls_->secret_index());
    return {};
  }
  tls_.reset();
  unparsed_ = {};
  const ErrorCode code = begun.error().code();
  if (login.may_be_plain && code == ErrorCode::kUnsupported) return connect(address);
  if (code != ErrorCode::kUnsupported) return begun.error().with_context("no TLS with " + printable(address.text()));
  return Error(code,
               printable(address.text()) + " has no TLS, so it needs neither a token nor a secret, and is sent none");
}

Status BlockingHttp::begin_tls(const Credentials::Ptr& credentials) {
  shown_ = "https://" + address_.text();
  tls_ = TRY(TlsSession::create(credentials, TlsSession::Side::kCommand, address_.host, system_clock()->wall_ms()));
  tls_->set_output([this](ByteView bytes) { ByteWriter(ciphertext_).bytes(bytes); });
  Result<bool> is_open = TRY(tls_->receive({}, plaintext_)).empty();
  while (is_open.ok() && is_open.value() && !tls_->is_established()) {
    TRY(send_raw(std::exchange(ciphertext_, {})));
    is_open = receive();
  }
  TRY(send_raw(std::exchange(ciphertext_, {})));  // the last message, or the alert
  if (TRY(is_open)) return {};
  return Error(ErrorCode::kUnavailable, "it has closed the connection, perhaps because it stops");
}

// False: errno says why not. The child of a fork() closes the socket, so the node sees when this process hangs up.
bool BlockingHttp::open_socket(int family) {
  socket_.reset();
  socket_.emplace(
      OwnedDescriptor::from([family] { return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0); }));
  return socket_->get() >= 0;
}

Status BlockingHttp::connect_local(const std::string& path) {
  address_ = {"localhost", 80};
  shown_ = "the node";
  const std::string failed = "cannot connect to " + path;
  const UnixAddress address = TRY(UnixAddress::of(path, failed));
  if (!open_socket(AF_UNIX)) return errno_error(errno, failed);
  const auto until = std::chrono::steady_clock::now() + patience_.silence_max;
  while (::connect(socket_->get(), address.get(), UnixAddress::size()) != 0) {
    // A socket's file outlives a killed process.
    if (errno == ECONNREFUSED) return Error(ErrorCode::kNotFound, failed + ": " + errno_text(ECONNREFUSED));
    // EAGAIN: the listener's queue is full. A unix-domain socket cannot be polled for room in it.
    if (errno != EAGAIN && errno != EINTR) return errno_error(errno, failed);
    if (std::chrono::steady_clock::now() >= until) return Error(ErrorCode::kTimedOut, shown_ + " does not answer");
    if (patience_.check) TRY(patience_.check());
    poll(nullptr, 0, kFullQueuePauseMs);
  }
  return {};
}

Result<int> BlockingHttp::wait_for(short events, std::chrono::milliseconds time_max) {
  const auto until = std::chrono::steady_clock::now() + time_max;
  do {
    if (patience_.check) TRY(patience_.check());
    pollfd ready{socket_->get(), events, 0};
    if (poll(&ready, 1, static_cast<int>(HttpPatience::kCheckEvery.count())) > 0) return ready.revents;
  } while (std::chrono::steady_clock::now() < until);
  return Error(ErrorCode::kTimedOut, shown_ + " does not answer");
}

Status BlockingHttp::begin(const std::string& method, const std::string& target, uint64_t body_bytes) {
  RequestHead head{.method = method, .target = target};
  head.headers.add("Host", address_.text());
  if (!token_.empty()) head.headers.add("Authorization", "Bearer " + token_);
  if (method != "GET") head.headers.add("Content-Length", std::to_string(body_bytes));
  const std::string text = head.text();
  TRY(send(Bytes(text.begin(), text.end())));
  return {};
}

Result<bool> BlockingHttp::send(ByteView bytes) {
  if (!tls_) return send_raw(bytes);
  TRY(tls_->send(bytes));
  return send_raw(std::exchange(ciphertext_, {}));
}

Result<bool> BlockingHttp::send_raw(ByteView bytes) {
  while (!bytes.empty()) {
    if (TRY(wait_for(POLLIN | POLLOUT, patience_.silence_max)) != POLLOUT) {
      if (!tls_ || !tls_->is_established() || !unparsed_.empty()) return false;
      // TLS has messages of its own, which are no answer.
      const Result<bool> is_open = receive();
      if (!is_open.ok() || !is_open.value() || !unparsed_.empty()) return false;
      continue;
    }
    const ssize_t sent = ::send(socket_->get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) return false;
    if (sent > 0) bytes = bytes.subspan(static_cast<size_t>(sent));
  }
  return true;
}

Result<bool> BlockingHttp::receive() {
  if (tls_ && tls_->has_peer_ended()) return false;
  buffer_.resize(kHttpReadBytes);
  TRY(wait_for(POLLIN, patience_.silence_max));
  const ssize_t got = recv(socket_->get(), buffer_.data(), buffer_.size(), 0);
  if (got < 0 && (errno == EAGAIN || errno == EINTR)) return true;
  if (got < 0) return Error(ErrorCode::kUnavailable, "the connection to " + shown_ + " broke off");
  unparsed_ = ByteView(buffer_).first(static_cast<size_t>(got));
  if (tls_) unparsed_ = TRY(tls_->receive(unparsed_, plaintext_));
  return got > 0;
}

Result<HttpStep> BlockingHttp::next_step() {
  for (;;) {
    const Result<HttpStep> step = parser_.next(unparsed_);
    if (!step.ok()) return step.error().with_context(shown_ + " does not speak HTTP");
    if (step.value() != HttpStep::kMore) return step;
    if (TRY(receive())) continue;
    if (parser_.ends_with_connection()) return HttpStep::kEnd;
    return Error(ErrorCode::kUnavailable, "the connection to " + shown_ + " broke off");
  }
}

Status BlockingHttp::answer() {
  TRY(next_step());
  const int status = status_ = parser_.response().status;
  if (status == 200) return {};
  const std::string& body = refusal_ = TRY(read_all());
  if (status == 401 && token_.empty()) {
    return Error(ErrorCode::kInvalid,
                 shown_ + " needs a token: give -token or set " + kTokenVariable + "; 'litefs token new' makes one",
                 ErrorCause::kNeedsToken);
  }
  if (status == 404 && body == "404 page not found\n") {
    return Error(
        ErrorCode::kNotFound,
        shown_ + " lacks this command: upgrade it, if it is a node of an earlier release (404 page not found)");
  }
  const ErrorCode code = status == 404   ? ErrorCode::kNotFound
                         : status == 503 ? ErrorCode::kBusy
                         : status == 504 ? ErrorCode::kTimedOut
                                         : ErrorCode::kInvalid;
  return Error(code, printable(body.substr(0, std::min(body.find('\n'), kHttpSentenceBytesMax))) + " (" +
                         std::to_string(status) + " from " + shown_ + ")");
}

Result<ByteView> BlockingHttp::read() { return TRY(next_step()) == HttpStep::kBody ? parser_.body() : ByteView(); }

Result<std::string> BlockingHttp::read_all() {
  std::string body;
  while (body.size() <= kHttpAnswerBytesMax) {
    const ByteView part = TRY(read());
    if (part.empty()) return body;
    body.append(reinterpret_cast<const char*>(part.data()), part.size());
  }
  return Error(ErrorCode::kNoSpace, "the answer of " + shown_ + " is too long");
}

}  // namespace litefs

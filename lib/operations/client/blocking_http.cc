#include "operations/client/blocking_http.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <cerrno>

#include "base/error_cause.h"
#include "base/text_table.h"
#include "env/clock.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kHttpConnectMax{10'000};
constexpr int kHttpCheckEachMs = 100;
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
    socket_ = Descriptor(socket(one->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    error = socket_.valid() && ::connect(socket_.get(), one->ai_addr, one->ai_addrlen) == 0 ? 0 : errno;
    if (error == EINPROGRESS) {
      const Result<int> ready = wait_for(POLLOUT, std::min(kHttpConnectMax, patience_.silence_max));
      if (!ready.ok() && ready.error().code() != ErrorCode::kTimedOut) return ready.error();
      error = ETIMEDOUT;
      socklen_t size = sizeof error;
      if (ready.ok()) getsockopt(socket_.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    }
    if (error != 0) continue;
    keep_socket_alive(socket_.get());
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
  if (login.may_be_plain && (code == ErrorCode::kUnsupported || code == ErrorCode::kUnavailable))
    return connect(address);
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
  return Error(ErrorCode::kUnavailable, "it has closed the connection: it stops, or is of a release without TLS");
}

Status BlockingHttp::connect_local(const std::string& path) {
  address_ = {"localhost", 80};
  shown_ = "the node";
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = ""};
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  socket_ = Descriptor(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (socket_.valid() && ::connect(socket_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0)
    return {};
  return Error(ErrorCode::kUnavailable, "cannot connect to " + path + ": " + errno_text(errno));
}

Result<int> BlockingHttp::wait_for(short events, std::chrono::milliseconds time_max) {
  const auto until = std::chrono::steady_clock::now() + time_max;
  do {
    if (patience_.check) TRY(patience_.check());
    pollfd ready{socket_.get(), events, 0};
    if (poll(&ready, 1, kHttpCheckEachMs) > 0) return ready.revents;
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
    const ssize_t sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) return false;
    if (sent > 0) bytes = bytes.subspan(static_cast<size_t>(sent));
  }
  return true;
}

Result<bool> BlockingHttp::receive() {
  if (tls_ && tls_->has_peer_ended()) return false;
  buffer_.resize(kHttpReadBytes);
  TRY(wait_for(POLLIN, patience_.silence_max));
  const ssize_t got = recv(socket_.get(), buffer_.data(), buffer_.size(), 0);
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
  const std::string body = TRY(read_all());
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

#include "tools/client/blocking_http.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "base/text_table.h"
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

Result<int> BlockingHttp::wait_for(short events, std::chrono::milliseconds time_max) {
  const auto until = std::chrono::steady_clock::now() + time_max;
  do {
    if (patience_.check) TRY(patience_.check());
    pollfd ready{socket_.get(), events, 0};
    if (poll(&ready, 1, kHttpCheckEachMs) > 0) return ready.revents;
  } while (std::chrono::steady_clock::now() < until);
  return Error(ErrorCode::kTimedOut, http_url(address_) + " does not answer");
}

Status BlockingHttp::begin(const std::string& method, const std::string& target, uint64_t body_bytes) {
  RequestHead head{.method = method, .target = target};
  head.headers.add("Host", address_.text());
  if (method != "GET") head.headers.add("Content-Length", std::to_string(body_bytes));
  const std::string text = head.text();
  TRY(send(Bytes(text.begin(), text.end())));
  return {};
}

Result<bool> BlockingHttp::send(ByteView bytes) {
  while (!bytes.empty()) {
    if (TRY(wait_for(POLLIN | POLLOUT, patience_.silence_max)) != POLLOUT) return false;
    const ssize_t sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) return false;
    if (sent > 0) bytes = bytes.subspan(static_cast<size_t>(sent));
  }
  return true;
}

Result<HttpStep> BlockingHttp::next_step() {
  buffer_.resize(kHttpReadBytes);
  for (;;) {
    const Result<HttpStep> step = parser_.next(unparsed_);
    if (!step.ok()) return step.error().with_context(http_url(address_) + " does not speak HTTP");
    if (step.value() != HttpStep::kMore) return step;
    TRY(wait_for(POLLIN, patience_.silence_max));
    const ssize_t got = recv(socket_.get(), buffer_.data(), buffer_.size(), 0);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) continue;
    if (got == 0 && parser_.ends_with_connection()) return HttpStep::kEnd;
    if (got <= 0) return Error(ErrorCode::kUnavailable, "the connection to " + http_url(address_) + " broke off");
    unparsed_ = ByteView(buffer_).first(static_cast<size_t>(got));
  }
}

Status BlockingHttp::answer() {
  TRY(next_step());
  const int status = parser_.response().status;
  if (status == 200) return {};
  const std::string body = TRY(read_all());
  const ErrorCode code = status == 404   ? ErrorCode::kNotFound
                         : status == 503 ? ErrorCode::kBusy
                         : status == 504 ? ErrorCode::kTimedOut
                                         : ErrorCode::kInvalid;
  return Error(code, printable(body.substr(0, std::min(body.find('\n'), kHttpSentenceBytesMax))) + " (" +
                         std::to_string(status) + " from " + http_url(address_) + ")");
}

Result<ByteView> BlockingHttp::read() { return TRY(next_step()) == HttpStep::kBody ? parser_.body() : ByteView(); }

Result<std::string> BlockingHttp::read_all() {
  std::string body;
  while (body.size() <= kHttpAnswerBytesMax) {
    const ByteView part = TRY(read());
    if (part.empty()) return body;
    body.append(reinterpret_cast<const char*>(part.data()), part.size());
  }
  return Error(ErrorCode::kNoSpace, "the answer of " + http_url(address_) + " is too long");
}

}  // namespace litefs

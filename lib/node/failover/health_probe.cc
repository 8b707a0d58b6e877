#include "node/failover/health_probe.h"

#include <algorithm>
#include <utility>

#include "base/text.h"

namespace litefs {
namespace {

constexpr int64_t kProbePauseMaxMs = 1000;
// So many requests fit into the health timeout, and are under way at most.
constexpr int64_t kProbesMax = 4;
constexpr size_t kProbeHeadBytesMax = 16u << 10;

// The status of the final response, after any interim ones. 0: it has not come yet. -1: this is not HTTP.
int final_status_of(std::string_view received) {
  constexpr size_t kStatusAt = std::string_view("HTTP/1.1 ").size();
  constexpr size_t kStatusDigits = 3;
  while (received.size() >= kStatusAt + kStatusDigits) {
    uint32_t status = 0;
    if (!received.starts_with("HTTP/1.") || !read_number(received.substr(kStatusAt, kStatusDigits), 10, status))
      return -1;
    if (status >= 200) return static_cast<int>(status);
    const size_t end = received.find("\r\n\r\n");
    if (end == std::string_view::npos) break;
    received.remove_prefix(end + 4);
  }
  return 0;
}

}  // namespace

bool HealthProbe::poll() {
  std::erase_if(requests_, [](const auto& request) { return request->is_closed; });
  const bool waits = !requests_.empty() && !requests_.back()->is_answered;
  const int64_t share_ms = target_.timeout_ms / kProbesMax;
  if (loop_.now_ms() - sent_ms_ >= (waits || is_refused_ ? share_ms : std::min(share_ms, kProbePauseMaxMs))) {
    if (waits) outcome_ = "no answer";
    if (std::ssize(requests_) == kProbesMax) requests_.pop_front();
    sent_ms_ = loop_.now_ms();
    send(*requests_.emplace_back(std::make_unique<Request>()));
  }
  return std::exchange(has_passed_, false);
}

void HealthProbe::use_visitors_host() {
  if (target_.visitors) site_headers_ = target_.visitors->site_headers();
}

void HealthProbe::cancel() {
  requests_.clear();
  sent_ms_ = 0;
  status_ = 0;
  has_passed_ = false;
}

void HealthProbe::send(Request& request) {
  const std::string own = "Host: " + (target_.address.is_unix() ? "localhost" : target_.address.text()) + "\r\n";
  const std::string host = site_headers_.empty() ? own : site_headers_;
  const auto connected = [this, &request, host](Result<std::unique_ptr<Stream>> made) {
    if (!made.ok()) {
      outcome_ = made.error().message();
      request.is_closed = true;
      return;
    }
    request.stream = std::move(made).value();
    StreamEvents events;
    events.on_data = [this, &request](ByteView data) { receive(request, data); };
    events.on_closed = [this, &request](const Status&) {
      if (!request.is_answered) outcome_ = "the connection was closed without an answer";
      request.is_closed = true;
    };
    request.stream->start(std::move(events));
    request.stream->write(as_bytes("GET " + target_.path + " HTTP/1.1\r\n" + host +
                                   "User-Agent: litefs-health\r\nAccept: */*\r\nConnection: close\r\n\r\n"));
  };
  request.dial = loop_.connect_to_application(target_.address.text(), target_.timeout_ms, connected);
}

// The rest of the response is read too, so that the application logs no broken connection.
void HealthProbe::receive(Request& request, ByteView data) {
  if (request.is_answered) return;
  request.received.append(data.begin(), data.end());
  const int status = final_status_of(request.received);
  if (status == 0 && request.received.size() < kProbeHeadBytesMax) return;
  request.is_answered = true;
  status_ = std::max(status, 0);
  outcome_ = status > 0 ? "status " + std::to_string(status) : "the answer is not HTTP";
  // Django says 400, and Rails 403.
  const bool may_refuse_host = target_.visitors && (status == 400 || status == 403 || status == 421);
  if (may_refuse_host) use_visitors_host();
  is_refused_ = may_refuse_host && site_headers_.empty();
  if ((status > 0 && status < 400) || is_refused_) has_passed_ = true;
}

}  // namespace litefs

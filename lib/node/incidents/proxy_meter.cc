#include "node/incidents/proxy_meter.h"

#include <algorithm>

namespace litefs {
namespace {

constexpr int64_t kProxySampleMs = 2000;
// Most applications have had a request by then, and never see the empty connection.
constexpr int64_t kTargetFirstDialMs = 5000;
constexpr int64_t kTargetDialMs = 1000;

}  // namespace

ProxyStatus ProxyMeter::totals() const {
  const Histogram::Reading waits = counts_.waits.read();
  return {.period_ms = loop_.now_ms(),
          .requests = counts_.requests,
          .failures = counts_.failures,
          .server_errors = counts_.server_errors,
          .waits = waits.count(),
          .waited_ms = waits.sum_ns / 1'000'000};
}

void ProxyMeter::application_started() {
  counts_.is_target_reached = false;
  counts_.unanswered = 0;
  refusal_.clear();
  next_dial_ms_ = loop_.now_ms() + kTargetFirstDialMs;
}

void ProxyMeter::look(bool expects_application) {
  const int64_t now_ms = loop_.now_ms();
  if (samples_.empty() || now_ms - samples_.back().period_ms >= kProxySampleMs) samples_.push_back(totals());
  while (now_ms - samples_.front().period_ms > kPeriodMs) samples_.pop_front();
  if (!expects_application) counts_.unanswered = 0;
  const uint64_t responses = counts_.responses, unanswered = counts_.unanswered;
  if (std::exchange(responses_, responses) != responses || unanswered == 0) answered_ms_ = now_ms;
  if (!expects_application || counts_.is_target_reached) return refusal_.clear();
  if (now_ms < next_dial_ms_) return;
  next_dial_ms_ = now_ms + 2 * kTargetDialMs;
  dial_ = loop_.connect_to_application(target_, kTargetDialMs, [this](const Result<std::unique_ptr<Stream>>& stream) {
    if (stream.ok()) counts_.is_target_reached = true;
    refusal_ = stream.ok() ? "" : stream.error().message();
  });
}

ProxyStatus ProxyMeter::recent(int64_t period_ms) const {
  const ProxyStatus now = totals();
  const auto then = std::ranges::find_if(
      samples_, [&](const ProxyStatus& one) { return now.period_ms - one.period_ms <= period_ms; });
  if (then == samples_.end()) return {};
  // Without requests the figures stay the same, and are not sent to other nodes again.
  return {.period_ms = now.requests == then->requests ? period_ms : now.period_ms - then->period_ms,
          .requests = now.requests - then->requests,
          .failures = now.failures - then->failures,
          .server_errors = now.server_errors - then->server_errors,
          .waits = now.waits - then->waits,
          .waited_ms = now.waited_ms - then->waited_ms};
}

// A few requests on a quiet site may be long polls, which rarely last over a minute.
std::optional<Severity> ProxyMeter::silence() const {
  const int64_t silent_ms = loop_.now_ms() - answered_ms_;
  if (counts_.unanswered >= 3 && silent_ms >= 65'000) return Severity::kOutage;
  if (counts_.unanswered >= 10 && silent_ms >= 15'000) return Severity::kWarning;
  return std::nullopt;
}

}  // namespace litefs

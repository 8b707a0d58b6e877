#include "tls/failure_limit.h"

#include <algorithm>

namespace litefs {

void FailureLimit::count(const std::string& peer, int64_t now_ms) {
  const std::string host = address_without_port(peer);
  if (empty_at_ms_.size() == kHostsMax && !empty_at_ms_.contains(host)) {
    empty_at_ms_.erase(std::min_element(empty_at_ms_.begin(), empty_at_ms_.end(),
                                        [](const auto& a, const auto& b) { return a.second < b.second; }));
  }
  int64_t& empty_at_ms = empty_at_ms_.try_emplace(host, now_ms).first->second;
  empty_at_ms = std::min(std::max(empty_at_ms, now_ms) + pause_ms_, now_ms + burst_ * pause_ms_);
}

bool FailureLimit::is_exceeded(const std::string& peer, int64_t now_ms) const {
  const auto found = empty_at_ms_.find(address_without_port(peer));
  return found != empty_at_ms_.end() && found->second - now_ms > (burst_ - 1) * pause_ms_;
}

}  // namespace litefs

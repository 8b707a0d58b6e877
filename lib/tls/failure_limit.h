// Limits how often one host may fail to log in: a leaky bucket for each. Thread rule: its user's.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace litefs {

class FailureLimit {
 public:
  // The host that is nearest to being forgotten makes room for another.
  static constexpr size_t kHostsMax = 1024;

  // A host may fail `burst` times at once, and then once in each `pause_ms`.
  FailureLimit(int64_t burst, int64_t pause_ms) : burst_(burst), pause_ms_(pause_ms) {}

  // `peer` is "address:port".
  void count(const std::string& peer, int64_t now_ms);
  bool is_exceeded(const std::string& peer, int64_t now_ms) const;

 private:
  const int64_t burst_;
  const int64_t pause_ms_;
  std::map<std::string, int64_t> empty_at_ms_;  // by host
};

inline std::string address_without_port(const std::string& peer) { return peer.substr(0, peer.rfind(':')); }

}  // namespace litefs

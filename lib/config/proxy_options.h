// What the keys below `proxy` say (docs/reference/configuration.md). Thread rule: plain values, any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "env/net/address.h"

namespace litefs {

// Stands for one segment of a request's path, and for that text in a database's name.
inline constexpr std::string_view kScopeVariable = "{name}";

// The only databases that the responses to these paths tell of.
struct ScopeRule {
  std::string path{};
  std::vector<std::string> databases{};

  bool operator==(const ScopeRule&) const = default;
};

struct ProxyOptions {
  HostPort listen{};
  HostPort target{};
  std::vector<std::string> databases{};  // names or globs
  // Patterns of paths, in which `*` stands for any text.
  std::vector<std::string> passthrough{};
  std::vector<std::string> always_forward{};
  std::vector<ScopeRule> scopes{};  // the first that matches counts
  std::vector<AddressRange> balancers{};
  size_t connections_max = 4096;
  bool standby = false;  // the application runs on the primary alone
  bool fly_replay = false;
  bool debug = false;

  int64_t primary_wait_ms = 10'000;  // longer than raft takes to replace a silent primary
  int64_t position_wait_ms = 5000;
  int64_t target_wait_ms = 30'000;
  // For these 0 is no limit.
  int64_t lag_max_ms = 10'000;
  int64_t read_ms = 0;
  int64_t read_header_ms = 10'000;
  int64_t write_ms = 0;
  int64_t idle_ms = 620'000;  // longer than Google's and Amazon's load balancers keep a connection

  bool is_wanted() const { return target.port != 0 || target.is_unix(); }
  bool operator==(const ProxyOptions&) const = default;
};

}  // namespace litefs

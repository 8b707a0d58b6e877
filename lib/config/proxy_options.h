// The keys below `proxy` (docs/reference/configuration.md). Thread rule: plain values, any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "config/key_parsers.h"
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

namespace parser {
Status proxy_address(const KeyValue& value, HostPort& address);
Status proxy_target(const KeyValue& value, HostPort& address);
Status address_ranges(const KeyValue& value, std::vector<AddressRange>& ranges);
// Leaves out empty items. A single value is one item, even with commas, because names and paths may contain commas.
Status nonempty_texts(const KeyValue& value, std::vector<std::string>& items);
Status scope_rules(const KeyValue& value, std::vector<ScopeRule>& rules);
}  // namespace parser

void add_proxy_keys(auto& keys, ProxyOptions& proxy) {
  keys.add("proxy.addr", proxy.listen, parser::proxy_address, "Where the proxy listens, such as `:8080`.").in_litefs();
  keys.add("proxy.target", proxy.target, parser::proxy_target,
           "Where this node's application listens, such as `localhost:8081` or `unix:/run/app.sock`.")
      .in_litefs();
  keys.add("proxy.balancers", proxy.balancers, parser::address_ranges,
           "The addresses or networks of your load balancers, such as `10.0.0.0/24`. Their `X-Forwarded-For` passes "
           "unchanged.");
  keys.add("proxy.db", proxy.databases, parser::nonempty_texts,
           "The databases that reads wait for: a name, a glob, or a list of them. Not needed with `standby`.")
      .in_litefs();
  keys.add("proxy.passthrough", proxy.passthrough, parser::nonempty_texts,
           "Paths that go straight to the local application, with any method. `*` matches any text.")
      .in_litefs();
  keys.add("proxy.always-forward", proxy.always_forward, parser::nonempty_texts,
           "Paths that go to the primary even with `GET` and `HEAD`.")
      .in_litefs();
  keys.add("proxy.scopes", proxy.scopes, parser::scope_rules,
           "A list of rules, each with `path: PATTERN` and `db: NAMES`. Responses to such paths wait only for those "
           "databases.");
  keys.add("proxy.fly-replay", proxy.fly_replay,
           "Makes a replica answer a write with a `fly-replay` header, as LiteFS does, and not forward it.");
  keys.add("proxy.standby", proxy.standby, "The application runs on the primary alone, so every request goes there.")
      .default_exception("`true` if `exec` has `if-primary`");
  keys.add("proxy.max-connections", proxy.connections_max, parser::Count{},
           "The limit on client connections; at most a sixteenth of `ulimit -Hn`.");
  keys.add("proxy.max-lag", proxy.lag_max_ms, parser::Duration{},
           "Above this lag a replica sends reads to the primary, or answers 503, and `/litefs/health` answers 503. `0` "
           "allows stale reads.")
      .in_litefs();
  keys.add("proxy.primary-redirect-timeout", proxy.primary_wait_ms, parser::Duration{},
           "How long a write waits for a primary before it gets 503.")
      .in_litefs();
  keys.add("proxy.position-timeout", proxy.position_wait_ms, parser::Duration{},
           "How long a read waits for its cookie's position. It then goes to the primary, or gets 504 if there is no "
           "primary.");
  keys.add("proxy.target-timeout", proxy.target_wait_ms, parser::Duration{},
           "How long a request waits for the application to accept a connection (then 502), or for a stopping "
           "primary's application to end (then 503).");
  keys.add("proxy.read-header-timeout", proxy.read_header_ms, parser::Duration{},
           "The time for a client to send its request headers. `0` means no limit.")
      .in_litefs();
  keys.add("proxy.read-timeout", proxy.read_ms, parser::Duration{},
           "The time from the headers to the end of the request body. `0` means no limit.")
      .in_litefs();
  keys.add("proxy.write-timeout", proxy.write_ms, parser::Duration{},
           "The time from the headers to the end of the response. It does not apply to WebSockets. `0` means no limit.")
      .in_litefs();
  keys.add("proxy.idle-timeout", proxy.idle_ms, parser::Duration{},
           "The time between two requests on a connection. Keep it above a load balancer's own, or its clients get "
           "occasional 502s. Google's is 600 seconds. `0` means no limit.")
      .in_litefs();
  keys.add("proxy.debug", proxy.debug, "Logs where each request goes.").in_litefs();
}

// Checks that the keys fit each other, and makes the names in proxy.db relative to the mount.
Status finish_proxy_keys(const ValueReader& reader, Options& options);

}  // namespace litefs

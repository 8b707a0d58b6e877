// Network addresses as users write them. Thread rule: free functions.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace litefs {

// Before the absolute path of a unix-domain socket, where an application's address may be one.
inline constexpr std::string_view kUnixScheme = "unix:";

struct HostPort {
  std::string host;  // a name or a number; empty in ":port"
  uint16_t port = 0;

  bool operator==(const HostPort&) const = default;
  // Then `host` is kUnixScheme and a path, and there is no port.
  bool is_unix() const { return port == 0 && host.starts_with(kUnixScheme); }
  // "host:port", with brackets around an IPv6 number.
  std::string text() const;
};

// Where a program of this machine reaches what listens at `listen`.
HostPort reachable_here(HostPort listen);

// "host:port", ":port", "[IPv6]:port". kInvalid says what is wrong with it.
Result<HostPort> parse_address(const std::string& text);

// One IP address, or a network.
struct AddressRange {
  std::array<uint8_t, 16> bytes{};  // an IPv4 address as it is mapped into IPv6
  uint32_t bits = 0;

  // "10.0.0.1", "10.0.0.0/24" or "fd00::/8".
  static Result<AddressRange> parse(const std::string& text);
  bool contains(const std::string& address) const;
  bool operator==(const AddressRange&) const = default;
};

// The IP addresses of this machine's interfaces, up to 64.
std::vector<std::string> local_addresses();

}  // namespace litefs

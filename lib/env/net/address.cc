#include "env/net/address.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>

namespace litefs {

std::string HostPort::text() const {
  bool brackets = host.find(':') != std::string::npos;
  return (brackets ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

Result<HostPort> parse_address(const std::string& text) {
  auto invalid = [&text](const char* why) { return Error(ErrorCode::kInvalid, "address '" + text + "': " + why); };
  size_t colon = text.rfind(':');
  if (colon == std::string::npos) return invalid("the port is missing (write host:port or :port)");
  HostPort out;
  out.host = text.substr(0, colon);
  if (!out.host.empty() && out.host.front() == '[') {
    if (out.host.back() != ']' || out.host.size() < 3) return invalid("the brackets do not match");
    out.host = out.host.substr(1, out.host.size() - 2);
  } else if (out.host.find(':') != std::string::npos) {
    return invalid("write an IPv6 address in brackets, [address]:port");
  }
  std::string digits = text.substr(colon + 1);
  if (digits.empty() || digits.size() > 5) return invalid("the port is not a number up to 65535");
  uint32_t port = 0;
  for (char c : digits) {
    if (c < '0' || c > '9') return invalid("the port is not a number up to 65535");
    port = port * 10 + static_cast<uint32_t>(c - '0');
  }
  if (port > 65535) return invalid("the port is not a number up to 65535");
  out.port = static_cast<uint16_t>(port);
  return out;
}

std::vector<std::string> local_addresses() {
  constexpr size_t kAddressesMax = 64;
  std::vector<std::string> addresses;
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return addresses;
  for (const ifaddrs* one = first; one && addresses.size() < kAddressesMax; one = one->ifa_next) {
    const int family = one->ifa_addr ? one->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    const socklen_t size = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    char host[NI_MAXHOST];
    if (getnameinfo(one->ifa_addr, size, host, sizeof host, nullptr, 0, NI_NUMERICHOST) != 0) continue;
    // Link-local addresses name their interface, and are of no use elsewhere.
    if (std::string_view(host).find('%') == std::string_view::npos) addresses.emplace_back(host);
  }
  freeifaddrs(first);
  return addresses;
}

}  // namespace litefs

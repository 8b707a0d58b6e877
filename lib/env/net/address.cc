#include "env/net/address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>

#include "base/text.h"

namespace litefs {

std::string HostPort::text() const {
  if (is_unix()) return host;
  bool brackets = host.find(':') != std::string::npos;
  return (brackets ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

HostPort reachable_here(HostPort listen) {
  if (listen.host.empty() || listen.host == "0.0.0.0" || listen.host == "::") listen.host = "localhost";
  return listen;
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

Result<AddressRange> AddressRange::parse(const std::string& text) {
  const size_t slash = text.find('/');
  const bool is_ipv4 = text.find(':') == std::string::npos;
  const uint32_t bits_max = is_ipv4 ? 32 : 128;
  const std::string address = (is_ipv4 ? "::ffff:" : "") + text.substr(0, slash);
  AddressRange range{.bits = bits_max};
  if (inet_pton(AF_INET6, address.c_str(), range.bytes.data()) != 1 || text.find_first_of(".:") == std::string::npos ||
      (slash != std::string::npos && !read_number(text.substr(slash + 1), 10, range.bits)) || range.bits > bits_max)
    return Error(ErrorCode::kInvalid, "'" + text + "' is no IP address or network, such as 10.0.0.1 or 10.0.0.0/24");
  range.bits += 128 - bits_max;
  return range;
}

bool AddressRange::contains(const std::string& address) const {
  const Result<AddressRange> other = parse(address.substr(0, address.find('%')));
  for (uint32_t bit = 0; other.ok() && bit < bits; ++bit) {
    if (((bytes[bit / 8] ^ other.value().bytes[bit / 8]) & (0x80 >> bit % 8)) != 0) return false;
  }
  return other.ok();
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

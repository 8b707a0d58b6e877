#include "node/cluster/candidate_by_url.h"

#include <algorithm>
#include <ranges>

#include "env/net/name_resolver.h"
#include "node/cluster/stored_settings.h"

namespace litefs {
namespace {

std::vector<std::string> numeric_hosts_of(const std::string& host) {
  std::vector<std::string> hosts;
  for (const sockaddr_storage& address : find_addresses(host, 0).addresses) hosts.push_back(numeric_host(address));
  return hosts;
}

// Nothing: the node listens at some of the addresses of one family, so the name stands for several machines.
std::optional<bool> listens_at(const HostPort& listen, const std::vector<std::string>& targets) {
  const bool listens_everywhere = listen.host.empty() || listen.host == "0.0.0.0" || listen.host == "::";
  const std::vector<std::string> own = listens_everywhere ? local_addresses() : numeric_hosts_of(listen.host);
  const auto is_own = [&](const std::string& target) {
    return std::ranges::contains(own, target) || (listens_everywhere && target.starts_with("127."));
  };
  bool listens = false;
  for (const bool is_ipv6 : {false, true}) {
    auto family = targets | std::views::filter([=](const std::string& one) { return one.contains(':') == is_ipv6; });
    if (std::ranges::none_of(family, is_own)) continue;
    if (!std::ranges::all_of(family, is_own)) return std::nullopt;
    listens = true;
  }
  return listens;
}

Error unknown_role(ErrorCode code, const Options& options, const std::string& why) {
  return {code, "lease.advertise-url, http://" + options.primary.text() + ", " + why +
                    ". So this node does not know its role. Set lease.candidate: true on the primary, and false on the "
                    "other nodes"};
}

}  // namespace

Status find_candidate_by_url(FileSystem& files, Options& options) {
  if (!options.is_candidate_by_url) return {};
  const std::optional<bool> stored_role = TRY(stored_static_role(files, options.data_dir));
  const std::vector<std::string> targets = numeric_hosts_of(options.primary.host);
  if (targets.empty() && !stored_role) return unknown_role(ErrorCode::kUnavailable, options, "cannot be resolved");
  const bool has_port = options.takes_peers && options.listen.port == options.primary.port;
  const std::optional<bool> leads_here = targets.empty() ? stored_role
                                         : has_port      ? listens_at(options.listen, targets)
                                                         : false;
  if (!leads_here) return unknown_role(ErrorCode::kInvalid, options, "leads to this machine and to others");
  options.candidate = *leads_here;
  if (options.candidate && stored_role == false)
    return unknown_role(ErrorCode::kInvalid, options, "leads here, but this node has been a replica");
  if (!options.candidate && stored_role.value_or(TRY(NodeFile::has_own_epoch(files, options.data_dir))))
    return unknown_role(ErrorCode::kInvalid, options, "is not where this node listens, but it has held a lease");
  return {};
}

}  // namespace litefs

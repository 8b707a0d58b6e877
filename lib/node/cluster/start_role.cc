#include "node/cluster/start_role.h"

#include <optional>
#include <vector>

#include "config/values.h"
#include "node/cluster/identity.h"
#include "node/cluster/other_nodes.h"

namespace litefs {
std::string configured_role(const Options& options) {
  return std::string(options.candidate ? "primary@" : "replica@") + options.primary.text();
}

std::string configured_primary(const Options& options) {
  return options.candidate ? "" : "http://" + options.primary.text();
}

Result<Options> with_start_role(const NodeEnvironment& environment, const Options& options, NodeFile& node) {
  TRY(settle_identity(environment, options, node));
  if (options.lease.elects()) {
    TRY(node.promoted(""));  // forgets one of the static lease
    return options;
  }
  const std::string role = configured_role(options);
  const std::string configured = options.candidate ? kSelf : configured_primary(options);
  std::string primary = TRY(node.promoted(role)).value_or(configured);
  const std::vector<std::string> replicas = node.replicas();
  if (primary == kSelf && !replicas.empty()) {
    std::vector<std::string> there;
    Epoch epoch = node.epoch();
    std::string successor;
    for (const OtherNode& other : ask_nodes(environment, node, replicas, kAnswerMaxMs)) {
      if (!other.refusal.empty()) {
        environment.log.warning("a known node refuses this one, so it is not known whether it has been promoted")
            .kv("url", other.url)
            .kv("why", other.refusal);
        there.push_back(other.url);
      }
      if (!other.answer) continue;
      there.push_back(other.url);
      // Not one that was only started with the wrong configuration for a while.
      if (!wire::was_promoted_since(other.answer->epoch, node.epoch()) || other.answer->epoch <= epoch) continue;
      epoch = other.answer->epoch;
      successor = other.url;
    }
    // One that is gone would be waited for at each start. Those that come back are noted again.
    TRY(node.keep_replicas(there));
    if (!successor.empty()) {
      TRY(node.set_promoted(successor, role, node.epoch()));
      primary = successor;
    }
  }
  if (primary == configured) return options;
  if (node.is_superseded()) {
    environment.log.warning("this node is not the primary any more").kv("why", kSupersededText);
  } else {
    environment.log.info("another primary than the configured one, since a promotion")
        .kv("primary", primary)
        .kv("configured", configured);
  }
  Options now = options;
  now.candidate = primary == kSelf;
  now.primary = now.candidate ? HostPort() : TRY(parse_http_url(primary));
  return now;
}

}  // namespace litefs

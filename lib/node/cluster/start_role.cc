#include "node/cluster/start_role.h"

#include <algorithm>
#include <vector>

#include "config/values.h"
#include "node/authority/decide.h"
#include "node/authority/lineage.h"
#include "node/cluster/identity.h"
#include "node/cluster/other_nodes.h"
#include "node/core/traces.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kFormerVotersPause{200};

Result<Decision> deliberate_at_start(const NodeEnvironment& env, Evidence& evidence, NodeFile& node) {
  const Options& options = evidence.options;
  std::vector<std::string> urls = node.replicas();
  if (TRY(env.files.exists(roster_path(options)))) {
    evidence.lease.roster = TRY(Roster::read(env.files, roster_path(options)));
    if (!evidence.lease.roster.nodes.empty()) urls.clear();
  }
  for (const Roster::Node& other : evidence.lease.roster.nodes) {
    if (other.peer.node != node.node()) urls.push_back(other.peer.url);
  }
  // The original of a copy may still run where replicas look for the primary.
  if (is_derived_from(node.node(), node.epochs().seen_of) && options.primary.port != 0 && options.candidate)
    urls.push_back("http://" + options.primary.text());
  for (const auto until = env.runtime.now() + std::chrono::milliseconds(kAnswerMaxMs);;) {
    evidence.peers = ask_nodes(env, node, urls, kAnswerMaxMs);
    evidence.has_waited = env.runtime.now() >= until;
    Decision decision = decide(evidence);
    if (decision.verb != Decision::Verb::kWait || evidence.has_waited) return decision;
    env.runtime.sleep_for(kFormerVotersPause);
  }
}

// For a node that would start as the static primary. Answers whom it follows, or kSelf.
Result<std::string> find_static_primary(const NodeEnvironment& env, Evidence& evidence, NodeFile& node) {
  const Decision decision = TRY(deliberate_at_start(env, evidence, node));
  if (decision.verb == Decision::Verb::kWait || decision.verb == Decision::Verb::kRefuse) return decision.error();
  // A replica that is gone would be waited for at each start. Those that come back are noted again.
  std::vector<std::string> known;
  for (const Witness& peer : evidence.peers) {
    if (!peer.refusal.empty()) {
      env.log.warning("a known node refuses this one, so it is not known whether it has been promoted")
          .kv("url", peer.url)
          .kv("why", peer.refusal);
    }
    const bool is_peer = peer.answer && peer.answer->cluster_id == node.cluster() && peer.answer->node != node.node();
    if (is_peer || !peer.refusal.empty()) known.push_back(peer.url);
  }
  TRY(node.set_replicas(known));
  if (decision.verb == Decision::Verb::kFollow) {
    env.log.info("another node has been made the primary").kv("why", decision.reason);
    TRY(node.set_promoted(decision.leader.url, configured_role(evidence.options), node.epoch()));
    return decision.leader.url;
  }
  // The epoch of this run is stored before anything can be written in it.
  const Epoch next = decision.begins_generation ? first_epoch_of_generation(node.epoch(), env.clock, env.random)
                                                : Epoch{node.epoch().value + 1};
  const Status raised = node.raise_epoch(next, node.node());
  if (!raised.ok() && raised.error().code() == ErrorCode::kNoSpace)
    return Error(ErrorCode::kNoSpace, raised.error().message() + ": make room, then start again");
  TRY(raised);
  if (node.cluster() == 0)
    TRY(node.set_cluster(decision.cluster != 0 ? decision.cluster
                                               : new_cluster_id(evidence.options.lease.cluster_id, env.random)));
  return std::string(kSelf);
}

}  // namespace

Result<Options> with_start_role(const NodeEnvironment& environment, const Options& options, NodeFile& node) {
  TRY(settle_identity(environment, options, node));
  Evidence evidence{.occasion = Occasion::kStart, .options = options, .self = own_witness(node, "")};
  if (TRY(has_known_databases(environment.files, options))) evidence.self.holdings = Holdings::kHistory;
  if (options.lease.elects()) {
    const Decision decision = decide(evidence);
    if (decision.verb != Decision::Verb::kFollow) return decision.error();
    return options;
  }
  if (node.cluster() == 0) evidence.disk.beginning_obstacle = beginning_obstacle(environment.files, options);
  const std::string configured = options.candidate ? kSelf : configured_primary(options);
  std::string primary = node.promoted().empty() ? configured : node.promoted();
  if (primary == kSelf) primary = TRY(find_static_primary(environment, evidence, node));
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

#include "backup/bootstrap/peer_search.h"

#include <algorithm>
#include <set>

#include "lease/coordinator/coordinator_lease.h"
#include "node/cluster/other_nodes.h"
#include "node/cluster/roster.h"

namespace litefs {
namespace {

constexpr int64_t kSearchLookEveryMs = 20;
constexpr int64_t kCoordinatorAnswerMaxMs = 3000;

// Runs the loop until `is_done` says so, or for `max_ms`.
Status run_search_loop(EventLoop& loop, int64_t max_ms, const std::atomic<bool>& is_cancelled,
                       const std::function<bool()>& is_done) {
  const std::unique_ptr<Timer> deadline = loop.timer([&] { loop.stop(); });
  const std::unique_ptr<Timer> look = loop.timer([&] {
    if (is_cancelled || is_done()) loop.stop();
  });
  deadline->start(max_ms);
  look->start(kSearchLookEveryMs, kSearchLookEveryMs);
  loop.run();
  return is_cancelled ? Error(ErrorCode::kCancelled, "the search for other nodes is cancelled") : Status();
}

// Never a candidate, so it acquires nothing.
struct LeaseOnlooker final : LeaseListener {
  Epoch highest_epoch() override { return {}; }
  void lease_acquired(const LeaseState& /*state*/, int64_t /*until_ms*/) override {}
  void lease_renewed(int64_t /*until_ms*/) override {}
  void lease_lost(const Error& /*why*/) override {}
  void lease_observed(const LeaseState& state) override { seen = state; }

  LeaseState seen;
};

Result<LeaseState> read_coordinator(const NodeEnvironment& env, const Options& options, const std::string& own_url,
                                    const std::atomic<bool>& is_cancelled) {
  const std::unique_ptr<EventLoop> loop = env.runtime.make_loop(env.log);
  // Under an id of its own, to which no holder can have released the lease.
  const LeasePeer self{NodeId{env.random.nonzero_u64()}, options.hostname, own_url};
  const auto make = options.lease.type == LeaseType::kEtcd ? etcd_lease : consul_lease;
  const Log quiet(null_log_sink());
  LeaseOnlooker onlooker;
  const std::unique_ptr<Lease> lease =
      TRY(make({env.runtime, *loop, env.files, env.clock, env.random, quiet, options.data_dir, self}, options.lease));
  lease->start(onlooker);
  TRY(run_search_loop(*loop, kAnswerMaxMs, is_cancelled, [&, until_ms = loop->now_ms() + kCoordinatorAnswerMaxMs] {
    return lease->has_been_read() || loop->now_ms() >= until_ms;
  }));
  if (!lease->has_been_read()) return Error(ErrorCode::kUnavailable, "the lease cannot be read: " + lease->trouble());
  return onlooker.seen;
}

// The node that had this one's URL, where that one counts; else the last primary.
NodeId replaced_node(const Roster& roster, const std::string& own_url) {
  for (const Roster::Node& node : roster.nodes) {
    const bool counts = roster.has_quorum_commits ? roster.is_voter(node.peer.node) : node.is_in_sync;
    if (node.peer.url == own_url && counts) return node.peer.node;
  }
  return roster.primary;
}

bool has_live_data(const OtherNode& node) {
  return node.answer && !node.databases.empty() && (node.answer->epoch.value != 0 || node.answer->synced.value != 0);
}

Status ask_peers(const NodeEnvironment& env, NodeFile& self, const std::set<std::string>& urls,
                 const std::atomic<bool>& is_cancelled, PeerSearch& search) {
  const std::unique_ptr<EventLoop> loop = env.runtime.make_loop(env.log);
  const Inquiry inquiry(*loop, {urls.begin(), urls.end()}, question_of(self, wire::kKindSurvey), [] {});
  const std::vector<OtherNode>& nodes = inquiry.nodes();
  const auto has_found = [&] { return std::any_of(nodes.begin(), nodes.end(), has_live_data); };
  TRY(run_search_loop(*loop, kAnswerMaxMs, is_cancelled, [&] { return inquiry.is_complete() || has_found(); }));
  for (const OtherNode& node : nodes) {
    if (!node.refusal.empty() && !has_found()) {
      return Error(ErrorCode::kUnavailable, node.url + " runs, and does not tell what it has: " + node.refusal);
    }
    if (!node.answer) continue;
    if (node.url == search.silent_primary) search.silent_primary.clear();
    if (!node.databases.empty()) {
      search.holders.push_back({node.url, node.answer->cluster_id, has_live_data(node)});
    } else if (node.answer->cluster_id != 0) {
      search.empty_cluster = node.answer->cluster_id;
    }
  }
  return {};
}

}  // namespace

Result<PeerSearch> search_peers(const NodeEnvironment& environment, const Options& options, NodeFile& node,
                                const std::atomic<bool>& is_cancelled) {
  const HostPort& given = options.primary;
  const std::string own_url =
      "http://" + HostPort{given.host, given.port != 0 ? given.port : options.listen.port}.text();
  PeerSearch search;
  std::set<std::string> urls;
  if (options.lease.type == LeaseType::kRaft) {
    urls.insert(options.lease.raft.peers.begin(), options.lease.raft.peers.end());
  } else {
    const LeaseState lease = TRY(read_coordinator(environment, options, own_url, is_cancelled));
    if (lease.holder) urls.insert(lease.holder->url);
    if (lease.holder && lease.holder->url != own_url) search.silent_primary = lease.holder->url;
    search.lease_cluster = lease.note.cluster_id;
    const Roster roster = search.lease_cluster == 0 ? Roster() : TRY(Roster::parse(lease.note.text));
    for (const Roster::Node& listed : roster.nodes) urls.insert(listed.peer.url);
    search.replaced = replaced_node(roster, own_url);
  }
  // Its own URL is asked too: a predecessor may still answer there.
  urls.erase("");
  TRY(ask_peers(environment, node, urls, is_cancelled, search));
  return search;
}

}  // namespace litefs

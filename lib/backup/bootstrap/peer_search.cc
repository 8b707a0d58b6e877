#include "backup/bootstrap/peer_search.h"

#include <set>

#include "backup/lease/bucket_coordinator.h"
#include "lease/coordinator/coordinator_lease.h"
#include "node/authority/decide.h"
#include "node/cluster/other_nodes.h"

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
  std::string trouble;  // empty: the lease has been read
};

Result<std::unique_ptr<Lease>> open_lease(const LeaseEnvironment& env, const Options& options) {
  const LeaseOptions& lease = options.lease;
  if (!lease.is_in_bucket()) return lease.type == LeaseType::kEtcd ? etcd_lease(env, lease) : consul_lease(env, lease);
  const BackupEnvironment backup{env.files, env.clock, env.random, env.runtime, env.log, options.data_dir};
  return coordinator_lease(env, lease, TRY(bucket_coordinator(env, backup, options.backup, lease)));
}

Status read_lease(const NodeEnvironment& env, const Options& options, const std::string& own_url,
                  const std::atomic<bool>& is_cancelled, LeaseOnlooker& onlooker) {
  const std::unique_ptr<EventLoop> loop = env.runtime.make_loop(env.log);
  // Under an id of its own, to which no holder can have released the lease.
  const LeasePeer self{NodeId{env.random.nonzero_u64()}, options.hostname, own_url};
  const Log quiet(null_log_sink());
  const std::unique_ptr<Lease> lease =
      TRY(open_lease({env.runtime, *loop, env.files, env.clock, env.random, quiet, options.data_dir, self}, options));
  lease->start(onlooker);
  TRY(run_search_loop(*loop, kAnswerMaxMs, is_cancelled, [&, until_ms = loop->now_ms() + kCoordinatorAnswerMaxMs] {
    return lease->has_been_read() || loop->now_ms() >= until_ms;
  }));
  if (!lease->has_been_read()) onlooker.trouble = lease->trouble().empty() ? "no answer" : lease->trouble();
  return {};
}

Status read_coordinator(const NodeEnvironment& env, const std::atomic<bool>& is_cancelled, Evidence& evidence) {
  const std::string& own_url = evidence.self.url;
  LeaseOnlooker onlooker;
  TRY(read_lease(env, evidence.options, own_url, is_cancelled, onlooker));
  const LeaseState& seen = onlooker.seen;
  evidence.lease.cluster = seen.note.cluster_id;
  evidence.lease.trouble = onlooker.trouble;
  if (seen.holder && seen.holder->url != own_url) evidence.lease.holder = seen.holder->url;
  if (seen.note.cluster_id != 0) evidence.lease.roster = TRY(Roster::parse(seen.note.text));
  return {};
}

}  // namespace

Status search_peers(const NodeEnvironment& environment, NodeFile& node, const std::atomic<bool>& is_cancelled,
                    Evidence& evidence) {
  const LeaseOptions& lease = evidence.options.lease;
  if (lease.type != LeaseType::kRaft) TRY(read_coordinator(environment, is_cancelled, evidence));
  std::set<std::string> urls(lease.raft.peers.begin(), lease.raft.peers.end());
  urls.insert(evidence.lease.holder);
  // This node's own URL is asked too: a predecessor may still answer there.
  for (const Roster::Node& listed : evidence.lease.roster.nodes) urls.insert(listed.peer.url);
  urls.erase("");
  const std::unique_ptr<EventLoop> loop = environment.runtime.make_loop(environment.log);
  const Inquiry inquiry(*loop, {urls.begin(), urls.end()}, question_of(node, wire::kKindSurvey), [] {});
  return run_search_loop(*loop, kAnswerMaxMs, is_cancelled, [&] {
    evidence.peers = inquiry.nodes();
    return inquiry.is_complete() || decide(evidence).verb == Decision::Verb::kFollow;
  });
}

Result<bool> has_lease_holder(const NodeEnvironment& environment, const Options& options,
                              const std::atomic<bool>& is_cancelled) {
  LeaseOnlooker onlooker;
  TRY(read_lease(environment, options, "", is_cancelled, onlooker));
  if (!onlooker.trouble.empty()) return Error(ErrorCode::kUnavailable, onlooker.trouble);
  return onlooker.seen.holder.has_value();
}

}  // namespace litefs

#include "node/status_reporter.h"

#include "db/apply/replica_files.h"
#include "litefs/litefs.h"
#include "node/bucket_follower.h"
#include "node/cluster/address_check.h"
#include "node/core/backup_control.h"
#include "node/core/database_relay.h"
#include "node/core/files_control.h"
#include "node/core/front_end.h"
#include "node/core/version.h"
#include "node/failover/role_machine.h"
#include "node/incidents/incident_watch.h"
#include "node/status/loss.h"

namespace litefs {
namespace {

constexpr int64_t kSampleEveryMs = 1000;
constexpr size_t kLoadSamplesMax = 300;
// A sample walks over each replica's databases on the loop. With more than so many, samples become rarer.
constexpr size_t kSampledPerSecondMax = 1000;

std::optional<ForwardingStatus> forwarding_status(const RoleParts& parts) {
  if (!parts.options.replica_writes.forwards) return std::nullopt;
  const NodeMetrics::Forwarding& counts = parts.env.metrics.forwarding;
  const Histogram::Reading waits = counts.waits.read();
  return ForwardingStatus{.commits = counts.commits.read().count(),
                          .waits = waits.count(),
                          .waited_ms = waits.sum_ns / 1'000'000,
                          .conflicts = counts.conflicts,
                          .refused = counts.refused,
                          .unknown = counts.unknown,
                          .taken = counts.taken};
}

LoadProgress progress_of(const DatabaseInfo& info, int64_t now_ns) {
  LoadProgress progress;
  progress.bytes = info.progress_bytes;
  progress.total_bytes = info.progress_total_bytes;
  const int64_t ms = (now_ns - info.progress_started_ns) / 1000000;
  if (ms > 0) progress.bytes_per_s = info.progress_bytes * 1000 / static_cast<uint64_t>(ms);
  if (progress.bytes_per_s > 0) {
    progress.eta_s = static_cast<int64_t>((progress.total_bytes - progress.bytes) / progress.bytes_per_s);
  }
  return progress;
}

DatabaseStatus status_of(const DatabaseInfo& info, int64_t now_ns) {
  DatabaseStatus out;
  out.name = info.name;
  out.id = info.id;
  out.page_size = info.page_size;
  out.size_bytes = static_cast<uint64_t>(info.size_pages) * info.page_size;
  out.position = info.position;
  out.state = info.state;
  out.detail = info.detail;
  out.is_damaged = !info.damage.empty();
  if (out.is_damaged) out.detail += (out.detail.empty() ? "damaged: " : "; damaged: ") + info.damage;
  out.log_bytes = info.log_bytes;
  out.commits = info.commits;
  if (info.progress_total_bytes != 0) out.progress = progress_of(info, now_ns);
  return out;
}

void add_unreplicated(NodeStatus& status, std::map<std::string, std::string> files) {
  if (files.empty()) return;
  for (const DatabaseStatus& known : status.databases) files.erase(known.name);
  for (const auto& [name, why] : files) {
    DatabaseStatus& out = status.databases.emplace_back();
    out.name = name;
    out.state = DatabaseState::kFenced;
    out.detail = "not replicated: " + why;
  }
}

// Of a replica's database.
void add_lag(const ReplicaRole& replica, DatabaseStatus& out) {
  out.lag_ms = replica.lag_ms(out.name);
  const std::optional<ReplicaLag> lag = replica.lag(out.name);
  if (!lag) return;
  out.behind_txids = static_cast<int64_t>(lag->transactions);
  out.behind_bytes = static_cast<int64_t>(lag->bytes);
  if (out.progress) out.behind_bytes = static_cast<int64_t>(out.progress->total_bytes - out.progress->bytes);
}

PeerStatus peer_of(const ReplicaStatus& replica) {
  PeerStatus peer;
  peer.node_id = replica.replica.node;
  peer.hostname = replica.replica.hostname;
  peer.address = replica.address;
  peer.url = replica.replica.url;
  peer.is_read_replica = replica.replica.is_read_replica;
  peer.software = replica.replica.software;
  peer.connected_since_ms = replica.connected_wall_ms;
  for (const ReplicaStatus::Database& database : replica.databases) {
    const uint64_t latest = database.latest.txid.value, received = database.received.value;
    peer.databases.push_back(
        {database.name, database.received, latest > received ? latest - received : 0, database.trouble});
  }
  return peer;
}

// Nothing: none is known.
std::optional<PrimaryStatus> primary_of(const ReplicaRole& replica, const std::string& hostname) {
  PrimaryStatus primary;
  primary.url = replica.connector_status().primary;
  if (primary.url.empty()) return std::nullopt;
  primary.connected = replica.connected();
  primary.refused = replica.is_refused();
  primary.hostname = hostname;
  if (primary.connected && !replica.is_referred()) primary.software = replica.connector_status().software;
  if (!primary.connected) primary.error = replica.connector_status().last_error;
  return primary;
}

}  // namespace

StatusReporter::StatusReporter(const DatabaseRelay& relay, RoleParts parts, RoleMachine& roles,
                               IncidentWatch& incidents, const std::unique_ptr<AddressCheck>& address_check,
                               const BucketFollower* bucket_follower)
    : relay_(relay),
      parts_(std::move(parts)),
      roles_(roles),
      incidents_(incidents),
      address_check_(address_check),
      bucket_follower_(bucket_follower),
      sampler_(parts_.pulse.timer([this] { add_sample(); })) {
  sampler_->start(0, kSampleEveryMs);
}

Epoch StatusReporter::epoch() const {
  return parts_.databases.is_primary() ? parts_.databases.epoch() : parts_.node.epoch();
}

void StatusReporter::add_sample() {
  if (samples_to_skip_ != 0) {
    --samples_to_skip_;
    return;
  }
  LoadSample sample{.at_ns = stopwatch_ns(),
                    .epoch = epoch(),
                    .commit = TimesTotal::of(parts_.env.metrics.commit),
                    .visible = TimesTotal::of(parts_.env.metrics.commit_to_visible),
                    .lag_ms = roles_.lag_ms()};
  size_t walked = 0;
  for (const ReplicaStatus& replica : parts_.server.status()) {
    uint64_t behind = 0;
    for (const PeerDatabaseStatus& database : peer_of(replica).databases) behind += database.behind_txids;
    sample.behind_txids = std::max(behind, sample.behind_txids.value_or(0));
    walked += replica.databases.size();
  }
  samples_to_skip_ = walked / kSampledPerSecondMax;
  if (history_.size() == kLoadSamplesMax) history_.erase(history_.begin());
  history_.push_back(sample);
}

LoadHistory StatusReporter::history() {
  LoadHistory history;
  parts_.access.run([&] { history = history_; });
  return history;
}

NodeStatus StatusReporter::status() {
  NodeStatus status;
  parts_.access.run([&] { status = status_on_loop(); });
  return status;
}

void StatusReporter::post_status(std::function<void(NodeStatus)> take) {
  parts_.threads.loop.post([this, take = std::move(take)] { take(status_on_loop()); });
}

std::optional<DatabaseStatus> StatusReporter::database_status(const std::shared_ptr<Database>& database) {
  NodeStatus status;
  parts_.access.run(
      [&] { add_databases(status, {database}, roles_.role() == NodeRole::kReplica ? roles_.replica() : nullptr); });
  if (status.databases.empty() || status.databases[0].name != database->name()) return std::nullopt;
  return status.databases[0];
}

NodeStatus StatusReporter::status_on_loop() {
  NodeStatus status;
  status.version = litefs_version();
  status.commit = build_commit();
  status.role = roles_.role();
  status.hostname = parts_.options.hostname;
  status.node_id = parts_.node.node();
  status.cluster_id = parts_.node.cluster();
  status.epoch = epoch();
  status.mount = parts_.options.fuse_dir;
  if (FrontEnd* front_end = relay_.front_end()) status.passthrough = front_end->passthrough();
  if (const ServeOptions& serve = parts_.options.program.serve; serve.is_on)
    status.plain_dir = serve.dir.empty() ? parts_.options.data_dir + "/db" : serve.dir;
  status.addr = address_;
  if (parts_.env.security) status.security = parts_.env.security->status();
  status.lease = lease_status();
  if (parts_.env.backup) status.backup = parts_.env.backup->status();
  if (parts_.env.keeper) status.application.files = parts_.env.keeper->status();
  if (status.role == NodeRole::kPrimary && status.application.files && !status.application.files->error.empty())
    status.lease.can_lose += " It can lose the files that are not copied now.";
  if (const std::string& doors = incidents_.side_doors(); !doors.empty())
    status.lease.can_lose += " It can lose the last writes that bypass the proxy by " + doors + ".";
  status.application.uncovered = incidents_.uncovered();
  status.application.situation = std::make_shared<Situation>(incidents_.situation());
  for (const TimelineEvent* problem : status.application.situation->problems()) {
    if (problem->kind == event_kind::kUncovered) status.lease.can_lose = problem->what;  // the primary's, on a standby
  }
  if (!status.application.uncovered.is_empty()) status.lease.can_lose = status.application.uncovered.sentence();
  ReplicaRole* const replica = status.role == NodeRole::kReplica ? roles_.replica() : nullptr;
  if (replica) {
    replica->look_at_lag();
    status.primary = primary_of(*replica, roles_.primary_hostname());
    status.would_lose_txids = replica->missing_transactions();
    status.lag_ms = replica->lag_ms();
    status.detail = replica->detail();
    status.waits_for = replica->first_sync().waits_for();
    if (roles_.static_return().delays_start()) status.waits_for = "an answer from its last replicas";
  } else if (parts_.databases.is_primary()) {
    status.lag_ms = 0;
    if (address_check_) status.detail = address_check_->trouble();
  }
  if (status.detail.empty()) status.detail = roles_.trouble();
  if (status.detail.empty() && bucket_follower_) status.detail = bucket_follower_->trouble();
  if (const std::optional<DiskTrouble> disk = parts_.disk.trouble()) {
    status.disk = disk->name();
    status.detail = disk->text() + (status.detail.empty() || status.detail == disk->text() ? "" : "; " + status.detail);
  }
  add_databases(status, parts_.store.all(), replica);
  if (FrontEnd* front_end = relay_.front_end()) add_unreplicated(status, front_end->unreplicated());
  for (const ReplicaStatus& peer : parts_.server.status()) status.peers.push_back(peer_of(peer));
  if (!parts_.disk.is_stalled()) status.rejected = list_rejected_files(parts_.env.files, parts_.options.data_dir);
  return status;
}

LeaseStatus StatusReporter::lease_status() {
  const DurabilityOptions& durability = parts_.options.durability;
  FrontEnd* const front_end = relay_.front_end();
  return {.type = parts_.options.lease.type,
          .holder = roles_.lease_state().holder.value_or(LeasePeer()),
          .durability = durability.otherwise.words() + (durability.groups_commits ? ", at=group"
                                                        : durability.at_response  ? ", at=response"
                                                                                  : ""),
          .members = roles_.members(),
          .unknown_outcomes = parts_.gate.counts().unknown_outcomes,
          .fallbacks = parts_.gate.counts().fallbacks,
          .forwarding = forwarding_status(parts_),
          .can_lose = what_can_be_lost(parts_.options),
          .unguarded_writers = front_end ? front_end->unguarded_writers() : std::vector<std::string>(),
          .leads_because = roles_.reason(),
          .takes_writes = parts_.databases.is_primary() && parts_.gate.has_lease()};
}

void StatusReporter::add_databases(NodeStatus& status, const std::vector<std::shared_ptr<Database>>& databases,
                                   const ReplicaRole* replica) {
  const int64_t now_ns = parts_.env.clock.monotonic_ns();
  std::map<std::string, std::string> troubles;
  if (replica) {
    troubles = replica->troubles();
    for (const std::string& name : replica->first_sync().withheld()) {
      troubles.emplace(name, "the primary has it, but cannot read it now");
    }
  }
  for (const std::shared_ptr<Database>& database : databases) {
    const DatabaseInfo info = database->info();
    const auto trouble = troubles.extract(info.name);
    const bool is_there =
        info.size_pages != 0 || info.state == DatabaseState::kLoading || info.state == DatabaseState::kStopped;
    if (!is_there && !trouble) continue;
    DatabaseStatus& out = status.databases.emplace_back(status_of(info, now_ns));
    if (info.state == DatabaseState::kReady && !database->replica().shown()) {
      out.state = DatabaseState::kLoading;
      if (out.detail.empty()) out.detail = "opens wait until it is known to be as on the primary";
    }
    if (parts_.databases.is_primary()) out.lag_ms = 0;
    if (replica) add_lag(*replica, out);
    if (out.detail.empty() && trouble) out.detail = trouble.mapped();
  }
  // Of these not even the node's own files can be made.
  for (const auto& [name, trouble] : troubles) {
    DatabaseStatus& out = status.databases.emplace_back();
    out.name = name;
    out.detail = trouble;
  }
}

}  // namespace litefs

#include "node/failover/lease_client.h"

#include <utility>

#include "lease/coordinator/coordinator_lease.h"
#include "lease/raft/raft_lease.h"
#include "node/authority/decide.h"
#include "node/cluster/identity.h"
#include "node/cluster/read_replica.h"
#include "node/core/bucket_control.h"
#include "node/core/traces.h"
#include "tls/security.h"

namespace litefs {

LeaseEnvironment LeaseClient::environment() const {
  const NodeEnvironment& env = parts_.env;
  return {env.runtime, parts_.threads.loop, env.files, env.clock, env.random, env.log, parts_.options.data_dir, self()};
}

Status LeaseClient::open_static(const std::string& holder_url) {
  const auto grant = [this](const LeasePeer& to) {
    parts_.server.tell(to.node, {.step = wire::Handoff::Step::kGranted});
    parts_.server.goodbye(wire::GoodbyeReason::kHandoff, "another node has been made the primary", to.url);
  };
  auto lease = std::make_unique<StaticLease>(
      environment(),
      StaticLease::Parts{parts_.node, parts_.reserve, disk_, settings_.configured_role, holder_url, grant});
  static_ = lease.get();
  backend_ = std::move(lease);
  return parts_.env.files.remove_if_there(roster_path(parts_.options));
}

Status LeaseClient::make_elected() {
  const Options& options = parts_.options;
  const NodeEnvironment& env = parts_.env;
  const LeaseType type = options.lease.type;
  const Credentials::Ptr credentials = env.security ? env.security->credentials() : nullptr;
  is_read_replica_ = (credentials && credentials->is_restricted()) || TRY(litefs::is_read_replica(env.files, options));
  if (is_read_replica_) env.log.info("this node is a read replica: it has no vote, and no election asks it");
  if (is_read_replica_ && type == LeaseType::kRaft) {
    auto search = std::make_unique<PrimarySearch>(environment(), options.lease, parts_.node);
    for (const Roster::Node& node : stored_roster(env.files, options).nodes) search->learn(node.peer.url);
    search_ = search.get();
    backend_ = std::move(search);
    return {};
  }
  const auto make = type == LeaseType::kRaft ? raft_lease : type == LeaseType::kEtcd ? etcd_lease : consul_lease;
  // After an error the node waits as for a store that has lost the lease.
  const Result<bool> has_moved = type == LeaseType::kRaft ? false : note_lease_place(env.files, options);
  std::unique_ptr<LeaseThread> lease = TRY(LeaseThread::open(environment(), [&](LeaseEnvironment own) {
    if (has_moved.ok() && has_moved.value()) own.granted_elsewhere = parts_.node.epoch();
    return env.bucket ? env.bucket->make_lease(own) : make(own, options.lease);
  }));
  elected_ = lease.get();
  backend_ = std::move(lease);
  return {};
}

Status LeaseClient::open_elected() {
  const Options& options = parts_.options;
  const NodeEnvironment& env = parts_.env;
  TRY(make_elected());
  if (!TRY(env.files.exists(roster_path(options)))) {
    // The lease was static, and its last primary may have the last commits alone. The first candidate overwrites what
    // DATA/node says of that node.
    const NodeId last = parts_.node.epochs().seen_of;
    if (last == NodeId() || last == parts_.node.node()) return {};
    const std::string text = Roster{.primary = last}.text();
    TRY(parts_.reserve.lend([&] { return env.files.write_atomically(roster_path(options), as_bytes(text)); }));
  }
  roster_ = TRY(Roster::read(env.files, roster_path(options)));
  return {};
}

void LeaseClient::stop() {
  if (elected_) elected_->stop();
}

void LeaseClient::observe(const LeaseState& state) {
  observed_ = state;
  take_note(state.note);
}

bool LeaseClient::is_of_other_cluster() const {
  const uint64_t cluster_id = parts_.node.cluster_of_lease(observed_.note.cluster_id);
  return cluster_id != 0 && !parts_.may_join(cluster_id);
}

void LeaseClient::take_note(const LeaseNote& found) {
  const LeaseNote note{parts_.node.cluster_of_lease(found.cluster_id), found.text};
  // A bucket's empty cluster tells nothing of where this node's data may be.
  if (note.cluster_id == 0 || (parts_.env.bucket && note.cluster_id != found.cluster_id)) return;
  const Result<Roster> roster =
      parts_.may_join(note.cluster_id)
          ? Roster::parse(note.text)
          : Error(ErrorCode::kInvalid, other_cluster_text(parts_.node.cluster(), note.cluster_id));
  if (!roster.ok()) {
    repeats_.line(LogLevel::kError, "the lease is not for this node", "note", "other", parts_.threads.loop.now_ms())
        .error(roster.error());
    return;
  }
  const bool is_same_cluster = note.cluster_id == parts_.node.cluster();
  const bool is_older = !search_ && roster.value().epoch < roster_.epoch;
  if (is_same_cluster && (is_older || roster.value() == roster_)) return;
  roster_ = roster.value();
  writes_.post("the cluster's nodes", [this, note]() -> Status {
    // No primary raises its epoch for a read replica, so this one forgets that of its former cluster.
    if (const uint64_t former = parts_.node.cluster(); is_read_replica_ && former != 0 && former != note.cluster_id)
      TRY(parts_.node.join(note.cluster_id, Epoch()));
    TRY(parts_.join(note.cluster_id, Epoch(), NodeId()));
    return parts_.reserve.lend(
        [&] { return parts_.env.files.write_atomically(roster_path(parts_.options), as_bytes(note.text)); });
  });
}

}  // namespace litefs

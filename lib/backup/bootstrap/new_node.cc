// 1. With an elected lease the other nodes are asked (peer_search.h). If one has data, nothing is restored. A static
//    primary knows no other node, so it listens for its replicas during the next steps (callers.h). With the lease in
//    the bucket nobody is asked: no node writes before it has all that the backup has.
// 2. The files that are there already are compared with the backup (file_match.h).
// 3. The newest state of each other database is fetched into a directory aside (staging.h).
// 4. A static primary takes the backup over, so that the store accepts nothing more from its predecessor, which may
//    still run. Then it repeats step 3 for what has changed. An elected primary does not need this: it has the lease.
// 5. One rename commits the restore, and the files are moved to their places.
//
// A crash before that rename leaves the node as it was, and its next start begins anew. After it, the next start moves
// the rest. Steps 1 to 4 are repeated for as long as they fail in a way that may pass.
#include "backup/bootstrap/new_node.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "backup/bootstrap/callers.h"
#include "backup/bootstrap/peer_search.h"
#include "backup/bootstrap/restore_note.h"
#include "backup/bootstrap/staged_restore.h"
#include "backup/bootstrap/store_access.h"
#include "node/cluster/identity.h"
#include "node/cluster/start_checks.h"
#include "node/cluster/start_role.h"
#include "node/cluster/static_lease.h"

namespace litefs {
namespace {

// A static primary listens for as long as a replica may pause between two calls, and for this much more.
constexpr int64_t kCallMarginMs = 500;
constexpr int64_t kListenMaxMs = 10'000;
// How often other nodes may take the backup over just before this one.
constexpr int kClaimsLostMax = 3;

class NewNode {
 public:
  NewNode(const BootstrapParts& parts, StoreAccess& store, const std::vector<std::string>& files)
      : env_(parts.env),
        options_(parts.options),
        node_(parts.node),
        staging_(parts.staging),
        store_(store),
        files_(files),
        restore_(env_, store.reader(), staging_, store.is_cancelled()) {}

  Result<BootstrapOutcome> run(const BootstrapSettings& settings);

 private:
  Result<std::optional<BackupSummary>> chosen_summary();
  Status check_nothing_to_bring_in();
  Result<BootstrapOutcome> attempt_bucket();
  Result<BootstrapOutcome> attempt_elected();
  Result<Staging::Identity> elected_identity(const PeerSearch& peers, const BackupSummary& summary);
  Result<BootstrapOutcome> attempt_static();
  Status stage(const BackupSummary& summary);
  Result<BootstrapOutcome> follow(const std::string& primary_url);
  Result<BootstrapOutcome> begin_without_backup();
  Status take_over(const BackupSummary& summary);
  Status commit(const Staging::Identity& identity);
  std::vector<Callers::Replica> replicas() { return callers_ ? callers_->replicas() : std::vector<Callers::Replica>(); }

  const NodeEnvironment& env_;
  const Options& options_;
  NodeFile& node_;
  Staging& staging_;
  StoreAccess& store_;
  const std::vector<std::string>& files_;
  StagedRestore restore_;
  std::unique_ptr<Callers> callers_;  // null with an elected lease, or without a port for other nodes
  Runtime::TimePoint listens_until_;
  NodeId id_;  // of a static primary, once it has tried to take the backup over
  int claims_lost_ = 0;
};

Result<BootstrapOutcome> NewNode::run(const BootstrapSettings& settings) {
  if (!options_.lease.elects() && options_.takes_peers) {
    // So a start that cannot have the port fails before it ends its predecessor's writes.
    callers_ = TRY(
        take_from_predecessor(env_.runtime, settings.predecessor_max, [&] { return Callers::listen(env_, options_); }));
    const int64_t listen_ms = std::min(options_.lease.reconnect_delay_ms + kCallMarginMs, kListenMaxMs);
    listens_until_ = env_.runtime.now() + std::chrono::milliseconds(options_.listen.port == 0 ? 0 : listen_ms);
  }
  env_.log.info(files_.empty() ? "this node is empty, and looks for data on other nodes and in the backup"
                               : "this node is new, and compares its files with the backup");
  BootstrapOutcome outcome = BootstrapOutcome::kSettled;
  const char* waits = files_.empty() ? "this empty node waits until it can tell what to start with"
                                     : "this new node waits until it can tell what to start with";
  const Status decided = store_.run({settings.is_cancelled}, waits, [&]() -> Status {
    outcome = TRY(options_.lease.is_in_bucket() ? attempt_bucket()
                  : options_.lease.elects()     ? attempt_elected()
                                                : attempt_static());
    return {};
  });
  if (decided.ok() && settings.fetched) settings.fetched(store_.reader().chain());
  if (decided.ok()) return outcome;
  if (options_.backup.restores_if_empty || restore_.has_begun() || store_.is_cancelled()) return decided.error();
  env_.log.warning("this new node does not continue the backup").error(decided.error());
  return BootstrapOutcome::kSettled;
}

// Without the databases that serve.exclude names.
Result<std::optional<BackupSummary>> NewNode::chosen_summary() {
  std::optional<BackupSummary> summary = TRY(store_.summary());
  if (!summary || summary->databases.empty()) TRY(check_nothing_to_bring_in());
  if (!summary) return summary;
  const FileChoice& choice = options_.program.serve.choice;
  for (const BackedUpDatabase& database : summary->databases) {
    if (choice.takes(database.name) || choice.excludes(database.name) || database.size_bytes == 0) continue;
    // Its file may have got another name, and the application would begin with an empty one.
    return Error(ErrorCode::kInvalid,
                 "the backup has the database '" + database.name +
                     "', which is not among this node's. Name its file too, or put it in serve.exclude, or give "
                     "this node a backup of its own");
  }
  std::erase_if(summary->databases, [&](const BackedUpDatabase& database) { return !choice.takes(database.name); });
  return summary;
}

// Whoever has brought the files in has them all.
Status NewNode::check_nothing_to_bring_in() {
  const FileChoice& choice = options_.program.serve.choice;
  const auto is_here = [this](const std::string& pattern) {
    return has_wildcard(pattern) || std::ranges::find(files_, fixed_path_of(pattern)) != files_.end();
  };
  if (!files_.empty() && std::ranges::all_of(choice.patterns, is_here)) return {};
  return store_.check_no_litestream(choice);
}

Result<BootstrapOutcome> NewNode::attempt_bucket() {
  const std::optional<BackupSummary> summary = TRY(chosen_summary());
  if (!summary) return begin_without_backup();
  TRY(stage(*summary));
  const Epoch own = node_.cluster() == summary->cluster ? node_.epoch() : Epoch();
  TRY(commit({.node = node_.node(), .cluster = summary->cluster, .epoch = std::max(summary->epoch, own)}));
  return BootstrapOutcome::kSettled;
}

Result<BootstrapOutcome> NewNode::attempt_elected() {
  const PeerSearch peers = TRY(search_peers(env_, options_, node_, store_.is_cancelled()));
  const auto leave_to = [this](const std::string& url) {
    env_.log.info("another node has data, so the backup is not restored").kv("url", url);
    return BootstrapOutcome::kLeftToPeers;
  };
  for (const PeerSearch::Holder& holder : peers.holders) {
    if (holder.has_been_live) return leave_to(holder.url);
  }
  const std::optional<BackupSummary> summary = TRY(chosen_summary());
  // The others may have restored this backup too, but when it had less. The election takes the newest.
  for (const PeerSearch::Holder& holder : peers.holders) {
    if (!summary || holder.cluster != summary->cluster) return leave_to(holder.url);
  }
  if (!summary) return begin_without_backup();
  const Staging::Identity identity = TRY(elected_identity(peers, *summary));
  TRY(stage(*summary));
  // With restored data this node would stand in for a cluster that lives, and that it only cannot reach.
  if (!peers.silent_primary.empty()) {
    return Error(ErrorCode::kUnavailable, peers.silent_primary + " still holds the lease, and does not answer");
  }
  TRY(commit(identity));
  if (identity.replaced_cluster != 0 && peers.empty_cluster != 0) {
    env_.log.warning("other nodes have begun a cluster without data: restart them too, with backup.restore-if-empty");
  }
  return BootstrapOutcome::kSettled;
}

Result<Staging::Identity> NewNode::elected_identity(const PeerSearch& peers, const BackupSummary& summary) {
  Staging::Identity identity{.node = node_.node(), .cluster = summary.cluster, .epoch = summary.epoch};
  if (node_.cluster() == summary.cluster) identity.epoch = std::max(summary.epoch, node_.epoch());
  identity.restored_epoch = promotion_epoch(identity.epoch, env_.clock, env_.random);
  // Nodes that have lost their disks, and were started without restoring, have begun a cluster of their own.
  for (const uint64_t cluster : {peers.empty_cluster, node_.cluster()}) {
    if (cluster != 0 && cluster != summary.cluster) identity.replaced_cluster = cluster;
  }
  const uint64_t leased = peers.lease_cluster;
  if (leased != 0 && leased != summary.cluster && leased != identity.replaced_cluster) {
    return Error(ErrorCode::kInvalid, "the backup is of cluster " + hex16(summary.cluster) +
                                          ", and the lease is of cluster " + hex16(leased) +
                                          ". Start a node of that cluster, or give the lease another key");
  }
  if (peers.replaced != NodeId() && peers.replaced != identity.node) {
    identity.node = derived_node_id(peers.replaced, env_.random);
  }
  return identity;
}

Result<BootstrapOutcome> NewNode::attempt_static() {
  const auto promoted_url = [this] { return callers_ ? callers_->promoted_url() : ""; };
  if (const std::string url = promoted_url(); !url.empty()) return follow(url);
  const std::optional<BackupSummary> summary = TRY(chosen_summary());
  if (summary) TRY(stage(*summary));
  TRY(store_.pause_until(listens_until_));
  if (const std::string url = promoted_url(); !url.empty()) return follow(url);
  if (summary) {
    TRY(take_over(*summary));
    return BootstrapOutcome::kSettled;
  }
  const std::vector<Callers::Replica> replicas = this->replicas();
  if (replicas.empty()) return begin_without_backup();
  return Error(
      ErrorCode::kInvalid,
      "there is no backup, and the replica at " + replicas[0].url +
          " may have the last copy of the data. Run 'litefs promote --force' there, and start this node as its "
          "replica. To begin without any data, stop that replica");
}

Status NewNode::stage(const BackupSummary& summary) {
  if (!restore_.has_begun()) {
    Result<FileMatches> matches = match_files(env_, options_, store_, summary, files_);
    if (!matches.ok() && matches.error().code() == ErrorCode::kDiverged && options_.backup.restores_if_empty) {
      return cannot_continue_backup(matches.error().message(), "that file, with its -wal or -journal,");
    }
    if (!matches.ok()) return matches.error();
    restore_.set_files(std::move(matches).value());
  }
  return restore_.bring_to(summary);
}

Result<BootstrapOutcome> NewNode::follow(const std::string& primary_url) {
  env_.log.info("another node has been made the primary, so the backup is not restored").kv("url", primary_url);
  TRY(node_.set_promoted(primary_url, configured_role(options_), Epoch()));
  return BootstrapOutcome::kLeftToPeers;
}

Result<BootstrapOutcome> NewNode::begin_without_backup() {
  env_.log
      .info(files_.empty() ? "there is no backup yet, so this node begins without data"
                           : "there is no backup yet, so this node begins with its files")
      .kv("url", options_.backup.url);
  return BootstrapOutcome::kSettled;
}

Status NewNode::take_over(const BackupSummary& summary) {
  // By this id the node takes back what its predecessor's replicas have beyond the backup.
  if (id_ == NodeId()) id_ = derived_node_id(summary.node, env_.random);
  const Epoch epoch = promotion_epoch(summary.epoch, env_.clock, env_.random);
  const Status claimed = store_.claim({summary.cluster, epoch, id_});
  if (!claimed.ok() && claimed.error().code() == ErrorCode::kDiverged && ++claims_lost_ <= kClaimsLostMax) {
    return Error(ErrorCode::kUnavailable, claimed.error().message());
  }
  TRY(claimed);
  const std::optional<BackupSummary> sealed = TRY(chosen_summary());
  TRY(restore_.bring_to(sealed.value_or(summary)));
  // The start of a static primary begins the next epoch.
  Staging::Identity identity{.node = id_, .cluster = summary.cluster, .epoch = Epoch{epoch.value - 1}};
  for (const Callers::Replica& replica : replicas()) {
    if (replica.cluster == summary.cluster) identity.replicas.push_back(replica.url);
  }
  return commit(identity);
}

Status NewNode::commit(const Staging::Identity& identity) {
  TRY(staging_.commit(identity));
  for (const std::string& name : files_) RestoreNote::remove(env_.files, options_.data_dir + "/db/" + name);
  restore_.tell_done();
  return {};
}

}  // namespace

Result<BootstrapOutcome> start_new_node(const BootstrapParts& parts, const std::vector<std::string>& files) {
  const std::unique_ptr<StoreAccess> store =
      TRY(StoreAccess::open(parts.env, parts.options.backup, parts.staging.scratch_directory()));
  return NewNode(parts, *store, files).run(parts.settings);
}

Error cannot_continue_backup(const std::string& why, const std::string& data) {
  return {ErrorCode::kInvalid, why +
                                   ", so this node's commits would not be backed up. To go on from the backup, move " +
                                   data + " away. To go on from this node's data, give backup.url a new prefix"};
}

}  // namespace litefs

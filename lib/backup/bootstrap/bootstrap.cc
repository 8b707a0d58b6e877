// 1. The data directory is locked, and found empty.
// 2. With an elected lease the other nodes are asked (peer_search.h). If one has data, nothing is restored. A static
//    primary knows no other node, so it listens for its replicas during the next step (callers.h).
// 3. The newest state of each database is fetched into a directory aside (staging.h).
// 4. A static primary takes the backup over, so that the store accepts nothing more from its predecessor, which may
// still
//    run. Then it repeats step 3 for what has changed. An elected primary does not need this: it has the lease.
// 5. One rename commits the restore, and the files are moved to their places.
//
// A crash before that rename leaves an empty node, whose next start begins anew. After it, the next start moves the
// rest. Steps 2 to 4 are repeated for as long as they fail in a way that may pass.
#include "backup/bootstrap/bootstrap.h"

#include <algorithm>
#include <atomic>
#include <optional>

#include "backup/bootstrap/callers.h"
#include "backup/bootstrap/peer_search.h"
#include "backup/bootstrap/staged_restore.h"
#include "backup/store/retrying_store.h"
#include "backup/write/claim.h"
#include "base/repeat_log.h"
#include "node/cluster/identity.h"
#include "node/cluster/start_checks.h"
#include "node/cluster/start_role.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kBootstrapLookEvery{20};
// After this long the log tells of a request that keeps failing.
constexpr std::chrono::milliseconds kBootstrapRequestMax{2000};
constexpr std::chrono::milliseconds kBootstrapPauseMin{100};
constexpr std::chrono::milliseconds kBootstrapPauseMax{5000};
// A static primary listens for as long as a replica may pause between two calls, and for this much more.
constexpr int64_t kCallMarginMs = 500;
constexpr int64_t kListenMaxMs = 10'000;
// How often other nodes may take the backup over just before this one.
constexpr int kClaimsLostMax = 3;

Error start_is_cancelled() { return Error(ErrorCode::kCancelled, "the start is cancelled"); }

template <class Take>
auto take_from_predecessor(Runtime& runtime, const BootstrapSettings& settings, Take take) -> decltype(take()) {
  for (const auto until = runtime.now() + settings.predecessor_max;; runtime.sleep_for(kBootstrapLookEvery)) {
    auto taken = take();
    if (taken.ok() || taken.error().code() != ErrorCode::kBusy || runtime.now() >= until) return taken;
  }
}

// Steps 2 to 5. They run on a thread of their own, so that the caller's can ask whether they are cancelled.
class Bootstrap {
 public:
  Bootstrap(const NodeEnvironment& environment, const Options& options, NodeFile& node, Staging& staging)
      : env_(environment),
        options_(options),
        node_(node),
        staging_(staging),
        store_env_{env_.files, env_.clock, env_.random, env_.runtime, env_.log, staging.scratch_directory()},
        repeats_(env_.log) {}

  Result<BootstrapOutcome> run(const BootstrapSettings& settings);

 private:
  Result<BootstrapOutcome> attempt_until_decided();
  Result<BootstrapOutcome> attempt_elected();
  Result<BootstrapOutcome> attempt_static();
  Result<std::optional<BackupSummary>> read_store();
  Result<BootstrapOutcome> follow(const std::string& primary_url);
  Result<BootstrapOutcome> begin_without_data();
  Status take_over(const BackupSummary& summary);
  Status commit(const Staging::Identity& identity);
  Status pause_until(Runtime::TimePoint until);

  const NodeEnvironment& env_;
  const Options& options_;
  NodeFile& node_;
  Staging& staging_;
  const BackupEnvironment store_env_;
  RepeatLog repeats_;
  std::shared_ptr<BackupReader> reader_;
  std::unique_ptr<ObjectStore> store_;  // for the takeover
  std::optional<StagedRestore> restore_;
  std::unique_ptr<Callers> callers_;  // null with an elected lease
  Runtime::TimePoint listens_until_;
  NodeId id_;  // of a static primary, once it has tried to take the backup over
  int claims_lost_ = 0;
  std::atomic<bool> is_cancelled_{false};
};

Result<BootstrapOutcome> Bootstrap::run(const BootstrapSettings& settings) {
  reader_ = TRY(BackupReader::create(store_env_, options_.backup, {.retries_max = kBootstrapRequestMax}));
  store_ = retrying_store(env_.runtime, TRY(open_object_store(store_env_, options_.backup)),
                          {.time_max = kBootstrapRequestMax});
  restore_.emplace(env_, *reader_, staging_, is_cancelled_);
  if (!options_.lease.elects()) {
    // So a start that cannot have the port fails before it ends its predecessor's writes.
    callers_ = TRY(take_from_predecessor(env_.runtime, settings, [&] { return Callers::listen(env_, options_); }));
    const int64_t listen_ms = std::min(options_.lease.reconnect_delay_ms + kCallMarginMs, kListenMaxMs);
    listens_until_ = env_.runtime.now() + std::chrono::milliseconds(options_.listen.port == 0 ? 0 : listen_ms);
  }
  env_.log.info("this node is empty, and looks for data on other nodes and in the backup");
  Result<BootstrapOutcome> outcome = start_is_cancelled();
  std::atomic<bool> has_ended{false};
  std::unique_ptr<Thread> thread = env_.runtime.start_thread("bootstrap", [&] {
    outcome = attempt_until_decided();
    has_ended = true;
  });
  while (!has_ended && !is_cancelled_) {
    env_.runtime.sleep_for(kBootstrapLookEvery);
    is_cancelled_ = settings.is_cancelled && settings.is_cancelled();
  }
  reader_->cancel();
  store_->cancel();
  thread.reset();
  if (is_cancelled_) return start_is_cancelled();
  return outcome;
}

Result<BootstrapOutcome> Bootstrap::attempt_until_decided() {
  for (auto pause = kBootstrapPauseMin;; pause = std::min(2 * pause, kBootstrapPauseMax)) {
    Result<BootstrapOutcome> outcome = options_.lease.elects() ? attempt_elected() : attempt_static();
    if (outcome.ok() || !is_transient(outcome.error()) || is_cancelled_) return outcome;
    repeats_
        .line(LogLevel::kWarning, "this empty node waits until it can tell what to start with", "bootstrap",
              error_code_name(outcome.error().code()), env_.clock.monotonic_ns() / 1'000'000)
        .error(outcome.error());
    TRY(pause_until(env_.runtime.now() + pause));
  }
}

Result<BootstrapOutcome> Bootstrap::attempt_elected() {
  const PeerSearch peers = TRY(search_peers(env_, options_, node_, is_cancelled_));
  const auto leave_to = [this](const std::string& url) {
    env_.log.info("another node has data, so the backup is not restored").kv("url", url);
    return BootstrapOutcome::kLeftToPeers;
  };
  for (const PeerSearch::Holder& holder : peers.holders) {
    if (holder.has_been_live) return leave_to(holder.url);
  }
  const std::optional<BackupSummary> summary = TRY(read_store());
  // The others may have restored this backup too, but when it had less. The election takes the newest.
  for (const PeerSearch::Holder& holder : peers.holders) {
    if (!summary || holder.cluster != summary->cluster) return leave_to(holder.url);
  }
  if (!summary) return begin_without_data();
  if (peers.lease_cluster != 0 && peers.lease_cluster != summary->cluster) {
    return Error(ErrorCode::kInvalid, "the backup is of cluster " + hex16(summary->cluster) +
                                          ", and the lease is of cluster " + hex16(peers.lease_cluster) +
                                          ". Start a node of that cluster, or give the lease another key");
  }
  TRY(restore_->bring_to(*summary));
  const NodeId id = peers.replaced == NodeId() ? node_.node() : derived_node_id(peers.replaced, env_.random);
  const Epoch promised = node_.cluster() == summary->cluster ? node_.epoch() : Epoch();
  TRY(commit({.node = id, .cluster = summary->cluster, .epoch = std::max(summary->epoch, promised)}));
  return BootstrapOutcome::kSettled;
}

Result<BootstrapOutcome> Bootstrap::attempt_static() {
  if (const std::string url = callers_->promoted_url(); !url.empty()) return follow(url);
  const std::optional<BackupSummary> summary = TRY(read_store());
  if (summary) TRY(restore_->bring_to(*summary));
  TRY(pause_until(listens_until_));
  if (const std::string url = callers_->promoted_url(); !url.empty()) return follow(url);
  if (summary) {
    TRY(take_over(*summary));
    return BootstrapOutcome::kSettled;
  }
  const std::vector<Callers::Replica> replicas = callers_->replicas();
  if (replicas.empty()) return begin_without_data();
  return Error(
      ErrorCode::kInvalid,
      "there is no backup, and the replica at " + replicas[0].url +
          " may have the last copy of the data. Run 'litefs promote --force' there, and start this node as its "
          "replica. To begin without any data, stop that replica");
}

// Nothing: the store has answered, and has no backup.
Result<std::optional<BackupSummary>> Bootstrap::read_store() {
  const Status refreshed = reader_->refresh();
  // A backup that was there a moment ago is not an empty one.
  if (!refreshed.ok() && refreshed.error().code() == ErrorCode::kNotFound && !restore_->has_begun()) {
    return std::optional<BackupSummary>();
  }
  TRY(refreshed);
  BackupSummary summary = reader_->summary();
  if (summary.damage.empty()) return std::optional(std::move(summary));
  return Error(ErrorCode::kCorrupt, "the newest part of the backup is damaged: " + summary.damage);
}

Result<BootstrapOutcome> Bootstrap::follow(const std::string& primary_url) {
  env_.log.info("another node has been made the primary, so the backup is not restored").kv("url", primary_url);
  TRY(node_.set_promoted(primary_url, configured_role(options_), Epoch()));
  return BootstrapOutcome::kLeftToPeers;
}

Result<BootstrapOutcome> Bootstrap::begin_without_data() {
  env_.log.info("there is no backup yet, so this node begins without data").kv("url", options_.backup.url);
  return BootstrapOutcome::kSettled;
}

Status Bootstrap::take_over(const BackupSummary& summary) {
  // By this id the node takes back what its predecessor's replicas have beyond the backup.
  if (id_ == NodeId()) id_ = derived_node_id(summary.node, env_.random);
  // As after a promotion: a predecessor that is started again and again must not reach this epoch.
  const Epoch epoch{summary.epoch.value + wire::kPromotionEpochs};
  const Status claimed = claim_backup(store_env_, options_.backup, *store_, {summary.cluster, epoch, id_});
  if (!claimed.ok() && claimed.error().code() == ErrorCode::kDiverged && ++claims_lost_ <= kClaimsLostMax) {
    return Error(ErrorCode::kUnavailable, claimed.error().message());
  }
  TRY(claimed);
  const std::optional<BackupSummary> sealed = TRY(read_store());
  TRY(restore_->bring_to(sealed.value_or(summary)));
  // The start of a static primary begins the next epoch.
  Staging::Identity identity{.node = id_, .cluster = summary.cluster, .epoch = Epoch{epoch.value - 1}};
  for (const Callers::Replica& replica : callers_->replicas()) {
    if (replica.cluster == summary.cluster) identity.replicas.push_back(replica.url);
  }
  return commit(identity);
}

Status Bootstrap::commit(const Staging::Identity& identity) {
  TRY(staging_.commit(identity));
  restore_->tell_done();
  return {};
}

Status Bootstrap::pause_until(Runtime::TimePoint until) {
  while (!is_cancelled_ && env_.runtime.now() < until) env_.runtime.sleep_for(kBootstrapLookEvery);
  return is_cancelled_ ? start_is_cancelled() : Status();
}

// Whether this node is empty, and may become a primary that has to begin with the backup.
Result<bool> wants_restore(const NodeEnvironment& environment, const Options& options, NodeFile& node) {
  if (!options.backup.restores_if_empty || !options.backup.is_on() || !options.candidate) return false;
  if (!options.lease.elects() && TRY(node.promoted(configured_role(options))).value_or(kSelf) != kSelf) return false;
  const std::string name = TRY(find_any_database(environment.files, options.data_dir));
  if (!name.empty() && node.cluster() == 0) {
    environment.log.warning("the backup is not restored, as this new node has a database").kv("database", name);
  }
  return name.empty();
}

}  // namespace

Result<BootstrapOutcome> bootstrap(const NodeEnvironment& environment, const Options& options,
                                   const BootstrapSettings& settings) {
  FileSystem& files = environment.files;
  // In this order, as another process may be moving restored files to their places.
  const bool may_restore = options.backup.restores_if_empty && !surely_has_database(files, options.data_dir);
  if (!may_restore && !is_restoring(files, options.data_dir)) return BootstrapOutcome::kSettled;
  TRY(check_data_path(files, options.data_dir));
  const std::unique_ptr<NodeFile> node = TRY(take_from_predecessor(
      environment.runtime, settings, [&] { return NodeFile::open(files, options.data_dir, environment.random); }));
  Staging staging(environment, options);
  if (TRY(staging.finish_committed())) {
    environment.log.info("a restore that was cut off is completed");
    return BootstrapOutcome::kSettled;
  }
  TRY(staging.discard());
  if (!TRY(wants_restore(environment, options, *node))) return BootstrapOutcome::kSettled;
  TRY(staging.begin());
  Result<BootstrapOutcome> outcome = Bootstrap(environment, options, *node, staging).run(settings);
  static_cast<void>(staging.discard().ok());  // the next start tries again
  if (outcome.ok()) return outcome;
  return outcome.error().with_context("backup.restore-if-empty");
}

bool is_restoring(FileSystem& files, const std::string& data_dir) { return Staging::is_there(files, data_dir); }

}  // namespace litefs

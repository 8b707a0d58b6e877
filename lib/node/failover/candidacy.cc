// 1. The node leaves its primary, finds its cluster, and stores the epoch.
// 2. It reads the sources that the decision waits for. A backup beside the lease is sealed first. Each node promises
//    the epoch first (repl/wire_cluster.h). So neither takes anything more from the former primary.
// 3. It fetches what another node has beyond this one.
// 4. It stores that it has all that this epoch begins with.
//
// A crash at any step leaves a replica, and an epoch in which nothing was written.
#include "node/failover/candidacy.h"

#include "base/check.h"
#include "base/planted_bug.h"
#include "node/authority/lineage.h"
#include "node/core/traces.h"

namespace litefs {
namespace {

// How long a round waits for a node that was in sync, and for the rest. The former primary is of the rest: it is
// mostly dead, or stands still. But when a whole cluster starts it is only slow, and may have its owner's change.
constexpr int64_t kInSyncAnswerMs = 1000;
constexpr int64_t kOtherAnswerMs = 150;
constexpr int64_t kRoundPauseMs = 100;

Error lease_is_gone() { return Error(ErrorCode::kCancelled, "the lease is gone"); }

}  // namespace

Result<Decision> Candidacy::run() {
  fetcher_.leave_primary();
  const uint64_t cluster = TRY(deliberate(Epoch())).cluster;
  terms_.cluster_id = cluster != 0 ? cluster : new_cluster_id(parts_.options.lease.cluster_id, parts_.env.random);
  TRY(parts_.join(terms_.cluster_id, terms_.epoch, parts_.node.node()));
  const EpochsSeen own = parts_.node.epochs();
  if (own.seen != terms_.epoch || own.seen_of != parts_.node.node()) {
    return Error(ErrorCode::kBusy, "this node has promised a higher epoch");
  }
  Decision decision = TRY(deliberate(terms_.epoch));
  for (const auto& [url, name] : decision.given_up) {
    parts_.env.log
        .warning("a replica's file was changed outside of litefs, and the cluster goes on without that change")
        .kv("database", name)
        .kv("replica", url)
        .kv("to_mend", "if it was meant, repeat it on the primary. 'litefs kept list' on that replica shows it");
  }
  if (parts_.options.lease.has_coordinator() && terms_.roster.has_quorum_commits) TRY(confirm_lease());
  TRY(act(decision));
  return decision;
}

// Gathers until the decision is to lead. `epoch`: to be promised by the other nodes; 0: none.
Result<Decision> Candidacy::deliberate(Epoch epoch) {
  std::vector<Witness> peers;
  const int64_t began_ms = now_ms();
  // A disk that has been in the cluster is not a missing one, also if the cluster has no database yet.
  const bool is_new = parts_.node.epochs().synced == Epoch();
  const std::string obstacle = is_new ? beginning_obstacle(parts_.env.files, parts_.options) : "";
  for (int rounds = 0;;) {
    Evidence evidence = parts_.own_evidence(Occasion::kElection, terms_.url);
    evidence.is_forced = terms_.is_forced;
    evidence.epoch = epoch;
    evidence.peers = peers;
    evidence.has_asked = rounds > 0;
    evidence.has_waited = has_waited_;
    evidence.lease = {.cluster = terms_.cluster_id, .roster = terms_.roster, .has_lost_note = has_lost_note_};
    evidence.lease.was_released = terms_.was_released;
    evidence.lease.resumable = terms_.resumable;
    evidence.lease.trace = terms_.trace;
    evidence.disk.beginning_obstacle = obstacle;
    evidence.backup = backup_;
    Decision decision = decide(evidence);
    if (decision.verb == Decision::Verb::kLead) return decision;
    if (decision.awaits(Decision::Source::kBackup) && backup_.trouble.empty()) {
      TRY(gather_backup());
    } else if (decision.awaits(Decision::Source::kNodes) &&
               (rounds == 0 || !has_waited_ || waits_for_busy_node(decision, began_ms))) {
      if (rounds > 0) parts_.access.wait(kRoundPauseMs, terms_.is_over);
      peers = TRY(ask(epoch, rounds == 0));
      if (++rounds > 1 && (terms_.is_forced || now_ms() - began_ms >= kPatienceMs)) has_waited_ = true;
    } else {
      // The next attempt is in a higher epoch. And a cluster that has data by now is not replaced.
      if (decision.verb == Decision::Verb::kFollow)
        TRY(parts_.join(terms_.cluster_id, decision.epoch, decision.leader.node));
      if (decision.verb == Decision::Verb::kRefuse && parts_.env.bucket)
        TRY(parts_.node.set_restored(parts_.node.restored_epoch(), 0));
      return decision.error();
    }
  }
}

// A new attempt would only need another epoch, and another promise of every node.
bool Candidacy::waits_for_busy_node(const Decision& decision, int64_t began_ms) {
  bool waits = is_node_busy_ && now_ms() - began_ms < kBusyNodeMaxMs;
  if (waits) parts_.access.run([&] { waits = terms_.may_wait(decision.reason); });
  return waits;
}

// A coordinator that was emptied or restored may have granted a lower epoch since. Its holder could replace a voter
// that has promised this one. A write to the coordinator after the promises shows that there is no such holder.
Status Candidacy::confirm_lease() {
  const auto stored = std::make_shared<std::optional<Status>>();
  LoopAccess& access = parts_.access;
  access.run([&] {
    if (terms_.is_over()) return;
    terms_.store_note({terms_.cluster_id, terms_.roster.text()}, [stored, &access](const Status& outcome) {
      *stored = outcome;
      access.notify();
    });
  });
  Status confirmed;
  access.wait(LoopAccess::kForEverMs, [&] {
    confirmed = stored->value_or(lease_is_gone());
    return stored->has_value() || terms_.is_over();
  });
  return confirmed;
}

Status Candidacy::act(const Decision& decision) {
  CHECK(decision.verb == Decision::Verb::kLead);
  // Only force may leave the voters of quorum commits unasked.
  CHECK(terms_.is_forced || decision.roster.has_quorum_commits == terms_.roster.has_quorum_commits || !parts_.elects());
  NodeFile& node = parts_.node;
  if (decision.begins_generation && node.restored_epoch() == Epoch()) {
    const Epoch first = first_epoch_of_generation(terms_.epoch, parts_.env.clock, parts_.env.random);
    TRY(parts_.reserve.lend([&] { return node.set_restored(first, node.replaced_cluster()); }));
    return Error(ErrorCode::kBusy, "it begins a new generation, which needs another epoch");
  }
  if (decision.waits_ms > 0 && parts_.access.wait(decision.waits_ms, terms_.is_over)) return lease_is_gone();
  for (const auto& [url, wanted] : decision.fetches) {
    if (PLANTED("no-fetch-at-election")) break;
    const Status fetched = fetcher_.fetch(url, wanted);
    if (fetched.ok()) continue;
    if (!insists() || fetched.error().code() == ErrorCode::kCancelled) return fetched.error();
    parts_.env.log.warning("this node goes on without what another one has").error(fetched.error());
  }
  if (!backup_.trouble.empty())
    parts_.env.log.warning("this node goes on from what the nodes have").kv("why", backup_.trouble);
  // A backup that is not there is begun only now, so that a failed attempt leaves none. And what was fetched stays
  // only if it leads on from the backup.
  if (parts_.env.bucket && (backup_.later_commits != Presence::kAbsent || !decision.fetches.empty())) {
    TRY(read_backup(backup_.is_damaged));
    if (backup_.epoch >= terms_.epoch && backup_.node != node.node()) {
      TRY(parts_.join(terms_.cluster_id, backup_.epoch, backup_.node));
      return Error(ErrorCode::kBusy, "another node has begun the backup");
    }
  }
  if (!parts_.elects()) return {};
  return parts_.reserve.lend([&] { return note_synced(parts_.store, node, terms_.epoch); });
}

// The first call finds out what the store has, and the second reads it. A failure is evidence too.
Status Candidacy::gather_backup() {
  if (!bucket_) {
    own_bucket_ = TRY(parts_.env.open_bucket());
    bucket_ = own_bucket_.get();
  }
  const bool is_known = backup_.presence != Presence::kUnknown;
  const auto look = [this]() -> Status {
    const BucketControl::Uploader last = TRY(bucket_->refresh());
    backup_ = {last.cluster != 0 ? Presence::kPresent : Presence::kAbsent, last.cluster, last.epoch, last.node,
               last.has_databases};
    return {};
  };
  const Status done = is_known ? read_backup(false) : look();
  if (done.ok() || done.error().code() == ErrorCode::kCancelled) return done;
  const ErrorCode code = done.error().code();
  if (code == ErrorCode::kBusy && !own_bucket_) return done;  // a database cannot change now
  backup_.trouble = done.error().message();
  backup_.is_damaged =
      own_bucket_ ? !bucket_->may_pass(done.error()) : code == ErrorCode::kCorrupt || code == ErrorCode::kNotFound;
  if (backup_.is_damaged) backup_.presence = Presence::kPresent;
  return {};
}

// The former primary may be frozen, and not dead. After the seal the store takes nothing from it.
Status Candidacy::read_backup(bool passes_over_damage) {
  if (parts_.env.bucket && backup_.later_commits != Presence::kAbsent) {
    const BucketControl::Uploader self{terms_.cluster_id, terms_.epoch, parts_.node.node()};
    const BucketControl::Uploader last = TRY(bucket_->seal(self, passes_over_damage));
    backup_.epoch = last.epoch;
    backup_.node = last.node;
    if (last.epoch != self.epoch || last.node != self.node || passes_over_damage) return {};
  }
  const auto goes_on = [this]() -> Status {
    bool is_over = false;
    parts_.access.run([&] { is_over = terms_.is_over(); });
    return is_over ? lease_is_gone() : Status();
  };
  TRY(bucket_->catch_up(parts_.store,
                        {.before_change = goes_on, .before_repair = [this] { return parts_.note_repair(); }}));
  backup_.later_commits = Presence::kAbsent;
  return {};
}

// The first round is the quick one.
Result<std::vector<Witness>> Candidacy::ask(Epoch epoch, bool is_first) {
  wire::Hello hello = question_of(parts_.node, wire::kKindSurvey);
  hello.epoch = epoch;
  hello.hostname = parts_.options.hostname;
  if (terms_.is_promoted) hello.url = terms_.url;
  std::unique_ptr<Inquiry> inquiry;
  LoopAccess& access = parts_.access;
  bool is_cold_start = false;
  access.run([&] {
    is_cold_start = !replica_.primary();
    inquiry = std::make_unique<Inquiry>(parts_.threads.loop, terms_.others(), hello, [&access] { access.notify(); });
  });
  const auto is_awaited = [&](const Witness& node) {
    const std::vector<Roster::Node>& known = terms_.roster.nodes;
    const auto is_it = [&](const Roster::Node& one) {
      return one.peer.url == node.url && one.is_in_sync && one.peer.node != terms_.roster.primary;
    };
    return node.is_waited_for && (!is_first || known.empty() || std::any_of(known.begin(), known.end(), is_it));
  };
  // No commit relies on the other nodes then. Those that answer at once may still have later ones than the backup.
  const bool is_brief = is_first && parts_.env.bucket && backup_.later_commits == Presence::kAbsent &&
                        !parts_.options.durability.waits_for_replicas();
  if (!access.wait(kOtherAnswerMs, [&] { return terms_.is_over() || inquiry->is_complete(); }) && !is_brief) {
    access.wait(!is_first || insists() ? kPatienceMs : kInSyncAnswerMs, [&] {
      return terms_.is_over() || std::none_of(inquiry->nodes().begin(), inquiry->nodes().end(), is_awaited);
    });
  }
  const Roster::Node* const last_primary = terms_.roster.find(terms_.roster.primary);
  if (is_cold_start && is_first && !is_brief && !insists() && last_primary) {
    const auto is_late = [&](const Witness& node) { return node.is_waited_for && node.url == last_primary->peer.url; };
    access.wait(kPatienceMs, [&] { return terms_.is_over() || std::ranges::none_of(inquiry->nodes(), is_late); });
  }
  Result<std::vector<Witness>> nodes = lease_is_gone();
  access.run([&] {
    if (!terms_.is_over()) nodes = inquiry->nodes();
    is_node_busy_ = inquiry->has_busy_node();
    inquiry.reset();
  });
  if (!nodes.ok() || !terms_.roster.nodes.empty() || !parts_.elects()) return nodes;
  // No roster names them. If this candidacy fails, the next must not go on without their data.
  for (const Witness& node : nodes.value()) {
    const bool is_peer = node.answer && node.answer->node != hello.node && node.answer->cluster_id == hello.cluster_id;
    const bool was_member = node.answer && node.answer->node != hello.node && node.answer->synced != Epoch();
    const bool is_needed = (is_peer && epoch != Epoch()) || (was_member && hello.cluster_id == 0);
    if (is_needed) static_cast<void>(parts_.node.note_replica(node.url).ok());
  }
  return nodes;
}

}  // namespace litefs

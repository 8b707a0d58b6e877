// 1. The node leaves its primary, and stores the epoch. If the lease is in the bucket, it seals the backup and takes
//    what that has. Where there is no backup, that comes after step 3, so that a failed attempt leaves none.
// 2. It asks the other nodes for their positions. Each promises the epoch first (repl/wire_cluster.h), so that the
//    former primary gets no more acknowledgements from it.
// 3. When enough have answered (survey.h), it fetches what one of them has beyond this node.
// 4. It stores that it has all that this epoch begins with.
//
// A crash at any step leaves a replica, and an epoch in which nothing was written.
#include "node/failover/candidacy.h"

#include "base/planted_bug.h"
#include "node/cluster/identity.h"
#include "node/core/bucket_control.h"

namespace litefs {
namespace {

// How long a round waits for a node that was in sync, and for the rest. The former primary is of the rest: it is
// mostly dead, or stands still.
constexpr int64_t kInSyncAnswerMs = 1000;
constexpr int64_t kOtherAnswerMs = 150;
constexpr int64_t kRoundPauseMs = 100;

Error lease_is_gone() { return Error(ErrorCode::kCancelled, "the lease is gone"); }

}  // namespace

Error other_cluster(uint64_t here, uint64_t there) {
  return Error(ErrorCode::kInvalid,
               "this node's data is of cluster " + hex16(here) + ", and the lease is of cluster " + hex16(there) +
                   ". To join that one, move this node's data.dir away. To go on from this data, give "
                   "it a lease of its own: another key, or other peers");
}

Result<Roster> Candidacy::run() {
  parts_.access.run([this] { replica_.leave(); });
  parts_.wait_applied(replica_);
  if (terms_.cluster_id == 0) terms_.cluster_id = TRY(find_cluster());
  if (!parts_.may_join(terms_.cluster_id)) return other_cluster(parts_.node.cluster(), terms_.cluster_id);
  TRY(parts_.join(terms_.cluster_id, terms_.epoch, parts_.node.node()));
  const EpochsSeen own = parts_.node.epochs();
  if (own.seen != terms_.epoch || own.seen_of != parts_.node.node()) {
    return Error(ErrorCode::kBusy, "this node has promised a higher epoch");
  }
  if (parts_.env.bucket && !terms_.roster.nodes.empty()) {
    const Result<BucketControl::Uploader> stored = parts_.env.bucket->refresh();
    lacks_backup_ = stored.ok() && stored.value().cluster == 0;
  }
  if (parts_.env.bucket && !lacks_backup_) TRY(catch_up_with_bucket());
  Status asked = ask_until_enough();
  if (!asked.ok() && asked.error().code() == ErrorCode::kUnavailable && take_stand_ins()) asked = Status();
  const bool is_empty = std::ranges::all_of(answers_, [](const SurveyAnswer& one) { return one.databases.empty(); });
  const bool lacks_nodes = !asked.ok() && asked.error().code() == ErrorCode::kUnavailable;
  if (lacks_nodes && !terms_.is_forced && is_empty && parts_.env.backup) {
    return asked.error().with_message(asked.error().message() + ", which is no database at all. To go on from the " +
                                      "backup, start empty with backup.restore-if-empty");
  }
  if (!asked.ok() && !(terms_.is_forced && lacks_nodes)) return asked.error();
  // The option is still set only if the start has left the backup alone, as another node had data (backup/bootstrap).
  if (parts_.options.backup.restores_if_empty && is_empty) {
    return Error(ErrorCode::kUnavailable,
                 "this node is empty, and the node that had data at its start does not answer. Start that node, or "
                 "start this one again, so that it restores the backup");
  }
  const Survey survey(terms_.roster, answers_);
  for (const auto& [url, wanted] : survey.to_fetch()) {
    if (PLANTED("no-fetch-at-election")) break;
    const Status fetched = fetch(url, wanted);
    if (fetched.ok()) continue;
    if (!terms_.is_forced || fetched.error().code() == ErrorCode::kCancelled) return fetched.error();
    parts_.env.log.warning("this node goes on without what another one has").error(fetched.error());
  }
  if (lacks_backup_) TRY(catch_up_with_bucket());
  if (parts_.options.lease.elects()) {
    TRY(parts_.reserve.lend([this] { return note_synced(parts_.store, parts_.node, terms_.epoch); }));
  }
  return asked.ok() ? terms_.roster : Roster();
}

// The first primary of a lease goes on with the data that there is, as after a change from the static lease.
Result<uint64_t> Candidacy::find_cluster() {
  const uint64_t own = parts_.node.cluster();
  if (const uint64_t stored = parts_.env.bucket ? TRY(parts_.env.bucket->refresh()).cluster : 0; stored != 0)
    return stored;
  const bool is_settled = !parts_.options.takes_peers ||
                          (own != 0 && (!parts_.options.lease.elects() || !parts_.primary.databases().empty()));
  // A coordinator names no other node: they are known when they dial this one.
  const bool may_know_all = parts_.options.lease.type == LeaseType::kRaft;
  for (const int64_t until_ms = now_ms() + kPatienceMs; !is_settled && now_ms() < until_ms;) {
    const std::vector<OtherNode> nodes = TRY(ask(question_of(parts_.node, wire::kKindSurvey)));
    const auto answers = [](const OtherNode& node) { return node.answer.has_value(); };
    for (const OtherNode& node : nodes) {
      if (!node.answer || node.answer->cluster_id == 0 || node.databases.empty()) continue;
      // This node does not know which one was the last primary.
      const auto silent = std::find_if_not(nodes.begin(), nodes.end(), answers);
      if (!may_know_all || terms_.is_forced || silent == nodes.end()) return node.answer->cluster_id;
      return Error(ErrorCode::kUnavailable,
                   "this node is new, and the newest transactions may be on " + silent->url +
                       " alone. Start that node, or go on without it by 'litefs promote --force'");
    }
    if (terms_.is_forced) break;
    if (may_know_all && std::all_of(nodes.begin(), nodes.end(), answers)) break;
    parts_.access.wait(kRoundPauseMs, terms_.is_over);
  }
  return own != 0 ? own : parts_.env.random.nonzero_u64();
}

// The former primary may be frozen, and not dead. After the seal the store takes nothing from it.
Status Candidacy::seal_backup(bool passes_over_damage) {
  const NodeId self = parts_.node.node();
  const BucketControl::Uploader uploader =
      TRY(parts_.env.bucket->seal({terms_.cluster_id, terms_.epoch, self}, passes_over_damage));
  if (uploader.epoch == terms_.epoch && uploader.node == self) return {};
  TRY(parts_.join(terms_.cluster_id, uploader.epoch, uploader.node));
  return Error(ErrorCode::kBusy, "the backup has seen epoch " + std::to_string(uploader.epoch.value));
}

Status Candidacy::catch_up_with_bucket() {
  Status done = seal_backup(false);
  if (done.ok()) {
    const Result<std::optional<Epoch>> caught_up = parts_.env.bucket->catch_up(parts_.store, {});
    if (caught_up.ok()) {
      has_backup_ = true;
      return {};
    }
    done = caught_up.error();
  }
  const ErrorCode code = done.error().code();
  if (code == ErrorCode::kCancelled || code == ErrorCode::kBusy) return done;
  const Error failure(ErrorCode::kUnavailable, "cannot catch up with the backup: " + done.error().message());
  if (code != ErrorCode::kCorrupt && code != ErrorCode::kNotFound) return failure;
  // The backup is damaged, so the nodes have to do, as with any other lease.
  const Status asked = ask_until_enough();
  if (!asked.ok() && asked.error().code() != ErrorCode::kUnavailable) return asked.error();
  const auto is_last_primary = [this](const SurveyAnswer& answer) { return answer.node == terms_.roster.primary; };
  const bool needs_primary = parts_.options.durability.has_backup_level() && terms_.roster.primary != NodeId();
  if (!terms_.is_forced && (!asked.ok() || (needs_primary && std::ranges::none_of(answers_, is_last_primary)))) {
    return failure.with_message(failure.message() +
                                ". Start the last primary, or go on from what is here by 'litefs promote --force'");
  }
  parts_.env.log.warning("this node goes on from what the nodes have").error(failure);
  return seal_backup(true);
}

Status Candidacy::ask_until_enough() {
  // No commit relies on the other nodes. Those that answer at once may still have later ones than the backup.
  const bool has_enough =
      has_backup_ && !terms_.roster.has_quorum_commits && !parts_.options.durability.waits_for_replicas();
  wire::Hello hello = question_of(parts_.node, wire::kKindSurvey);
  hello.epoch = terms_.epoch;
  hello.hostname = parts_.options.hostname;
  hello.url = terms_.url;
  for (const int64_t until_ms = now_ms() + kPatienceMs;; ++round_) {
    TRY(take_answers(TRY(ask(hello))));
    if (has_enough) return {};
    const Status enough = check_enough(terms_.roster);
    if (enough.ok() || (round_ > 0 && (terms_.is_forced || now_ms() >= until_ms))) return enough;
    parts_.access.wait(kRoundPauseMs, terms_.is_over);
  }
}

Status Candidacy::check_enough(const Roster& roster) const {
  // The lease's note has gone with the backup, so any voter may have been a later primary than `roster` names.
  std::string missing;
  for (const Roster::Node& node : roster.nodes) {
    const LeasePeer& peer = node.peer;
    const bool is_needed = lacks_backup_ && !roster.has_quorum_commits &&
                           (peer.node == roster.primary || (roster.is_voter(peer.node) && !peer.url.empty()));
    if (!is_needed || std::ranges::count(answers_, peer.node, &SurveyAnswer::node) != 0) continue;
    missing += (missing.empty() ? "" : ", ") + peer.hostname + (peer.url.empty() ? "" : " (" + peer.url + ")");
  }
  if (missing.empty()) return Survey(roster, answers_).check_enough(parts_.options.lease.type == LeaseType::kRaft);
  return Error(ErrorCode::kUnavailable,
               "the store has no backup, and the newest transactions may be on " + missing +
                   " alone. Start all nodes, or go on from what is here by 'litefs promote --force'");
}

// Goes on with nodes that have the data directories of those that do not answer, where these are enough.
bool Candidacy::take_stand_ins() {
  std::vector<NodeId> answering;
  for (const SurveyAnswer& answer : answers_) answering.push_back(answer.node);
  const std::optional<Roster> roster = with_stand_ins(terms_.roster, answering);
  if (!roster || !check_enough(*roster).ok()) return false;
  parts_.env.log.warning("nodes with copied, restored or moved data directories stand in for their originals");
  terms_.roster = *roster;
  // So this node writes only when the lease's note names it.
  for (Roster::Node& node : terms_.roster.nodes) node.is_in_sync = false;
  return true;
}

// The first round is the quick one.
Result<std::vector<OtherNode>> Candidacy::ask(const wire::Hello& hello) {
  std::unique_ptr<Inquiry> inquiry;
  LoopAccess& access = parts_.access;
  access.run([&] {
    inquiry = std::make_unique<Inquiry>(parts_.threads.loop, terms_.others(), hello, [&access] { access.notify(); });
  });
  const auto is_awaited = [this](const OtherNode& node) {
    const std::vector<Roster::Node>& known = terms_.roster.nodes;
    const auto is_it = [&](const Roster::Node& one) {
      return one.peer.url == node.url && one.is_in_sync && one.peer.node != terms_.roster.primary;
    };
    return node.is_waited_for && (round_ > 0 || known.empty() || std::any_of(known.begin(), known.end(), is_it));
  };
  const bool is_brief = has_backup_ && round_ == 0 && !parts_.options.durability.waits_for_replicas();
  if (!access.wait(kOtherAnswerMs, [&] { return terms_.is_over() || inquiry->is_complete(); }) && !is_brief) {
    access.wait(round_ > 0 || terms_.is_forced ? kPatienceMs : kInSyncAnswerMs, [&] {
      return terms_.is_over() || std::none_of(inquiry->nodes().begin(), inquiry->nodes().end(), is_awaited);
    });
  }
  Result<std::vector<OtherNode>> nodes = lease_is_gone();
  access.run([&] {
    if (!terms_.is_over()) nodes = inquiry->nodes();
    inquiry.reset();
  });
  return nodes;
}

Status Candidacy::take_answers(const std::vector<OtherNode>& nodes) {
  const NodeId self = parts_.node.node();
  answers_ = {parts_.own_answer()};
  for (const OtherNode& node : nodes) {
    if (!node.answer || node.answer->cluster_id != terms_.cluster_id || node.answer->node == self) continue;
    const wire::Welcome& there = *node.answer;
    // No roster names it. If this candidacy fails, the next must not go on without its data.
    if (terms_.roster.nodes.empty() && parts_.options.lease.elects())
      static_cast<void>(parts_.node.note_replica(node.url).ok());
    if (there.seen == terms_.epoch && there.seen_of == self) {
      answers_.push_back({there.node, node.url, there.synced, node.databases});
    } else if (there.seen >= terms_.epoch && parts_.options.lease.elects()) {
      TRY(parts_.join(terms_.cluster_id, there.seen, there.seen_of));
      return Error(ErrorCode::kBusy, "'" + there.hostname + "' has seen epoch " + std::to_string(there.seen.value));
    }
  }
  return {};
}

Status Candidacy::fetch(const std::string& url, const Positions& wanted) {
  parts_.env.log.info("fetching what another node has beyond this one").kv("from", url).kv("databases", wanted.size());
  std::set<std::string> names;
  for (const auto& [name, position] : wanted) names.insert(name);
  parts_.access.run([&] { replica_.fetch(url, names); });
  bool is_over = false, is_done = false;
  std::string why;
  parts_.access.wait(LoopAccess::kForEverMs, [&] {
    is_over = terms_.is_over();
    is_done = replica_.has_caught_up();
    if (!is_over && !is_done && replica_.still_ms() < kPatienceMs) return false;
    const std::map<std::string, std::string> troubles = replica_.troubles();
    why = troubles.empty() ? replica_.connector_status().last_error : troubles.begin()->second;
    replica_.leave();
    return true;
  });
  if (is_over) return lease_is_gone();
  parts_.wait_applied(replica_);
  for (const auto& [name, position] : wanted) {
    const std::shared_ptr<Database> database = parts_.store.find(name);
    const Position here = database ? database->info().received : Position();
    // A former primary's application may have committed since.
    if (here == position || (is_done && position.epoch.value != 0 && position.before(here))) continue;
    return Error(ErrorCode::kUnavailable,
                 "'" + name + "' is newer at " + url + ", and cannot be fetched" + (why.empty() ? "" : ": " + why));
  }
  return {};
}

}  // namespace litefs

// A decision about leading asks four questions in turn, and the first that has an objection answers:
//
//   check_cluster()    Are the disk, the configuration, the lease and the backup of one cluster?
//   find_leader()      Does a source know of a later primary?
//   check_beginning()  If no primary has left a roster: may a cluster begin here?
//   check_sources()    Have enough sources answered to find every confirmed write?
#include "node/authority/decide.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/planted_bug.h"
#include "node/authority/claims.h"
#include "node/authority/disk.h"
#include "node/authority/lineage.h"
#include "node/authority/outage.h"
#include "node/authority/voter_durability.h"

namespace litefs {
namespace {

using Verb = Decision::Verb;
using Source = Decision::Source;
using Objection = std::optional<Decision>;

constexpr const char* kOrForce = ", or go on from what is here by 'litefs promote -force'";
constexpr const char* kMayHaveData = "other nodes may have data";
constexpr const char* kIsNamed = "the configuration, or the last promotion, names it";
constexpr const char* kMustExist = "cluster.id says that the cluster exists, and no data of it is found";
constexpr const char* kIsOlderCopy =
    "its data.dir is an older copy. Give a clone its own backup.url. To go on from the backup, start with an empty "
    "data.dir and backup.restore-if-empty. To go on from this node's data, stop the original and run 'litefs promote "
    "-force' here";

// An orderly stop and a start within this time are a restart or a deploy, in which replicas may start last.
constexpr int64_t kRestartMaxMs = 600'000;

void add_name(std::string& names, const std::string& name) { names += (names.empty() ? "" : ", ") + name; }

class Deliberation {
 public:
  explicit Deliberation(const Evidence& evidence) : e_(evidence) {
    plan_.cluster = find_cluster();
    plan_.roster = e_.lease.roster;
    plan_.epoch = e_.epoch;
    heard_.push_back(&e_.self);
    for (const Witness& peer : e_.peers) {
      if (offers_data(peer)) heard_.push_back(&peer);
    }
  }

  Decision run() {
    for (const auto question : {&Deliberation::check_cluster, &Deliberation::find_leader,
                                &Deliberation::check_beginning, &Deliberation::check_sources}) {
      if (Objection objection = (this->*question)()) return *std::move(objection);
    }
    // With an elected lease every node starts as a replica.
    if (elects_ && (is(Occasion::kRestore) || is(Occasion::kStart))) return answer(Verb::kFollow, plan_.reason);
    Ranking ranking = rank(e_.lease.roster);
    plan_.fetches = std::move(ranking.fetches);
    plan_.given_up = std::move(ranking.given_up);
    return plan_;
  }

 private:
  bool is(Occasion occasion) const { return e_.occasion == occasion; }
  bool has_history() const { return e_.self.holdings == Holdings::kHistory; }
  bool anybody(Holdings least) const {
    return std::ranges::any_of(heard_, [&](const Witness* witness) { return witness->holdings >= least; });
  }
  bool must_exist() const { return options_.lease.cluster_id != 0 && options_.lease.first_data.empty(); }
  // The lease was elected until this start.
  bool leaves_elections() const { return !elects_ && !e_.lease.roster.nodes.empty(); }

  Decision answer(Verb verb, std::string reason) const {
    Decision decision = plan_;
    decision.verb = verb;
    decision.reason = std::move(reason);
    return decision;
  }
  Decision wait_for(Source source, std::string reason) const {
    Decision decision = answer(Verb::kWait, std::move(reason));
    decision.awaited = source;
    return decision;
  }
  Decision wait_for_backup() const {
    return wait_for(Source::kBackup, "cannot catch up with the backup: " + backup_.trouble);
  }
  Decision follow(LeasePeer leader, Epoch epoch, std::string reason) const {
    Decision decision = answer(Verb::kFollow, std::move(reason));
    decision.leader = std::move(leader);
    decision.epoch = epoch;
    return decision;
  }
  // Rule 4: after the short wait, force goes on without the nodes that `reason` names.
  Objection wait_unless_forced(const std::string& reason) {
    if (!e_.is_forced || !e_.has_waited) return wait_for(Source::kNodes, reason);
    plan_.reason = "it was forced to, although " + reason.substr(0, reason.find(". "));
    // Any other lease stores its last epoch, so the next one is the highest anyway.
    if (options_.lease.type == LeaseType::kRaft) plan_.begins_generation = true;
    plan_.roster = Roster();
    return {};
  }

  Ranking rank(const Roster& roster) const {
    const auto named = std::ranges::find(heard_, options_.lease.first_data, &Witness::url);
    const bool is_named = named != heard_.end() && !options_.lease.first_data.empty();
    return rank_copies(roster, heard_, e_.is_forced ? &e_.self : is_named ? *named : nullptr);
  }

  uint64_t find_cluster() const;
  bool offers_data(const Witness& peer) const;
  bool knows_later_primary(const Witness& peer) const;
  Objection check_cluster();
  Objection find_leader();
  Objection check_beginning();
  Objection check_first_sources();
  Objection check_first_data(const std::vector<const Witness*>& silent);
  Objection check_sources();
  Objection check_restore();
  Objection check_static_start();
  Objection check_last_followers();
  Objection check_promotion();
  Objection check_election();
  Objection check_former_application();
  Objection check_durability();
  Objection check_upload();
  bool backup_has_all_confirmed() const;
  std::string missing_nodes(const Roster& roster) const;
  std::string missing_voter(const Roster& roster) const;
  std::string missing_beside_store(const Roster& roster) const;

  const Evidence& e_;
  const Options& options_ = e_.options;
  const BackupEvidence& backup_ = e_.backup;
  const wire::Welcome& self_ = *e_.self.answer;
  const bool elects_ = options_.lease.elects();
  const bool is_in_bucket_ = options_.lease.is_in_bucket();
  Decision plan_;
  std::vector<const Witness*> heard_;  // this node first
};

// Data keeps its cluster. Only where there is none does the configuration name it.
uint64_t Deliberation::find_cluster() const {
  const bool goes_by_backup = is(Occasion::kRestore) ? !has_history() : is_in_bucket_ && backup_.has_databases;
  if (is(Occasion::kElection) && e_.lease.cluster != 0) return e_.lease.cluster;
  if (goes_by_backup && backup_.cluster != 0) return backup_.cluster;
  if (self_.cluster_id != 0 && (e_.self.holdings != Holdings::kNothing || !elects_)) return self_.cluster_id;
  for (const Witness& peer : e_.peers) {
    const bool has_cluster = peer.answer && peer.answer->cluster_id != 0 && peer.holdings != Holdings::kNothing;
    if (has_cluster && is(Occasion::kElection)) return peer.answer->cluster_id;
  }
  if (is_in_bucket_ && backup_.cluster != 0) return backup_.cluster;
  return must_exist() ? options_.lease.cluster_id : self_.cluster_id;
}

bool Deliberation::offers_data(const Witness& peer) const {
  if (!peer.answer || peer.answer->node == self_.node) return false;
  const wire::Welcome& there = *peer.answer;
  if (is(Occasion::kElection) && e_.epoch == Epoch()) return true;
  if (there.cluster_id != plan_.cluster) return false;
  // Only a node that has promised takes nothing more from the former primary.
  if (is(Occasion::kElection)) return (there.seen == e_.epoch && there.seen_of == self_.node) || PLANTED("no-promise");
  // A replica that has followed a node which was primary by mistake has nothing that this primary has lost.
  return leaves_elections() || share_a_disk(self_.node, there.seen_of);
}

Objection Deliberation::check_cluster() {
  const uint64_t own = self_.cluster_id, cluster = plan_.cluster, configured = options_.lease.cluster_id;
  if (must_exist() && !is_named_by(cluster, configured)) {
    return answer(Verb::kRefuse, "cluster.id is " + hex16(configured) +
                                     ", and the data that this node has found is of " + "cluster " + hex16(cluster) +
                                     ". Correct cluster.id, data.dir or backup.url");
  }
  if (is(Occasion::kElection) && own != 0 && own != cluster && e_.self.holdings != Holdings::kNothing)
    return answer(Verb::kRefuse, other_cluster_text(own, cluster));
  const bool needs_backup = is_in_bucket_ || (is(Occasion::kRestore) && options_.backup.restores_if_empty);
  if (!needs_backup || backup_.cluster == 0 || backup_.cluster == cluster || cluster == 0) return {};
  // A cluster that has never had a database gives way to one that has.
  if (is_in_bucket_ && !backup_.has_databases) {
    plan_.replaces = backup_.cluster;
    return {};
  }
  return answer(Verb::kRefuse, cannot_continue_backup_text("the backup is of cluster " + hex16(backup_.cluster) +
                                                               ", and this node's data of cluster " + hex16(cluster),
                                                           "the content of " + options_.data_dir +
                                                               (elects_ ? " on each node with this error" : "")));
}

bool Deliberation::knows_later_primary(const Witness& peer) const {
  const wire::Welcome& there = *peer.answer;
  const bool leads = there.epoch != Epoch();
  if (is(Occasion::kRestore)) {
    if (elects_) return peer.holdings != Holdings::kNothing && (leads || there.synced != Epoch());
    return leads || (!peer.promoted.empty() && !is_later_generation(backup_.epoch, there.seen));
  }
  if (there.cluster_id != plan_.cluster || there.node == self_.node) return false;
  if (is(Occasion::kElection)) return elects_ && e_.epoch != Epoch() && there.seen >= e_.epoch && !offers_data(peer);
  if (!is(Occasion::kStart)) return false;
  // The static primary's epoch rises at each of its starts, so only a new generation shows a successor. A replica may
  // have followed this very node in it, whose disk has gone back since.
  if (!leads) return !leaves_elections() && !offers_data(peer) && is_later_generation(there.seen, self_.seen);
  const bool is_original = is_derived_from(self_.node, there.node) && there.epoch >= self_.seen;
  return is_original || is_later_generation(there.epoch, self_.seen);
}

Objection Deliberation::find_leader() {
  const bool is_superseded = backup_.epoch > e_.epoch || (backup_.epoch == e_.epoch && backup_.node != self_.node);
  const bool is_fenced_by_backup = is(Occasion::kUpload) || (is(Occasion::kElection) && is_in_bucket_);
  if (is_fenced_by_backup && e_.epoch != Epoch() && is_superseded) {
    const std::string reason = "the backup has seen epoch " + std::to_string(backup_.epoch.value);
    // A clone that merely starts must not stop its original. If it has committed, check_upload() refuses the next run.
    const bool is_by_own_clone = !elects_ && e_.is_displaced && is_derived_from(backup_.node, self_.node) &&
                                 !is_later_generation(backup_.epoch, e_.epoch);
    const bool is_by_twin = !elects_ && backup_.epoch == e_.epoch && share_a_disk(self_.node, backup_.node);
    if (is(Occasion::kUpload) && ((e_.is_forced && (elects_ || is_by_twin)) || is_by_own_clone)) {
      plan_.epoch = Epoch{backup_.epoch.value + 1};
      return answer(Verb::kLead, "it takes the backup back, although " + reason);
    }
    // A node of this cluster begins a generation only by force. Any other node may be a test on the wrong backup, which
    // must not stop this cluster.
    const bool is_stranger = !e_.lease.roster.find(backup_.node);
    if (is(Occasion::kUpload) && elects_ && is_later_generation(backup_.epoch, e_.epoch) && is_stranger)
      return answer(Verb::kRefuse, reason);
    if (is_by_twin) return answer(Verb::kRefuse, reason + " of another run of this node: " + kIsOlderCopy);
    return follow({.node = backup_.node}, backup_.epoch, reason);
  }
  if (is(Occasion::kElection) && e_.epoch != Epoch() && is_later_generation(e_.disk.overtaken_by, e_.epoch)) {
    if (!e_.is_forced) return answer(Verb::kRefuse, kSupersededText);
    plan_.begins_generation = true;
  }
  const Witness* latest = nullptr;
  const auto order = [](const Witness& peer) { return std::pair(peer.answer->seen, peer.answer->epoch); };
  for (const Witness& peer : e_.peers) {
    if (peer.answer && knows_later_primary(peer) && (!latest || order(peer) > order(*latest))) latest = &peer;
  }
  if (!latest) return {};
  // A replica sends its callers on to its primary.
  const wire::Welcome& there = *latest->answer;
  return follow({there.seen_of, there.hostname, latest->promoted.empty() ? latest->url : latest->promoted}, there.seen,
                "'" + there.hostname + "' has seen epoch " + std::to_string(there.seen.value));
}

Objection Deliberation::check_beginning() {
  if (is(Occasion::kStart) && !elects_ && self_.cluster_id == 0 && !has_history()) {
    const std::string obstacle =
        must_exist() ? std::string(kMustExist) + ". Restore its backup" : e_.disk.beginning_obstacle;
    if (!obstacle.empty()) return answer(Verb::kRefuse, obstacle + ", or remove the section cluster to begin anew");
  }
  if (!is(Occasion::kElection)) return {};
  if (!elects_) return plan_.cluster != 0 || e_.has_asked ? Objection() : wait_for(Source::kNodes, kMayHaveData);
  if (is_in_bucket_ && backup_.presence == Presence::kUnknown) return wait_for_backup();
  const Roster& roster = e_.lease.roster;
  if (is_late_with_files(roster, e_.self.url, self_.seen, e_.self.databases) && !e_.is_forced)
    return answer(Verb::kRefuse, late_files_text(e_.self.url));
  const bool knows_cluster = has_history() && !e_.is_restored && self_.cluster_id != 0;
  if (!roster.nodes.empty() || roster.primary != NodeId() || knows_cluster || (is_in_bucket_ && backup_.has_databases))
    return {};
  if (!e_.has_asked) return wait_for(Source::kNodes, kMayHaveData);
  return check_first_sources();
}

// This node is the first primary of a lease, and has no history of its own, or only a restored one.
Objection Deliberation::check_first_sources() {
  const LeaseOptions& lease = options_.lease;
  // Only raft knows all nodes. With a coordinator they are known when they dial this one.
  const bool knows_all = lease.type == LeaseType::kRaft;
  std::vector<const Witness*> silent;
  std::string names;
  for (const Witness& peer : e_.peers) {
    const auto is_unread = [](const wire::DatabaseHeld& held) { return held.position == Position(); };
    if (peer.answer && std::ranges::none_of(peer.databases, is_unread)) continue;
    silent.push_back(&peer);
    add_name(names, peer.url);
  }
  const bool found_history = anybody(Holdings::kHistory);
  const auto source = std::ranges::find(heard_, lease.first_data, &Witness::url);
  const bool names_source = !found_history && lease.first_data.starts_with("http");
  const bool has_source = names_source && source != heard_.end() && (*source)->holdings != Holdings::kNothing &&
                          std::ranges::count(silent, *source) == 0;
  const bool needs_all = lease.cluster_id != 0 || (found_history && !e_.is_restored);
  const auto knows_voters = [](const Witness* peer) { return peer->answer->synced != Epoch(); };
  const auto veteran = std::find_if(heard_.begin() + 1, heard_.end(), knows_voters);
  std::string missing;
  if (!knows_all && veteran != heard_.end()) {
    missing = "the lease has lost the list of voters, which " + (*veteran)->url + " still has. Let such a node lead";
  } else if (must_exist() && !found_history) {
    missing = std::string(kMustExist) + ". Start a node that has it";
  } else if (!e_.disk.beginning_obstacle.empty() && !found_history) {
    missing = e_.disk.beginning_obstacle;
  } else if (!e_.lease.trace.empty() && !anybody(Holdings::kFiles)) {
    missing = "this node is empty, and " + e_.lease.trace;
  } else if (names_source && !has_source) {
    missing = "the first data is to come from " + lease.first_data +
              " (cluster.first-data), which has shown none. Start that node with its databases";
  } else if (knows_all && !silent.empty() && needs_all && !PLANTED("silent-is-empty")) {
    missing = "this node is new, and the newest transactions may be on " + names + " alone. Start every node once";
  }
  if (Objection waits = missing.empty() ? Objection() : wait_unless_forced(missing + kOrForce)) return waits;
  const bool may_hear_more = knows_all ? !silent.empty() : !found_history && options_.takes_peers;
  if (may_hear_more && !has_source && !e_.has_waited) return wait_for(Source::kNodes, kMayHaveData);
  return found_history ? Objection() : check_first_data(knows_all ? silent : std::vector<const Witness*>());
}

// Nobody that has answered has a history, so the cluster begins with the files that there are.
Objection Deliberation::check_first_data(const std::vector<const Witness*>& silent) {
  const Ranking ranking = rank(Roster());
  if (!ranking.rival_files.empty()) {
    return answer(Verb::kRefuse, "the nodes bring different data: " + ranking.rival_files +
                                     ". Run 'litefs promote -force' on the node whose files are to count; the others "
                                     "keep theirs ('litefs kept list')");
  }
  if (plan_.reason.empty()) plan_.reason = "it has begun the cluster";
  for (const Witness* peer : silent) plan_.roster.latecomers.push_back({peer->url});
  if (!silent.empty()) plan_.roster.first_data = digest_of(ranking.winners);
  if (options_.lease.has_coordinator() && ranking.winners.empty())
    plan_.roster.latecomers.push_back({Roster::kAnyLatecomer});
  return {};
}

Objection Deliberation::check_sources() {
  switch (e_.occasion) {
    case Occasion::kRestore: return has_history() ? Objection() : check_restore();
    case Occasion::kStart: return elects_ ? Objection() : check_static_start();
    case Occasion::kPromotion: return e_.is_forced ? Objection() : check_promotion();
    case Occasion::kElection: return e_.epoch == Epoch() ? Objection() : check_election();
    case Occasion::kUpload: return check_upload();
    default: return {};
  }
}

// This node has no history. It takes the backup's unless other nodes have data.
Objection Deliberation::check_restore() {
  if (!e_.lease.trouble.empty()) return wait_for(Source::kLease, "the lease cannot be read: " + e_.lease.trouble);
  for (const Witness& peer : e_.peers) {
    if (!peer.refusal.empty())
      return wait_for(Source::kNodes, peer.url + " runs, and does not tell what it has: " + peer.refusal);
  }
  if (backup_.presence == Presence::kUnknown && !PLANTED("unknown-backup-is-empty")) return wait_for_backup();
  const bool is_there = backup_.presence == Presence::kPresent;
  uint64_t empty_cluster = self_.cluster_id;
  for (const Witness& peer : e_.peers) {
    if (!peer.answer) continue;
    if (peer.holdings == Holdings::kNothing && peer.answer->cluster_id != 0) empty_cluster = peer.answer->cluster_id;
    // Peers may have restored this backup too, but when it had less. The election takes the newest.
    if (peer.holdings == Holdings::kNothing || (is_there && (!elects_ || peer.answer->cluster_id == backup_.cluster)))
      continue;
    if (elects_) return follow({.url = peer.url}, Epoch(), "another node has data");
    return answer(Verb::kRefuse, "there is no backup, and the replica at " + peer.url +
                                     " may have the last copy of the data. Run 'litefs promote -force' there, and "
                                     "start this node as its replica. To begin without any data, stop that replica");
  }
  const bool is_wanted = options_.backup.restores_if_empty || e_.self.holdings == Holdings::kFiles;
  plan_.restores = is_there && is_wanted;
  if (!elects_ && !e_.has_waited) return wait_for(Source::kNodes, "replicas may call");
  if (backup_.has_databases && !is_wanted) {
    return answer(Verb::kRefuse, "this node is empty, and would begin a second cluster beside the backup of cluster " +
                                     hex16(backup_.cluster) +
                                     ". To go on from the backup, set backup.restore-if-empty. To begin without data, "
                                     "give backup.url a new prefix");
  }
  if (!plan_.restores || is_in_bucket_) return {};
  plan_.begins_generation = true;
  if (!elects_) {
    // By this id the node takes back what its predecessor's replicas have beyond the backup.
    plan_.stands_for = backup_.node;
    if (!e_.peers.empty() || !options_.durability.waits_for_replicas() || !options_.takes_peers) return {};
    return wait_for(Source::kNodes,
                    "commits wait for replicas, so the backup may lack confirmed ones. Start a replica");
  }
  if (empty_cluster != backup_.cluster) plan_.replaces = empty_cluster;
  if (e_.lease.cluster != 0 && e_.lease.cluster != backup_.cluster && e_.lease.cluster != plan_.replaces) {
    plan_.restores = false;
    return answer(Verb::kRefuse, "the backup is of cluster " + hex16(backup_.cluster) +
                                     ", and the lease is of cluster " + hex16(e_.lease.cluster) +
                                     ". Start a node of that cluster, or give the lease another key");
  }
  // With restored data this node stands in for the one that had its URL, where that one counts; else for the primary.
  const Roster& roster = e_.lease.roster;
  plan_.stands_for = roster.primary;
  for (const Roster::Node& node : roster.nodes) {
    const bool counts = roster.has_quorum_commits ? roster.is_voter(node.peer.node) : node.is_in_sync;
    if (node.peer.url == e_.self.url && counts) plan_.stands_for = node.peer.node;
  }
  const auto holder = std::ranges::find(e_.peers, e_.lease.holder, &Witness::url);
  if (holder == e_.peers.end() || holder->answer) return {};
  return wait_for(Source::kNodes, holder->url + " still holds the lease, and does not answer");
}

// No write is confirmed without the static primary, so it needs no other data, unless the lease was elected.
Objection Deliberation::check_static_start() {
  plan_.reason = kIsNamed;
  for (const Witness& peer : e_.peers) {
    if (!peer.refusal.empty())
      plan_.reason += ". " + peer.url + " refused it at its start, and may have been promoted: " + peer.refusal;
  }
  if (Objection waits = check_last_followers()) return waits;
  const Roster& roster = e_.lease.roster;
  const auto answers = [&](NodeId node) {
    return std::ranges::any_of(heard_, [&](const Witness* witness) { return witness->answer->node == node; });
  };
  const auto is_self = [&](const Roster::Node& node) { return node.peer.node == self_.node; };
  plan_.begins_generation = !std::ranges::all_of(roster.nodes, is_self);
  plan_.roster = Roster();
  if (!plan_.begins_generation) return {};
  // The epoch of this start is taken from the clock, and would outrank all that the other nodes elect from now on.
  for (const Witness* witness : heard_) {
    if (witness == &e_.self || (witness->answer->epoch == Epoch() && witness->answer->durability.empty())) continue;
    return answer(Verb::kRefuse, "the node at " + witness->url +
                                     " still has the elected lease. To change the lease, stop all nodes, set "
                                     "'lease.type: static' on each, and start the primary last");
  }
  // A primary that has crashed cannot know whether the others have elected a successor.
  const bool has_majority = roster.voters.empty() ? self_.seen_of == self_.node : is_majority(roster.voters, answers);
  if (heard_.size() > e_.peers.size() || (has_majority && (e_.has_waited || self_.seen_of == self_.node))) return {};
  return wait_for(Source::kNodes,
                  "another node may have been elected since this node ran, and may have later commits. Start the other "
                  "nodes first; or remove " +
                      options_.data_dir + "/roster to go on from what is here");
}

// A replica that is silent may have been promoted, or be gone for good. So the wait for it has a limit.
Objection Deliberation::check_last_followers() {
  const LastFollowers& last = e_.disk.followers;
  if (last.stopped_wall_ms != 0 && e_.disk.started_wall_ms - last.stopped_wall_ms < kRestartMaxMs) return {};
  std::string silent;
  for (const LeasePeer& follower : last.peers) {
    const auto is_it = [&](const Witness& peer) {
      return peer.answer && (peer.url == follower.url || share_a_disk(peer.answer->node, follower.node));
    };
    if (std::ranges::none_of(e_.peers, is_it)) add_name(silent, follower.url);
  }
  if (silent.empty()) return {};
  const std::string doubt = "there is no answer from " + silent + ", which may have been promoted meanwhile";
  if (!e_.has_waited) {
    return wait_for(Source::kNodes, doubt + ". This node takes writes after an answer, or after lease.replica-wait. " +
                                        "Start the replicas" + kOrForce);
  }
  plan_.reason += ", although " + doubt;
  return {};
}

// The static lease has no fence, so without force the primary must have stopped, and have no successor.
Objection Deliberation::check_promotion() {
  for (const Witness& peer : e_.peers) {
    const bool answers = peer.answer && peer.answer->cluster_id == plan_.cluster;
    if (answers && peer.answer->epoch != Epoch()) {
      return answer(Verb::kFollow, "the primary, " + peer.url +
                                       ", answers, but this node does not follow it: 'litefs status' says why. "
                                       "'litefs promote -force' takes over at once");
    }
    if (peer.url == e_.lease.holder || (answers && peer.answer->seen <= self_.seen)) continue;
    return wait_for(Source::kNodes, "the replica at " + peer.url +
                                        (answers ? " has followed a newer primary than this node"
                                                 : " cannot be reached, and may have been made the primary") +
                                        ". Start the newest primary" + kOrForce);
  }
  if (e_.has_last_primarys_end) return {};
  return wait_for(Source::kNodes, "the primary, " + e_.lease.holder +
                                      ", cannot be reached, and may have committed what this node does not have, as "
                                      "where applications had databases open when it stopped. Start it, and promote "
                                      "this node when it follows" +
                                      kOrForce);
}

// A backup that another node has begun, and has not filled yet, vouches for nothing.
bool Deliberation::backup_has_all_confirmed() const {
  if (backup_.presence != Presence::kPresent || backup_.is_damaged || backup_.cluster != plan_.cluster) return false;
  const auto is_older = [&](const wire::DatabaseHeld& held) {
    return held.position.epoch != Epoch() && held.position.epoch < backup_.epoch;
  };
  return backup_.has_databases || backup_.node == self_.node || std::ranges::none_of(e_.self.databases, is_older);
}

Objection Deliberation::check_election() {
  const bool is_tried = !backup_.trouble.empty();
  if (is_in_bucket_ ? backup_has_all_confirmed() : e_.is_forced && !elects_ && options_.durability.has_backup_level()) {
    const bool may_be_read = backup_.presence == Presence::kUnknown || backup_.cluster == plan_.cluster;
    if (backup_.later_commits != Presence::kAbsent && may_be_read && (is_in_bucket_ || !is_tried))
      return wait_for_backup();
  }
  if (!e_.has_asked) return wait_for(Source::kNodes, "the other nodes have not promised the epoch yet");
  if (Objection waits = check_former_application()) return waits;
  const bool is_empty = !anybody(Holdings::kFiles) && options_.backup.is_on() && elects_ && !is_in_bucket_;
  if (plan_.reason.empty()) plan_.reason = elects_ ? "it has every confirmed write" : kIsNamed;
  if (const std::string missing = elects_ ? missing_nodes(plan_.roster) : ""; !missing.empty()) {
    std::vector<NodeId> answering;
    answering.reserve(heard_.size());
    for (const Witness* witness : heard_) answering.push_back(witness->answer->node);
    const std::optional<Roster> moved =
        e_.has_waited ? with_stand_ins(plan_.roster.needing_majority(), answering) : std::nullopt;
    if (moved && missing_nodes(*moved).empty()) {
      plan_.reason = "nodes with copied, restored or moved data directories stand in for their originals";
      plan_.roster = *moved;
      // So this node writes only when the lease's note names it.
      for (Roster::Node& node : plan_.roster.nodes) node.is_in_sync = false;
    } else {
      const char* const of_backup =
          ", which is no database at all. To go on from the backup, start empty with backup.restore-if-empty";
      if (Objection waits = wait_unless_forced(missing + (is_empty ? of_backup : ""))) return waits;
    }
  }
  if (Objection declines = elects_ ? check_durability() : Objection()) return declines;
  // Nodes without data do not go on beside a backup that has some.
  if (!is_empty || (e_.is_forced && !options_.backup.restores_if_empty)) return {};
  // Without cluster.id, a backup that cannot be read does not stop a new cluster, whose uploads then fail.
  if (backup_.is_damaged ? options_.lease.cluster_id != 0 : backup_.presence == Presence::kUnknown)
    return wait_for_backup();
  if (!backup_.has_databases) return {};
  return answer(Verb::kRefuse,
                "this node is empty, no node with data answers, and the backup has databases. Start "
                "such a node, or start this one again with backup.restore-if-empty");
}

// A node must not lead if it cannot apply the strictest durability of the voters. An answer replaces what the roster
// knows of a voter, so voters that were all reconfigured while they were down do not wait for each other.
Objection Deliberation::check_durability() {
  Roster& roster = plan_.roster;
  // A node without a vote replaces the silent voters, as a new container does.
  if (e_.is_forced || !e_.lease.roster.is_voter(self_.node)) roster.durabilities.clear();
  Roster answering{.nodes = roster.nodes};
  for (const Witness* witness : heard_) {
    const wire::Welcome& said = *witness->answer;
    roster.durabilities.erase(said.node);
    const std::optional<VoterDurability> setting = VoterDurability::parse(said.durability);
    if (!setting || (!roster.voters.empty() && !roster.is_voter(said.node))) continue;
    roster.durabilities[said.node] = answering.durabilities[said.node] = setting->text();
    answering.nodes.push_back({{said.node, said.hostname, witness->url}});
  }
  if (e_.is_forced) return {};
  const VoterDurability own(options_);
  if (std::string obstacle = durability_obstacle(self_.node, own, answering); !obstacle.empty())
    return answer(Verb::kRefuse, std::move(obstacle));
  const std::string obstacle = durability_obstacle(self_.node, own, roster);
  if (obstacle.empty()) return {};
  return wait_for(Source::kNodes, obstacle + ", start that voter, or run 'litefs promote -force' here");
}

// The last primary may run its application past its lease (outage.h). One voter's promise ends that in a known time.
// After a release it does so only if it has resumed. For that it has asked each voter, and its own promise ends it.
Objection Deliberation::check_former_application() {
  const Roster& roster = e_.lease.roster;
  if (!is_in_bucket_ || roster.stays_ms == 0 || roster.primary == self_.node) return {};
  const auto is_primary = [&](const Witness* witness) { return witness->answer->node == roster.primary; };
  const bool was_never_asked = roster.is_voter(self_.node) && e_.lease.resumable < roster.epoch;
  if (e_.lease.was_released && (was_never_asked || std::ranges::any_of(heard_, is_primary))) return {};
  plan_.waits_ms = roster.stays_ms;
  std::string voters;
  for (const Roster::Node& node : roster.nodes) {
    const LeasePeer& peer = node.peer;
    if (!roster.is_voter(peer.node)) continue;
    const auto is_it = [&](const Witness* witness) {
      return witness->answer->node == peer.node || (!peer.url.empty() && witness->url == peer.url);
    };
    if (std::ranges::any_of(heard_, is_it)) return {};
    add_name(voters, peer.hostname + " (" + peer.url + ")");
  }
  if (e_.lease.was_released && e_.has_waited) {
    // New machines must be able to succeed a cluster that has stopped. If its voters have confirmed writes,
    // missing_voter() still objects.
    plan_.waits_ms = 0;
    return {};
  }
  return wait_unless_forced("the last primary may still run its application, and none of " + voters +
                            " answers. Start one of them" + kOrForce);
}

// Why the nodes that count are too few. Empty: they are enough.
std::string Deliberation::missing_nodes(const Roster& roster) const {
  if (std::string missing = missing_voter(roster); !missing.empty()) return missing;
  const bool relies_on_nodes = roster.has_quorum_commits || options_.durability.waits_for_replicas();
  if (is_in_bucket_ && backup_has_all_confirmed() && !relies_on_nodes) return "";
  if (std::string missing = missing_beside_store(roster); !missing.empty()) return missing;
  const Ranking ranking = rank(roster);
  const auto counts = [&](NodeId node) { return ranking.counted.contains(node); };
  if (roster.nodes.empty()) {
    // The last primary of the static lease may have moved to a new machine with the change of the lease.
    const auto has_its_data = [&](NodeId node) {
      return node == roster.primary || is_derived_from(node, roster.primary);
    };
    if (roster.primary == NodeId() || std::ranges::any_of(ranking.counted, has_its_data)) return "";
    return "the last primary of the static lease (node " + hex16(roster.primary.value) +
           ") does not answer, and may have the newest transactions alone. Start it with the new lease" + kOrForce;
  }
  const bool needs_majority = roster.has_quorum_commits || options_.lease.type == LeaseType::kRaft;
  const bool has_enough = is_majority(roster.voters, counts) || roster.half_elects(self_.node, counts);
  const bool lacks_majority = needs_majority && !has_enough && !PLANTED("skipped-majority");
  // Where the backup is gone, the nodes at the voters' URLs are all that is left.
  bool has_newest = roster.has_quorum_commits || (is_in_bucket_ && !backup_.is_damaged && !backup_has_all_confirmed());
  std::string missing;
  for (const Roster::Node& node : roster.nodes) {
    if (counts(node.peer.node)) {
      has_newest = has_newest || node.is_in_sync;
    } else if (lacks_majority ? roster.is_voter(node.peer.node) || node.peer.node == roster.dropped : node.is_in_sync) {
      add_name(missing, node.peer.hostname + " (" + node.peer.url + ")");
    }
  }
  if (!lacks_majority && has_newest) return "";
  return std::string(lacks_majority ? "no majority of the voters answers" : "this node may be behind") +
         ", and the newest transactions may be on " + missing + " alone. Start one of them" + kOrForce;
}

// Each voter has the confirmed commits that the backup lacks, so one is enough. If other disks have taken the places of
// all, nobody is left who could have more.
std::string Deliberation::missing_voter(const Roster& roster) const {
  if (!roster.has_all_voter_commits || PLANTED("skipped-voter")) return "";
  const std::set<NodeId> counted = rank(roster).counted;
  std::string missing;
  for (const Roster::Node& node : roster.nodes) {
    const LeasePeer& voter = node.peer;
    if (!roster.is_voter(voter.node)) continue;
    if (counted.contains(voter.node)) return "";
    const auto replaces_it = [&](const Witness* witness) {
      const NodeId id = witness->answer->node;
      return counted.contains(id) && takes_place_of({.node = id, .url = witness->url}, voter, roster);
    };
    if (std::ranges::none_of(heard_, replaces_it)) add_name(missing, voter.hostname + " (" + voter.url + ")");
  }
  if (missing.empty()) return "";
  return "the backup may lack the last confirmed writes, which are on " + missing + ". Start one of them" + kOrForce;
}

// The nodes that have to make up for a lease's store that has lost its content: etcd's, Consul's, or the bucket.
std::string Deliberation::missing_beside_store(const Roster& roster) const {
  // A copy that is given a lease of its own has another id, and goes on without the original's cluster.
  const bool has_lost_note =
      e_.lease.has_lost_note && options_.lease.type != LeaseType::kRaft && e_.lease.roster.find(self_.node);
  if (!(is_in_bucket_ ? !backup_has_all_confirmed() : has_lost_note) || roster.has_quorum_commits) return "";
  const bool is_damaged = is_in_bucket_ && backup_.is_damaged;
  std::string missing;
  for (const Roster::Node& node : roster.nodes) {
    const LeasePeer& peer = node.peer;
    // Without the lease's note, any voter may have been a later primary than `roster` names.
    const bool is_needed = is_damaged
                               ? peer.node == roster.primary && options_.durability.has_backup_level()
                               : peer.node == roster.primary || (roster.is_voter(peer.node) && !peer.url.empty());
    const auto is_it = [&](const Witness* witness) {
      return witness->answer->node == peer.node || (!peer.url.empty() && witness->url == peer.url);
    };
    if (is_needed && std::ranges::none_of(heard_, is_it))
      add_name(missing, peer.hostname + (peer.url.empty() ? "" : " (" + peer.url + ")"));
  }
  if (missing.empty()) return "";
  if (is_damaged) return wait_for_backup().reason + ". Start the last primary" + kOrForce;
  return std::string(is_in_bucket_ ? "the store has no backup" : "the lease has lost its list of nodes") +
         ", and the newest transactions may be on " + missing + " alone. Start all nodes" + kOrForce;
}

// Another node may lack commits of the backup with good right: that is a failover. The disk that has uploaded them, or
// a copy of it, has gone back in time.
Objection Deliberation::check_upload() {
  const bool has_read_backup = is_in_bucket_ && !e_.is_resumed;
  if (has_read_backup || e_.is_forced || is_later_generation(e_.epoch, backup_.epoch)) return {};
  const Roster& roster = e_.lease.roster;
  // A machine that was cloned from another one, and has joined its cluster, is a node like any other.
  if (elects_ && backup_.node != self_.node && roster.is_voter(backup_.node) && roster.is_voter(self_.node)) return {};
  // In a copy of a whole cluster, any node may win the election.
  const auto is_its_copy = [&](NodeId voter) { return is_derived_from(voter, backup_.node); };
  const bool has_its_copy = !roster.is_voter(backup_.node) && std::ranges::any_of(roster.voters, is_its_copy);
  if (!share_a_disk(self_.node, backup_.node) && !has_its_copy) return {};
  if (backup_.later_commits == Presence::kUnknown) return wait_for_backup();
  if (backup_.later_commits == Presence::kAbsent) return {};
  return answer(Verb::kRefuse, "the backup has " + backup_.later_commit + ", which this node lacks: " + kIsOlderCopy);
}

}  // namespace

Error Decision::error() const {
  return {verb == Verb::kWait     ? ErrorCode::kUnavailable
          : verb == Verb::kRefuse ? ErrorCode::kInvalid
                                  : ErrorCode::kBusy,
          reason};
}

Decision decide(const Evidence& evidence) {
  CHECK(evidence.self.answer.has_value());
  switch (evidence.occasion) {
    case Occasion::kDisk: return decide_about_disk(evidence);
    case Occasion::kAnnouncement: return decide_about_primary(evidence);
    case Occasion::kPromise: return decide_about_candidate(evidence);
    case Occasion::kOutage: return decide_about_outage(evidence);
    default: return Deliberation(evidence).run();
  }
}

bool is_late_with_files(const Roster& roster, const std::string& url, Epoch seen,
                        const std::vector<wire::DatabaseHeld>& databases) {
  return may_be_late(roster, url, seen) && holdings_of(databases) == Holdings::kFiles &&
         digest_of(databases) != roster.first_data;
}

bool may_be_late(const Roster& roster, const std::string& url, Epoch seen) {
  const auto has_url = [&](const Roster::Node& node) { return node.peer.url == url; };
  const bool is_new = seen == Epoch() && std::ranges::none_of(roster.nodes, has_url);
  return roster.latecomer_at(url) || (is_new && roster.latecomer_at(Roster::kAnyLatecomer));
}

std::string other_cluster_text(uint64_t here, uint64_t there) {
  return "this node's data is of cluster " + hex16(here) + ", and the lease is of cluster " + hex16(there) +
         ". To join that one, move this node's data.dir away. To go on from this data, give it a lease of its own: "
         "another key, or other peers";
}

std::string late_files_text(const std::string& url) {
  return "the cluster has begun without the node at " + url +
         ", which has databases of its own. That node keeps them in place, and does not join. Stop it, bring in what "
         "you need by 'litefs import' on the primary, then move its data.dir away and start it";
}

std::string cannot_continue_backup_text(const std::string& why, const std::string& data) {
  return why + ", so this node's commits would not be backed up. To go on from the backup, move " + data +
         " away. To go on from this node's data, give backup.url a new prefix";
}

}  // namespace litefs

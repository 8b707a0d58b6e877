#include "backup/service/stale_disk.h"

#include "db/state/history.h"
#include "node/authority/decide.h"
#include "node/authority/lineage.h"
#include "node/cluster/identity.h"
#include "node/cluster/other_nodes.h"
#include "node/failover/role_requests.h"
#include "node/node.h"

namespace litefs {
namespace {

// Nothing: the node's files do not tell.
std::optional<bool> has_reached(Database* database, const Timeline& timeline) {
  const DatabaseInfo info = database ? database->info() : DatabaseInfo();
  if (!database || info.position == Position()) return timeline.size_pages == 0 ? std::optional(true) : std::nullopt;
  const Position& stored = timeline.last();
  History& history = database->history();
  if (info.position == stored || info.received == stored) return true;
  if (history.went_elsewhere(info.position, stored)) return false;
  if (history.find(stored.txid)) return true;
  const Result<std::optional<Position>> oldest = history.oldest();
  const Result<bool> was_there = history.was_at(stored);
  if ((oldest.ok() && oldest.value() == stored) || (was_there.ok() && was_there.value())) return true;
  return std::nullopt;
}

void compare_with_backup(Node& node, const BackupCatalog& catalog, const std::optional<ObjectId>& unsent,
                         Evidence& evidence) {
  BackupEvidence& backup = evidence.backup;
  backup.later_commits = Presence::kAbsent;
  const bool has_sent_all = unsent && unsent->run == catalog.run.id && unsent->number() >= catalog.next_pack;
  const bool is_own_claim = !unsent && backup.epoch == evidence.epoch && catalog.next_pack == 0;
  if (has_sent_all || is_own_claim) return;
  // A clone that was forced to go back has uploaded that, though it has no commit of its own.
  if (evidence.is_displaced && catalog.next_pack != 0) {
    backup.later_commits = Presence::kPresent;
    backup.later_commit = "an upload of a clone";
    return;
  }
  // The record shows that another copy of this disk has uploaded, so a doubt counts against this one.
  const bool is_suspect = unsent && share_a_disk(evidence.self.answer->node, backup.node);
  for (const auto& [name, database] : catalog.databases) {
    const Timeline& timeline = database.timelines.back();
    if (has_reached(node.store().find(name).get(), timeline).value_or(!is_suspect)) continue;
    backup.later_commits = Presence::kPresent;
    backup.later_commit = "transaction " + hex16(timeline.last().txid.value) + " of " + name;
    return;
  }
}

}  // namespace

Evidence upload_evidence(Node& node, const BackupOwner& owner, const RunInfo& last, bool is_forced) {
  Evidence evidence{.occasion = Occasion::kUpload,
                    .options = node.options(),
                    .self = own_witness(node.node_file(), ""),
                    .is_forced = is_forced,
                    .is_resumed = node.requests().is_resumed(),
                    .epoch = owner.epoch};
  evidence.self.holdings = Holdings::kHistory;
  evidence.lease.roster = stored_roster(node.environment().files, node.options());
  evidence.backup = {.presence = Presence::kPresent, .cluster = owner.cluster, .epoch = last.epoch, .node = last.node};
  return evidence;
}

Status admit_uploader(Node& node, Evidence evidence, const BackupCatalog& catalog,
                      const std::optional<ObjectId>& unsent) {
  if (decide(evidence).awaits(Decision::Source::kBackup)) compare_with_backup(node, catalog, unsent, evidence);
  const Decision decision = decide(evidence);
  return decision.verb == Decision::Verb::kLead ? Status() : Error(ErrorCode::kDiverged, decision.reason);
}

}  // namespace litefs

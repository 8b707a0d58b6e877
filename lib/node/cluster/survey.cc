#include "node/cluster/survey.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "base/planted_bug.h"
#include "node/cluster/identity.h"

namespace litefs {
namespace {

using Rank = std::tuple<bool, Epoch, Epoch, TxId>;

// Epoch 0 is of a state that no primary has had (Divergence::mark_diverged).
Rank rank_of(const Roster& roster, const SurveyAnswer& answer, const Position& position, Epoch newest_synced) {
  if (PLANTED("ignored-epoch")) return {true, Epoch(), Epoch(), position.txid};
  const bool synced_counts = roster.has_quorum_commits && position.epoch.value != 0;
  const bool is_since_restore =
      position.epoch.value != 0 && !wire::was_promoted_since(newest_synced, std::max(position.epoch, answer.synced));
  return {is_since_restore, std::max(position.epoch, synced_counts ? answer.synced : Epoch()), position.epoch,
          position.txid};
}

// One node's copy of a database.
struct SurveyedCopy {
  const SurveyAnswer* at = nullptr;
  Position position{};
  Position real{};  // `position` without its stray writes
  Rank rank{};
  bool can_be_had = false;

  // A diverged state has the TXID behind its log's end, and its files may not have reached that end.
  bool is_lost() const {
    if (position != real) return position.txid.value > real.txid.value + 1;
    return position.epoch.value == 0 && position.txid.value != 0;
  }
};

std::map<std::string, std::vector<SurveyedCopy>> copies_by_name(const Roster& roster,
                                                                const std::vector<SurveyAnswer>& answers) {
  std::map<std::string, std::vector<SurveyedCopy>> all;
  Epoch newest_synced;
  for (const SurveyAnswer& answer : answers) newest_synced = std::max(newest_synced, answer.synced);
  for (const SurveyAnswer& answer : answers) {
    for (const wire::DatabaseHeld& held : answer.databases) {
      std::vector<SurveyedCopy>& copies = all[held.name];
      if (copies.empty() || copies.back().at != &answer) copies.push_back({.at = &answer, .real = held.position});
      SurveyedCopy& copy = copies.back();
      copy.position = held.position;
      copy.rank = rank_of(roster, answer, copy.real.epoch.value != 0 ? copy.real : copy.position, newest_synced);
      copy.can_be_had = &answer == &answers.front() || held.id.value != 0;
    }
  }
  return all;
}

// Stray writes are given up if another node has the same commits without them.
SurveyedCopy best_of(const std::vector<SurveyedCopy>& copies) {
  SurveyedCopy best;
  for (const SurveyedCopy& copy : copies) {
    if (copy.can_be_had && copy.rank > best.rank) best = copy;
  }
  for (const SurveyedCopy& copy : copies) {
    if (best.position == best.real || !copy.can_be_had || copy.position != best.real || best.real == Position())
      continue;
    best.at = copy.at;
    best.position = copy.position;
  }
  return best;
}

}  // namespace

Roster roster_after_static_lease(NodeId last_primary) { return {.primary = last_primary}; }

Survey::Survey(const Roster& roster, const std::vector<SurveyAnswer>& answers) : roster_(roster) {
  std::set<NodeId> beyond;
  // These cannot vouch for what they have acknowledged. They count where no other voter is left to ask.
  std::set<NodeId> unsure;
  for (const auto& [name, copies] : copies_by_name(roster, answers)) {
    const SurveyedCopy best = best_of(copies);
    const Position here = copies.front().at == &answers.front() ? copies.front().position : Position();
    if (best.at && best.position != here) to_fetch_[best.at->url][name] = best.position;
    // Damage looks like a stray write. Where commits wait for a quorum, another voter has a sound copy.
    const bool wants_sound_copy = roster.has_quorum_commits && best.position != best.real;
    for (const SurveyedCopy& copy : copies) {
      if (copy.real != best.real && copy.position != best.position && copy.rank > best.rank)
        beyond.insert(copy.at->node);
      if (copy.is_lost() || (wants_sound_copy && copy.position != copy.real)) unsure.insert(copy.at->node);
    }
  }
  std::set<NodeId> with_lost;
  for (const SurveyAnswer& answer : answers) {
    if (beyond.contains(answer.node)) continue;
    with_lost.insert(answer.node);
    if (!unsure.contains(answer.node)) heard_.push_back(answer.node);
  }
  if (std::includes(with_lost.begin(), with_lost.end(), roster.voters.begin(), roster.voters.end())) {
    heard_.assign(with_lost.begin(), with_lost.end());
  }
}

Status Survey::check_enough(bool needs_majority) const {
  const auto is_heard = [this](NodeId node) { return std::count(heard_.begin(), heard_.end(), node) != 0; };
  if (roster_.nodes.empty()) {  // there has been no elected primary
    // Its data directory may have moved to a new machine with the change of the lease.
    const auto has_its_data = [this](NodeId node) { return is_derived_from(node, roster_.primary); };
    if (roster_.primary == NodeId() || is_heard(roster_.primary) ||
        std::any_of(heard_.begin(), heard_.end(), has_its_data))
      return {};
    return Error(ErrorCode::kUnavailable,
                 "the last primary of the static lease (node " + hex16(roster_.primary.value) +
                     ") does not answer, and may have the newest transactions alone. Start it with the new lease, or "
                     "go on from what is here by 'litefs promote --force'");
  }
  const bool lacks_majority = (needs_majority || roster_.has_quorum_commits) && !is_majority(roster_.voters, is_heard);
  bool has_newest = roster_.has_quorum_commits;
  std::string missing;
  for (const Roster::Node& node : roster_.nodes) {
    const bool is_wanted = lacks_majority ? roster_.is_voter(node.peer.node) : node.is_in_sync;
    if (is_heard(node.peer.node)) {
      has_newest = has_newest || node.is_in_sync;
    } else if (is_wanted) {
      missing += (missing.empty() ? "" : ", ") + node.peer.hostname + " (" + node.peer.url + ")";
    }
  }
  if (!lacks_majority && has_newest) return {};
  return Error(ErrorCode::kUnavailable,
               std::string(lacks_majority ? "no majority of the voters answers" : "this node may be behind") +
                   ", and the newest transactions may be on " + missing +
                   " alone. Start one of them, or go on from what is here by 'litefs promote --force'");
}

}  // namespace litefs

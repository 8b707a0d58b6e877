#include "node/authority/ranking.h"

#include <algorithm>
#include <optional>
#include <tuple>

#include "base/planted_bug.h"
#include "node/authority/lineage.h"

namespace litefs {
namespace {

using Rank = std::tuple<bool, Epoch, Epoch, TxId>;

// Epoch 0 is of a state that no primary has had (Divergence::mark_diverged).
Rank rank_of(const Roster& roster, Epoch synced, const Position& position, Epoch newest_synced) {
  if (PLANTED("ignored-epoch")) return {true, Epoch(), Epoch(), position.txid};
  const bool synced_counts = roster.relies_on_voters() && position.epoch.value != 0 && !PLANTED("ignored-synced");
  const bool is_of_last_generation =
      position.epoch.value != 0 && !is_later_generation(newest_synced, std::max(position.epoch, synced));
  return {is_of_last_generation, std::max(position.epoch, synced_counts ? synced : Epoch()), position.epoch,
          position.txid};
}

// One node's copy of a database.
struct SurveyedCopy {
  const Witness* at = nullptr;
  Position position{};
  Position real{};  // `position` without its stray writes
  Rank rank{};
  bool can_be_had = false;
  std::optional<Position> lost_at{};  // where its log ended when its file went

  // A diverged state has the TXID behind its log's end, and its files may not have reached that end.
  bool is_lost() const {
    if (position != real) return position.txid.value > real.txid.value + 1;
    return position.epoch.value == 0 && position.txid.value != 0;
  }
  bool is_file() const { return can_be_had && real.epoch.value == 0 && position.checksum != Checksum(); }
};

std::map<std::string, std::vector<SurveyedCopy>> copies_by_name(const Roster& roster,
                                                                const std::vector<const Witness*>& witnesses) {
  std::map<std::string, std::vector<SurveyedCopy>> all;
  Epoch newest_synced;
  for (const Witness* witness : witnesses) newest_synced = std::max(newest_synced, witness->answer->synced);
  for (const Witness* witness : witnesses) {
    if (roster.latecomer_at(witness->url) && witness->holdings == Holdings::kFiles) continue;
    auto next = all.begin();
    for (const wire::DatabaseHeld& held : witness->databases) {
      // The names come in order, so the next entry is nearly always the one.
      if (next == all.end() || next->first != held.name) next = all.try_emplace(next, held.name);
      std::vector<SurveyedCopy>& copies = next++->second;
      copies.reserve(witnesses.size());
      if (copies.empty() || copies.back().at != witness) copies.push_back({.at = witness, .real = held.position});
      SurveyedCopy& copy = copies.back();
      if (copy.real == kUnknownPosition && held.position != kUnknownPosition) copy.lost_at = held.position;
      copy.position = held.position;
      copy.rank = rank_of(roster, witness->answer->synced, copy.real.epoch.value != 0 ? copy.real : copy.position,
                          newest_synced);
      copy.can_be_had = witness == witnesses.front() || held.id.value != 0;
    }
  }
  return all;
}

// Stray writes are given up if another node has the same commits without them.
SurveyedCopy best_of(const std::vector<SurveyedCopy>& copies, const Witness* chosen) {
  SurveyedCopy best;
  for (const SurveyedCopy& copy : copies) {
    if (copy.can_be_had && copy.rank > best.rank) best = copy;
  }
  for (const SurveyedCopy& copy : copies) {
    if (copy.at == chosen && copy.is_file() && best.is_file()) return copy;
    if (best.position == best.real || !copy.can_be_had || copy.position != best.real || best.real == Position())
      continue;
    best.at = copy.at;
    best.position = copy.position;
  }
  return best;
}

// Whether `best` would have won against the lost copy too, or has the same commits.
bool is_covered(const Roster& roster, const SurveyedCopy& lost, const SurveyedCopy& best) {
  if (!lost.lost_at || best.position != best.real) return false;
  return *lost.lost_at == best.real || rank_of(roster, lost.at->answer->synced, *lost.lost_at, Epoch()) < best.rank;
}

// A node stores its stamp, and a primary its epoch as synced, before the roster has them. So one that says less has
// gone back in time. The stamp 0 means that the node has none yet.
bool has_gone_back(const Roster& roster, const wire::Welcome& said) {
  if (said.stamp == kForgetfulStamp) return true;
  const auto known = roster.stamps.find(said.node);
  if (known != roster.stamps.end() && said.stamp != 0 && said.stamp < known->second) return true;
  return said.node == roster.primary && said.synced != Epoch() && said.synced < roster.epoch;
}

}  // namespace

Ranking rank_copies(const Roster& roster, const std::vector<const Witness*>& witnesses, const Witness* chosen) {
  Ranking ranking;
  std::set<const Witness*> beyond, unsure;
  for (const auto& [name, copies] : copies_by_name(roster, witnesses)) {
    const SurveyedCopy best = best_of(copies, chosen);
    const Position here = copies.front().at == witnesses.front() ? copies.front().position : Position();
    if (best.at && best.position != here) ranking.fetches[best.at->url][name] = best.position;
    if (best.at) ranking.winners.push_back({name, DatabaseId(), best.position});
    // Damage looks like a stray write. Where commits wait for a quorum, another voter has a sound copy.
    const bool wants_sound_copy = roster.has_quorum_commits && best.position != best.real;
    for (const SurveyedCopy& copy : copies) {
      if (copy.real != best.real && copy.position != best.position && copy.rank > best.rank) beyond.insert(copy.at);
      if ((copy.is_lost() && !is_covered(roster, copy, best)) || (wants_sound_copy && copy.position != copy.real))
        unsure.insert(copy.at);
      const bool has_strays = copy.position != copy.real && !copy.lost_at && copy.position != kUnknownPosition;
      if (has_strays && copy.at != best.at && copy.at != witnesses.front())
        ranking.given_up.emplace(copy.at->url, name);
      const bool is_rival = best.is_file() && copy.is_file() && copy.position.checksum != best.position.checksum;
      if (is_rival && best.at != chosen)
        ranking.rival_files = "'" + name + "' differs on " + best.at->url + " and " + copy.at->url;
    }
  }
  std::set<NodeId> with_unsure;
  for (const Witness* witness : witnesses) {
    if (beyond.contains(witness)) continue;
    with_unsure.insert(witness->answer->node);
    const bool vouches = !unsure.contains(witness) && !has_gone_back(roster, *witness->answer);
    if (vouches || PLANTED("unsure-voter")) ranking.counted.insert(witness->answer->node);
  }
  if (std::ranges::includes(with_unsure, roster.needing_majority().voters)) ranking.counted = with_unsure;
  return ranking;
}

}  // namespace litefs

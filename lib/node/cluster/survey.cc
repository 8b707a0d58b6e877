#include "node/cluster/survey.h"

#include <set>
#include <tuple>

#include "node/cluster/identity.h"

namespace litefs {
namespace {

using Rank = std::tuple<Epoch, Epoch, TxId>;

// Epoch 0 is of a state that no primary has had (Divergence::mark_diverged).
Rank rank_of(const Roster& roster, const SurveyAnswer& answer, const Position& position) {
  const bool synced_counts = roster.has_quorum_commits && position.epoch.value != 0;
  return {std::max(position.epoch, synced_counts ? answer.synced : Epoch()), position.epoch, position.txid};
}

}  // namespace

Roster roster_after_static_lease(NodeId last_primary) { return {.primary = last_primary}; }

Survey::Survey(const Roster& roster, const std::vector<SurveyAnswer>& answers) : roster_(roster) {
  struct Best {
    Rank rank{};
    const SurveyAnswer* at = nullptr;
    Position position{};
    Position here{};
  };
  std::map<std::string, Best> best;
  for (const SurveyAnswer& answer : answers) {
    const bool is_own = &answer == &answers.front();
    for (const wire::DatabaseHeld& held : answer.databases) {
      Best& known = best[held.name];
      if (is_own) known.here = held.position;
      const Rank rank = rank_of(roster, answer, held.position);
      if ((is_own || held.id.value != 0) && rank > known.rank) known = {rank, &answer, held.position, known.here};
    }
  }
  for (const auto& [name, found] : best) {
    if (found.at && found.position != found.here) to_fetch_[found.at->url][name] = found.position;
  }
  // A node that has lost a database cannot tell what it has acknowledged. It counts where no other voter is left to
  // ask.
  const auto is_lost = [](const wire::DatabaseHeld& held) {
    return held.position.epoch.value == 0 && held.position.txid.value != 0;
  };
  std::set<NodeId> with_lost;
  for (const SurveyAnswer& answer : answers) {
    const auto is_beyond = [&](const wire::DatabaseHeld& held) {
      const Best& found = best[held.name];
      return held.position != found.position && rank_of(roster, answer, held.position) > found.rank;
    };
    if (std::any_of(answer.databases.begin(), answer.databases.end(), is_beyond)) continue;
    with_lost.insert(answer.node);
    if (std::none_of(answer.databases.begin(), answer.databases.end(), is_lost)) heard_.push_back(answer.node);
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

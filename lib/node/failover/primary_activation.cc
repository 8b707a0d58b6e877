// 1. The node gets every transaction (candidacy.cc).
// 2. Where commits wait for a quorum, a majority of the voters gets them, too. Until then another candidate could go on
//    without some that were never acknowledged, and so they are not shown.
// 3. Each database begins to capture (db/lifecycle/promotion.h).
// 4. The application's directories get the files that they lack. The role is announced.
#include "node/failover/primary_activation.h"

#include <functional>

#include "node/core/files_control.h"
#include "node/failover/candidacy.h"
#include "node/failover/fetcher.h"

namespace litefs {
namespace {

constexpr int64_t kShownMaxMs = 1000;
constexpr int64_t kKeeperStuckMs = 10'000;

}  // namespace

Status PrimaryActivation::run() {
  Candidacy::Terms terms;
  terms.others = calls_.others;
  terms.is_over = [this] { return term_->is_over(); };
  terms.may_wait = [this](const std::string& why) {
    if (term_->is_over() || machine_.election.is_forced()) return false;
    calls_.waits(why);
    return true;
  };
  terms.store_note = [this](const LeaseNote& note, LeaseDone done) {
    machine_.lease.backend().store(note, std::move(done));
  };
  Status has_voters;
  const auto read_terms = [&] {
    terms.epoch = term_->epoch();
    terms.cluster_id = parts_.node.cluster_of_lease(term_->lease().note.cluster_id);
    terms.roster = machine_.lease.roster();
    // A coordinator that was emptied or restored may have lost a note that dropped this node from the voters.
    const Result<Roster> noted = Roster::parse(term_->lease().note.text);
    if (!noted.ok() && !machine_.election.is_forced()) has_voters = noted.error();
    if (!noted.ok() || noted.value() != terms.roster) terms.roster = terms.roster.needing_majority();
    terms.url = machine_.settings.url;
    terms.is_promoted = term_->is_promoted();
    terms.is_forced = machine_.election.is_forced();
    terms.was_released = !machine_.lease.observed().holder && machine_.lease.observed().epoch == terms.roster.epoch;
    terms.trace = term_->lease().trace;
    terms.resumable = machine_.outage.resumable();
  };
  if (!term_->run(read_terms)) return term_is_over();
  if (!has_voters.ok()) {
    return Error(ErrorCode::kInvalid, has_voters.error().message() +
                                          ", so this node cannot find the acknowledged writes. Let another node "
                                          "lead, or go on from what is here by 'litefs promote -force'");
  }
  parts_.gate.forget_doubts();
  // One that still captures stands where it does, and can fetch nothing.
  if (parts_.databases.is_due()) static_cast<void>(machine_.jobs.align_for(RoleJobs::kAlignMs).ok());
  const bool holds_application = terms.roster.holds_application;
  Decision decision = TRY(Candidacy(parts_, machine_.replica, std::move(terms)).run());
  decision.roster.holds_application = holds_application;  // also if force has begun the roster anew
  term_->run([&] { calls_.decided(decision.reason); });
  TRY(machine_.settings.before_writes());
  if (parts_.elects()) TRY(establish(decision.roster));
  return take_writes();
}

Status PrimaryActivation::resume(const std::map<std::string, Positions>& fetches) {
  Roster roster;
  if (!term_->run([&] { roster = machine_.lease.roster(); })) return term_is_over();
  parts_.gate.forget_doubts();
  if (parts_.databases.is_due()) static_cast<void>(machine_.jobs.align_for(RoleJobs::kAlignMs).ok());
  const Fetcher fetcher(parts_, machine_.replica, [this] { return term_->is_over(); });
  fetcher.leave_primary();
  for (const auto& [url, wanted] : fetches) TRY(fetcher.fetch(url, wanted));
  TRY(machine_.settings.before_writes());
  TRY(establish(roster));
  return take_writes();
}

Status PrimaryActivation::establish(const Roster& roster) {
  const bool needs_majority = roster.has_quorum_commits || parts_.gate.wants_quorum() ||
                              StrictestDurability(parts_.options, roster.durabilities).has_quorum();
  term_->run([&] {
    const bool has_stand_ins = roster.has_quorum_commits && roster.voters != machine_.lease.roster().voters;
    term_->keep_roster(machine_.lease, roster, has_stand_ins && !machine_.election.is_forced(),
                       std::bind_front(&StoreOutage::allows_note, &machine_.outage),
                       std::bind_front(&StoreOutage::wanted_stay_ms, &machine_.outage));
    if (!needs_majority) return;
    calls_.waits("this node waits until a majority of the voters has caught up with it");
    term_->serve_replicas();
  });
  // The role machine ends the term where too few come.
  // A database that this node cannot read is not shown, and so need not be on a majority.
  const auto is_synced = [this](NodeId node) {
    const std::vector<Followers::Follower> all = parts_.followers.members();
    return node == parts_.node.node() || std::any_of(all.begin(), all.end(), [&](const auto& one) {
             return one.peer.node == node && one.has_said_synced;
           });
  };
  parts_.access.wait(LoopAccess::kForEverMs, [&] {
    if (term_->is_over()) return true;
    const RosterKeeper& keeper = *term_->keeper();
    // The note must name this node before it writes what a successor needs.
    const Roster::Node* noted = keeper.roster().find(parts_.node.node());
    const bool is_noted =
        keeper.is_stored() || (term_->lease().note.cluster_id == parts_.node.cluster() && noted && noted->is_in_sync);
    return is_noted &&
           (!needs_majority || machine_.election.is_forced() || is_majority(keeper.roster().voters, is_synced));
  });
  return term_->is_over() ? term_is_over() : Status();
}

Status PrimaryActivation::take_writes() {
  const auto open = [this] {
    parts_.gate.set_lease_end(term_->writes_until_ms());
    parts_.databases.set_epoch(term_->epoch());
    machine_.settings.changed();
  };
  if (!term_->run(open)) return term_is_over();
  // Each plain file has a lock to exchange. A writer with the library has that done for its database at once.
  const ServeOptions& serve = parts_.options.program.serve;
  if (serve.is_on && serve.offers_preload && machine_.state.role() == NodeRole::kCatchingUp)
    parts_.databases.put_off_evicted();
  // The tick goes on with it.
  const bool is_aligned = machine_.jobs.align_for(RoleJobs::kAlignMs).ok();
  if (!is_aligned && machine_.state.role() == NodeRole::kCatchingUp && parts_.elects()) TRY(wait_shown());
  // Until the keeper leads, it puts aside what is written in the directories.
  if (parts_.env.keeper && machine_.state.role() == NodeRole::kCatchingUp) {
    Status placed = parts_.env.keeper->wait_placed(
        {.timeout_ms = kKeeperStuckMs, .is_cancelled = [this] { return term_->is_over(); }});
    // A static primary has nobody to give way to. Its application waits instead (standby_server.h).
    if (!placed.ok() && parts_.elects()) return placed;
  }
  return term_->run(calls_.announce) ? Status() : term_is_over();
}

// A full disk, or an application that has borrowed a write lock, keeps commits from being applied. A primary must show
// them.
Status PrimaryActivation::wait_shown() {
  bool is_forced = false;
  const auto read_force = [&] { is_forced = machine_.election.is_forced(); };
  for (int64_t waited_ms = 0; term_->run(read_force) && !is_forced; waited_ms += RoleJobs::kAlignMs) {
    const std::string name = parts_.databases.held_back();
    if (name.empty()) break;
    const Status aligned = machine_.jobs.align_for(RoleJobs::kAlignMs);
    if (aligned.ok()) break;
    if (waited_ms < kShownMaxMs) continue;
    const bool is_locked = aligned.error().code() == ErrorCode::kBusy;
    return Error(ErrorCode::kUnavailable,
                 is_locked ? "an application has the write lock of '" + name + "'" : aligned.error().message());
  }
  return {};
}

}  // namespace litefs

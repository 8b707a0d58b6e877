#include "node/failover/store_outage.h"

#include <algorithm>
#include <set>

#include "config/primary_alone.h"
#include "node/authority/outage.h"

namespace litefs {
namespace {

// A primary outlasts voters that are silent for so long, and a failover takes so much longer. At least a third of the
// TTL.
constexpr int64_t kStayMinMs = 3000;
constexpr int64_t kAskVotersEveryMs = 300;
constexpr int64_t kResumeAgainMs = 1000;
constexpr int64_t kJoinMaxMs = 4000;

// Leaves out those whose release is not known to wait for Roster::stays_ms as a successor.
std::vector<Witness> keep_those_that_wait(std::vector<Witness> voters, const std::vector<ReplicaStatus>& replicas) {
  std::erase_if(voters, [&](const Witness& voter) {
    return !voter.answer || std::ranges::none_of(replicas, [&](const ReplicaStatus& status) {
      const std::string& release = status.replica.software.version;
      const bool is_old = release.starts_with("0.1.") || release.starts_with("0.2.") || release.starts_with("0.3.");
      return status.replica.node == voter.answer->node && !is_old;
    });
  });
  return voters;
}

}  // namespace

void StoreOutage::open() {
  if (is_in_bucket_) last_holder_.read();
  if (last_holder_.epoch() != Epoch() && !parts_.options.takes_peers && parts_.options.program.serve.is_on)
    parts_.databases.keep_capturing();
}

void StoreOutage::tick() {
  if (!is_in_bucket_) return;
  const RoleState& state = machine_.state;
  // A renewal is sent when two thirds of the TTL are left. So half of it is left to ask the voters.
  const bool is_silent = machine_.lease.backend().silent_ms() >= ttl_ms_ / 6 || is_store_away();
  if (!is_silent) refusal_.clear();
  if (state.keeper()) state.keeper()->set_stays_ms(wanted_stay_ms());
  if (is_silent && state.keeper() && state.role() == NodeRole::kPrimary) {
    ask_voters(*state.keeper());
  } else {
    inquiry_.reset();
  }
  if (is_store_away() && state.role() == NodeRole::kReplica) try_to_resume();
  refuses_writers_ = is_store_away() && !state.holds_lease();
  if (parts_.options.durability.needs_store()) parts_.gate.set_store_away(is_store_away() && state.holds_lease());
  note_whether_past_lease();
  note_whether_joining();
}

void StoreOutage::note_whether_joining() {
  if (joins_until_ms_ == 0) joins_until_ms_ = now_ms() + kJoinMaxMs;
  const bool is_standby = parts_.options.candidate && parts_.options.takes_peers && wanted_stay_ms() != 0;
  is_joining_ = is_standby && now_ms() < joins_until_ms_ && machine_.state.role() == NodeRole::kReplica &&
                !machine_.lease.roster().is_voter(parts_.node.node());
  if (is_joining_) machine_.lease.backend().hurry();
}

bool StoreOutage::has_standby() const { return runs_on_primary_alone(parts_.options) || machine_.standby.has_guards(); }

int64_t StoreOutage::wanted_stay_ms() const {
  const bool is_wanted = has_standby() || parts_.options.durability.has_standby_level();
  if (!is_wanted || parts_.options.lease.bucket.stops_at_outage) return 0;
  return std::max(kStayMinMs, ttl_ms_ / 3);
}

void StoreOutage::ask_voters(const RosterKeeper& keeper) {
  if (inquiry_) {
    // A question that is lost must not use up the time.
    if (!inquiry_->is_complete() && now_ms() - asked_ms_ < std::max(kStayMinMs, ttl_ms_ / 3) / 2) return;
    try_to_overstay(std::exchange(inquiry_, nullptr)->nodes(), asked_ms_);
  }
  if (now_ms() - asked_ms_ < kAskVotersEveryMs) return;
  asked_ms_ = now_ms();
  std::set<std::string> urls;
  for (const Roster* roster : {&keeper.roster(), &keeper.next_roster()}) {
    for (const Roster::Node& node : roster->nodes) {
      if (node.peer.node != parts_.node.node() && roster->is_voter(node.peer.node)) urls.insert(node.peer.url);
    }
  }
  urls.erase("");
  if (urls.empty()) return try_to_overstay({}, asked_ms_);
  inquiry_ = std::make_unique<Inquiry>(parts_.threads.loop, std::vector(urls.begin(), urls.end()),
                                       question_of(parts_.node, wire::kKindWhoIsThere), [] {});
}

// A successor may find either of the keeper's rosters, so the rule has to allow it for both.
void StoreOutage::try_to_overstay(const std::vector<Witness>& voters, int64_t asked_ms) {
  const PrimaryTerm& term = *machine_.state.term();
  Evidence evidence{Occasion::kOutage, parts_.options, own_witness(parts_.node, machine_.settings.url)};
  evidence.self.answer->epoch = term.epoch();
  evidence.has_standby = has_standby();
  const bool stays = term.keeper()->roster().stays_ms != 0;
  evidence.peers = stays ? keep_those_that_wait(voters, parts_.server.status()) : voters;
  int64_t stays_ms = INT64_MAX;
  for (const Roster* roster : {&term.keeper()->roster(), &term.keeper()->next_roster()}) {
    evidence.lease.roster = *roster;
    const Decision decision = decide(evidence);
    refusal_ = decision.verb == Decision::Verb::kLead ? "" : decision.reason;
    if (!refusal_.empty()) return;
    stays_ms = std::min(stays_ms, roster->stays_ms);
  }
  overstay(asked_ms + (stays_ms != 0 ? stays_ms : ttl_ms_), stays_ms != 0);
}

void StoreOutage::overstay(int64_t until_ms, bool is_exclusive) {
  PrimaryTerm& term = *machine_.state.term();
  term.overstay(until_ms, is_exclusive);
  machine_.lease.backend().overstay(term.writes_until_ms());
  calls_.extended();
}

// A release that does not keep the file may have run since.
bool StoreOutage::is_last_holder() const {
  const Epoch synced = parts_.node.epochs().synced;
  return synced != Epoch() && last_holder_.epoch() >= synced;
}

void StoreOutage::try_to_resume() {
  if (!parts_.options.candidate || machine_.state.is_stopping() || now_ms() < resume_at_ms_) return;
  resume_at_ms_ = now_ms() + kResumeAgainMs;
  // Without the file nothing depends on the databases, of which there may be very many.
  const Epoch last = last_holder_.epoch();
  const std::string& url = machine_.settings.url;
  Evidence evidence = last != Epoch() ? parts_.own_evidence(Occasion::kOutage, url)
                                      : Evidence{Occasion::kOutage, parts_.options, own_witness(parts_.node, url)};
  evidence.disk.was_last_holder = is_last_holder();
  evidence.has_standby = has_standby();
  evidence.lease.roster = machine_.lease.roster();
  const Decision decision = decide(evidence);
  refusal_ = decision.verb == Decision::Verb::kLead ? "" : decision.reason;
  if (!refusal_.empty()) return;
  is_resumed_ = true;
  calls_.resume(decision.reason);
  overstay(now_ms() + ttl_ms_, false);
}

void StoreOutage::note_whether_past_lease() {
  const RoleState& state = machine_.state;
  const bool is_primary = state.role() == NodeRole::kPrimary && state.holds_lease();
  const bool is_past = is_primary && now_ms() >= state.term()->until_ms();
  if (is_primary) has_overstayed_ = is_past;
  if (std::exchange(is_past_lease_, is_past) || !is_past) return;
  parts_.env.log.warning("the store is away, and this primary goes on without its lease")
      .kv("error", machine_.lease.backend().trouble());
}

std::string StoreOutage::trouble() const {
  if (!is_store_away()) return "";
  if (!refusal_.empty()) return refusal_ + ": ";
  return is_past_lease_ ? "this primary goes on without its lease, and catches up when the store is back: " : "";
}

void StoreOutage::observe(const LeaseState& state) {
  if (!is_in_bucket_) return;
  const uint64_t cluster = parts_.node.cluster_of_lease(state.note.cluster_id);
  const Result<Roster> roster = Roster::parse(state.note.text);
  const bool is_own = was_last_epoch_own(parts_.node.node(), parts_.node.epochs().synced, state.acquired_by,
                                         roster.ok() ? &roster.value() : nullptr);
  const bool is_anothers = !is_own && (state.holder || state.epoch > parts_.node.epoch());
  if (!is_anothers && (cluster == 0 || cluster == parts_.node.cluster())) return;
  set_last_epoch(Epoch());
  if (parts_.databases.keeps_capturing()) parts_.databases.set_epoch(Epoch());
  if (is_resumed_) calls_.step_down(Error(ErrorCode::kReadOnly, "another node has held the lease meanwhile"));
}

bool StoreOutage::lease_acquired(Epoch epoch) {
  // Ahead of the election, which stores the epoch as synced and may then be cut short.
  if (is_last_holder()) set_last_epoch(epoch);
  return is_resumed_.exchange(false);
}

void StoreOutage::became_primary() {
  if (is_in_bucket_ && !parts_.options.durability.wants_copies()) set_last_epoch(parts_.node.epochs().synced);
}

void StoreOutage::hands_off() {
  last_holder_.set_epoch(Epoch());
  last_holder_.store();
}

void StoreOutage::set_last_epoch(Epoch epoch) {
  if (epoch == last_holder_.epoch()) return;
  last_holder_.set_epoch(epoch);
  machine_.jobs.post([this] { last_holder_.store(); });
}

}  // namespace litefs

#include "node/failover/store_outage.h"

#include <algorithm>
#include <optional>
#include <set>

#include "config/primary_alone.h"
#include "node/authority/outage.h"
#include "node/failover/role_machine.h"

namespace litefs {
namespace {

// A primary outlasts voters that are silent for so long, and a failover takes so much longer. At least a third of the
// TTL.
constexpr int64_t kStayMinMs = 3000;
constexpr int64_t kAskVotersEveryMs = 300;
constexpr int64_t kResumeAgainMs = 1000;
constexpr int64_t kStoreAgainMs = 1000;
// After a withdrawal, the roster's keeper has so long to begin its note.
constexpr int64_t kPledgeAgainMs = 1000;
constexpr int64_t kJoinMaxMs = 4000;

}  // namespace

Status StoreOutage::open() {
  if (is_in_bucket_) TRY(last_holder_.read());
  if (last_holder_.get().epoch != Epoch() && !parts_.options.takes_peers && parts_.options.program.serve.is_on)
    parts_.databases.keep_capturing();
  return {};
}

void StoreOutage::tick() {
  if (!is_in_bucket_) return;
  const RoleState& state = machine_.state();
  const bool is_silent = is_store_silent();
  if (!is_silent) refusal_.clear();
  if (!is_silent) is_resumption_refused_ = false;
  note_pledge(is_silent);
  note_hold();
  // When the store is back, a late write of an earlier run can make a resumed primary wait a whole TTL for the lease.
  const bool lacks_lease = is_silent || (is_resumed_ && last_holder_.may_have_pledge());
  if (lacks_lease && state.holds_lease() && (is_resumed_ || state.role() == NodeRole::kPrimary)) {
    ask_voters();
  } else {
    inquiry_.reset();
  }
  if (is_silent && state.role() == NodeRole::kReplica) follow_last_primary();
  if (is_store_away() && state.role() == NodeRole::kReplica) {
    survey_nodes();
  } else {
    survey_.reset();
  }
  refuses_writers_ = is_store_away() && !state.holds_lease();
  if (parts_.options.durability.needs_store()) parts_.gate.set_store_away(is_store_away() && state.holds_lease());
  note_whether_past_lease();
  note_whether_joining();
}

bool StoreOutage::is_store_away() const { return is_in_bucket_ && machine_.lease().backend().is_away(); }

// A renewal is sent when two thirds of the TTL are left. So half of it is left to ask the voters.
bool StoreOutage::is_store_silent() const {
  return machine_.lease().backend().silent_ms() >= ttl_ms_ / 6 || is_store_away();
}

void StoreOutage::note_pledge(bool is_silent) {
  const RoleState& state = machine_.state();
  if (state.role() == NodeRole::kPrimary && state.keeper() && !is_resumed_ &&
      (is_silent || now_ms() >= pledge_at_ms_)) {
    const Roster& roster = state.keeper()->roster();
    const std::string pledge = pledge_of(roster);
    if (roster.epoch == state.term()->epoch() && pledge == pledge_of(state.keeper()->next_roster()))
      remember([&](LastHolder& last) { last.pledge = pledge; });
  }
  if (!last_holder_.may_have_pledge() || !last_holder_.get().pledge.empty() || now_ms() < store_at_ms_) return;
  store_at_ms_ = now_ms() + kStoreAgainMs;
  machine_.post_job([this] { store_last_holder(); });
}

bool StoreOutage::allows_note(const Roster& next) {
  if (!last_holder_.may_have_pledge()) return true;
  if (is_resumed_ || is_store_silent()) return false;
  if (const std::string pledge = last_holder_.get().pledge; !pledge.empty() && pledge == pledge_of(next)) return true;
  pledge_at_ms_ = now_ms() + kPledgeAgainMs;
  remember([](LastHolder& last) { last.pledge.clear(); });
  return false;
}

// An election runs in a job too. So it either knows of the question, or has stored its epoch before the answer.
void StoreOutage::note_resumable(Epoch epoch, const LeaseDone& done) {
  const auto answer = [this, epoch, done] {
    const bool is_stored = last_holder_.stored_resumable() >= epoch;
    parts_.threads.loop.post([=] { done(is_stored ? Status() : Error(ErrorCode::kIo, "its disk fails")); });
  };
  if (!is_in_bucket_ || epoch < parts_.node.epoch()) return parts_.threads.loop.post([done] { done({}); });
  remember([&](LastHolder& last) { last.resumable = std::max(last.resumable, epoch); });
  if (last_holder_.stored_resumable() >= epoch) return answer();
  machine_.post_job([this, answer] {
    store_last_holder();
    answer();
  });
}

bool StoreOutage::expects_resumption() const {
  const Roster& roster = machine_.lease().roster();
  return (was_holder() && !is_resumption_refused_) || (roster.stays_ms != 0 && roster.is_voter(parts_.node.node()));
}

void StoreOutage::keep_hold(bool holds) {
  remember([&](LastHolder& last) { last.holds_application = holds; });
}

void StoreOutage::note_hold() {
  const RosterKeeper* const keeper =
      machine_.state().role() == NodeRole::kPrimary ? machine_.state().keeper() : nullptr;
  const bool is_noted = keeper && keeper->roster().holds_application == keeper->holds_application() &&
                        keeper->next_roster().holds_application == keeper->holds_application();
  if (is_noted || machine_.lease().roster().primary != parts_.node.node())
    remember([](LastHolder& last) { last.holds_application.reset(); });
}

void StoreOutage::note_whether_joining() {
  if (joins_until_ms_ == 0) joins_until_ms_ = now_ms() + kJoinMaxMs;
  const bool is_standby = parts_.options.candidate && parts_.options.takes_peers && wanted_stay_ms() != 0;
  is_joining_ = is_standby && now_ms() < joins_until_ms_ && machine_.state().role() == NodeRole::kReplica &&
                !machine_.lease().roster().is_voter(parts_.node.node());
  if (is_joining_) machine_.lease().backend().hurry();
}

bool StoreOutage::has_standby() const {
  return runs_on_primary_alone(parts_.options) || machine_.standby().has_guards();
}

int64_t StoreOutage::wanted_stay_ms() const {
  const bool is_wanted = has_standby() || parts_.options.durability.has_standby_level();
  if (!is_in_bucket_ || !is_wanted || parts_.options.lease.bucket.stops_at_outage) return 0;
  return std::max(kStayMinMs, ttl_ms_ / 3);
}

// A question that is lost must not use up the time.
bool StoreOutage::awaits(const Inquiry& inquiry) const {
  return !inquiry.is_complete() && now_ms() - asked_ms_ < std::max(kStayMinMs, ttl_ms_ / 3) / 2;
}

// Those that a successor may find. A resumed term has no keeper while it fetches.
std::vector<const Roster*> StoreOutage::rosters() const {
  const RosterKeeper* const keeper = machine_.state().keeper();
  if (keeper == nullptr) return {&machine_.lease().roster()};
  return {&keeper->roster(), &keeper->next_roster()};
}

void StoreOutage::ask_voters() {
  if (inquiry_) {
    if (awaits(*inquiry_)) return;
    try_to_overstay(std::exchange(inquiry_, nullptr)->nodes(), asked_ms_);
  }
  if (now_ms() - asked_ms_ < kAskVotersEveryMs) return;
  asked_ms_ = now_ms();
  std::set<std::string> urls;
  for (const Roster* roster : rosters()) {
    for (const Roster::Node& node : roster->nodes) {
      if (node.peer.node != parts_.node.node() && roster->is_voter(node.peer.node)) urls.insert(node.peer.url);
    }
  }
  urls.erase("");
  if (urls.empty()) return try_to_overstay({}, asked_ms_);
  inquiry_ = std::make_unique<Inquiry>(parts_.threads.loop, std::vector(urls.begin(), urls.end()),
                                       question_of(parts_.node, wire::kKindWhoIsThere), [] {});
}

void StoreOutage::try_to_overstay(const std::vector<Witness>& voters, int64_t asked_ms) {
  const PrimaryTerm& term = *machine_.state().term();
  Evidence evidence{Occasion::kOutage, parts_.options, own_witness(parts_.node, machine_.settings().url)};
  evidence.self.answer->epoch = term.epoch();
  evidence.has_standby = has_standby();
  evidence.peers = voters;
  if (rosters().front()->stays_ms != 0)
    std::erase_if(evidence.peers, [](const Witness& voter) { return !voter.answer; });
  int64_t stays_ms = INT64_MAX;
  for (const Roster* roster : rosters()) {
    evidence.lease.roster = *roster;
    const Decision decision = decide(evidence);
    refusal_ = decision.verb == Decision::Verb::kLead ? "" : decision.reason;
    if (!refusal_.empty()) return;
    stays_ms = std::min(stays_ms, roster->stays_ms);
  }
  overstay(asked_ms + (stays_ms != 0 ? stays_ms : ttl_ms_), stays_ms != 0);
}

void StoreOutage::overstay(int64_t until_ms, bool is_exclusive) {
  PrimaryTerm& term = *machine_.state().term();
  term.overstay(until_ms, is_exclusive);
  machine_.lease().backend().overstay(term.writes_until_ms());
  machine_.take_deadline();
}

bool StoreOutage::was_holder() const {
  const LastHolder last = last_holder_.get();
  return last.epoch != Epoch() || !last.pledge.empty();
}

// A release that does not keep the file may have run since.
bool StoreOutage::is_last_holder() const {
  const Epoch synced = parts_.node.epochs().synced;
  return synced != Epoch() && last_holder_.get().epoch >= synced;
}

void StoreOutage::follow_last_primary() {
  const Roster& roster = machine_.lease().roster();
  const Roster::Node* const last = roster.find(roster.primary);
  const bool is_another = last && last->peer.node != parts_.node.node() && last->peer.url != machine_.settings().url;
  if (is_another && !last->peer.url.empty() && machine_.tracker().primary().url.empty())
    machine_.tracker().follow(last->peer, roster.epoch);
}

// This node's roster is outdated if it has been away since its own term.
void StoreOutage::follow_leader(const std::vector<Witness>& nodes) {
  for (const Witness& node : nodes) {
    if (node.answer && node.answer->epoch != Epoch() && node.url != machine_.tracker().primary().url)
      machine_.heard_of_primary(*node.answer, node.url);
  }
}

void StoreOutage::survey_nodes() {
  if (!parts_.options.candidate || machine_.state().is_stopping()) return;
  if (survey_ && !awaits(*survey_)) return try_to_resume(std::exchange(survey_, nullptr)->nodes());
  if (survey_ || now_ms() < resume_at_ms_) return;
  resume_at_ms_ = now_ms() + kResumeAgainMs;
  asked_ms_ = now_ms();
  if (last_holder_.get().pledge.empty()) return try_to_resume({});
  std::vector<std::string> urls;
  for (const Roster::Node& node : machine_.lease().roster().nodes) {
    if (node.peer.node != parts_.node.node() && !node.peer.url.empty()) urls.push_back(node.peer.url);
  }
  wire::Hello question = question_of(parts_.node, wire::kKindResumption);
  question.epoch = machine_.lease().roster().epoch;
  survey_ = std::make_unique<Inquiry>(parts_.threads.loop, urls, question, [] {});
}

void StoreOutage::try_to_resume(const std::vector<Witness>& nodes) {
  follow_leader(nodes);
  const int64_t stays_ms = machine_.lease().roster().stays_ms;
  // A promise shows in the evidence only when it is stored. And a primary that has left for its disk stays away.
  if (machine_.tracker().is_promising() || (stays_ms != 0 && parts_.disk.trouble())) return;
  // Without the file nothing depends on the databases, of which there may be very many.
  const std::string& url = machine_.settings().url;
  Evidence evidence = was_holder() ? parts_.own_evidence(Occasion::kOutage, url)
                                   : Evidence{Occasion::kOutage, parts_.options, own_witness(parts_.node, url)};
  evidence.disk.was_last_holder = is_last_holder();
  evidence.disk.pledge = last_holder_.get().pledge;
  evidence.has_standby = has_standby();
  evidence.lease.roster = machine_.lease().roster();
  evidence.peers = nodes;
  const Decision decision = decide(evidence);
  refusal_ = decision.verb == Decision::Verb::kLead ? "" : decision.reason;
  is_resumption_refused_ = decision.awaits(Decision::Source::kLease);
  if (!refusal_.empty()) return;
  is_resumed_ = true;
  machine_.resume(decision);
  overstay(asked_ms_ + (stays_ms != 0 ? stays_ms : ttl_ms_), stays_ms != 0);
}

void StoreOutage::note_whether_past_lease() {
  const RoleState& state = machine_.state();
  const bool is_primary = state.role() == NodeRole::kPrimary && state.holds_lease();
  const bool is_past = is_primary && now_ms() >= state.term()->until_ms();
  if (is_primary) has_overstayed_ = is_past;
  if (std::exchange(is_past_lease_, is_past) || !is_past) return;
  parts_.env.log.warning("the store is away, and this primary goes on without its lease")
      .kv("error", machine_.lease().backend().trouble());
}

std::string StoreOutage::trouble() const {
  if (!is_store_away()) return "";
  if (!refusal_.empty()) return refusal_ + ": ";
  return is_past_lease_ ? "this primary goes on without its lease, and catches up when the store is back: " : "";
}

void StoreOutage::observe(const LeaseState& state) {
  if (!is_in_bucket_) return;
  // No primary of a later epoch can have asked.
  if (resumable() == LastHolder::kUnknownEpoch && state.epoch != Epoch())
    remember([&](LastHolder& last) { last.resumable = std::max(state.epoch, parts_.node.epoch()); });
  const uint64_t cluster = parts_.node.cluster_of_lease(state.note.cluster_id);
  const Result<Roster> roster = Roster::parse(state.note.text);
  const bool is_own = was_last_epoch_own(parts_.node.node(), parts_.node.epochs().synced, state.acquired_by,
                                         roster.ok() ? &roster.value() : nullptr);
  const bool is_anothers = !is_own && (state.holder || state.epoch > parts_.node.epoch());
  if (!is_anothers && (cluster == 0 || cluster == parts_.node.cluster())) return;
  remember([&](LastHolder& last) { last = {.resumable = state.epoch > last.resumable ? Epoch() : last.resumable}; });
  if (parts_.databases.keeps_capturing()) parts_.databases.set_epoch(Epoch());
  if (is_resumed_)
    machine_.step_down_for_other(Error(ErrorCode::kReadOnly, "another node has held the lease meanwhile"));
}

bool StoreOutage::lease_acquired(Epoch epoch) {
  if (!is_in_bucket_) return false;
  remember([&](LastHolder& last) {
    // Ahead of the election, which stores the epoch as synced and may then be cut short.
    if (is_last_holder()) last.epoch = epoch;
    last.pledge.clear();
  });
  return is_resumed_.exchange(false);
}

void StoreOutage::became_primary() {
  if (!is_in_bucket_) return;
  if (!parts_.options.durability.wants_copies())
    remember([&](LastHolder& last) { last.epoch = parts_.node.epochs().synced; });
  if (const std::optional<bool> holds = last_holder_.get().holds_application)
    machine_.state().keeper()->set_holds_application(*holds);
}

Status StoreOutage::hands_off() {
  Status may_pass;
  parts_.access.run([&] {
    if (is_store_away() && last_holder_.may_have_pledge()) {
      may_pass = Error(ErrorCode::kUnavailable, "the lease cannot pass: " + machine_.lease().backend().trouble());
    } else {
      remember([](LastHolder& last) { last.epoch = Epoch(); });
    }
  });
  TRY(may_pass);
  store_last_holder();
  return {};
}

// After a failure the file still has what is safe: an old pledge binds, and a question is not answered.
void StoreOutage::store_last_holder() {
  static_cast<void>(parts_.reserve.lend([this] { return last_holder_.store(); }).ok());
}

void StoreOutage::remember(const std::function<void(LastHolder&)>& change) {
  const LastHolder former = last_holder_.get();
  LastHolder last = former;
  change(last);
  if (last == former) return;
  last_holder_.set(last);
  machine_.post_job([this] { store_last_holder(); });
}

}  // namespace litefs

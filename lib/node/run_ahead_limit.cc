#include "node/run_ahead_limit.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/planted_bug.h"
#include "node/forward/task_threads.h"

namespace litefs {
namespace {

constexpr int64_t kOverdueMinMs = 50;
constexpr int64_t kOverdueRoundTrips = 4;
// The median of so many probes is the round trip, so that one large transaction does not loosen the limit.
constexpr size_t kRoundTripsKept = 7;
// A response that the proxy holds usually gets its commit acknowledged sooner, in one round trip with other commits.
// An earlier probe would add round trips and fsyncs to that.
constexpr int64_t kProbeAfterMs = kOverdueMinMs / 2;
// The node may read a commit from the WAL this long after the application has made it.
constexpr int64_t kCaptureDelayMs = 10;
constexpr int64_t kProbeAgainAfterMs = 50;
constexpr std::chrono::milliseconds kBacklogLookEvery{5};
constexpr int64_t kBatchMs = 2;
constexpr size_t kBatchesMax = 1024;

Error refusal_for(const Error& cause) {
  if (cause.code() == ErrorCode::kReadOnly) return cause;
  return {ErrorCode::kUnavailable,
          "the commit is refused, and has not happened: an earlier commit is not acknowledged, as " + cause.message()};
}

}  // namespace

RunAheadLimit::RunAheadLimit(RoleParts parts, DatabaseRelay& relay)
    : parts_(std::move(parts)),
      relay_(relay),
      is_needed_(durability_.runs_ahead || (durability_.wants_copies() && !durability_.refuses_unguarded)) {
  if (is_needed_) relay_.watchers().add(*this);
}

RunAheadLimit::~RunAheadLimit() { stop(); }  // NOLINT(bugprone-exception-escape): only for lack of memory

void RunAheadLimit::stop() {
  {
    MutexLock lock(mutex_);
    if (std::exchange(is_stopped_, true)) return;
  }
  if (is_needed_) relay_.watchers().remove(*this);
  watcher_.stop();
  probes_.stop();
}

bool RunAheadLimit::is_acknowledged(const std::string& name, TxId txid) const {
  return parts_.followers.is_met({name, txid, durability_.of(name)});
}

int64_t RunAheadLimit::allowed_ms(const std::string& name) const {
  if (round_trips_ms_.empty()) return kOverdueMinMs;
  std::vector<int64_t> sorted(round_trips_ms_.begin(), round_trips_ms_.end());
  std::ranges::sort(sorted);
  const int64_t median_ms = sorted[(sorted.size() - 1) / 2];
  return std::max(kOverdueMinMs, std::min(kOverdueRoundTrips * median_ms, durability_.wanted_of(name).timeout_ms));
}

void RunAheadLimit::position_moved(const std::string& name, std::span<const TransactionInfo> steps) {
  const Position& position = steps.back().position;
  if (!parts_.databases.is_primary() || position.epoch != parts_.databases.epoch()) return;
  if (is_acknowledged(name, position.txid)) return;
  MutexLock lock(mutex_);
  Backlog& backlog = note(name, position.txid);
  // A commit that did not have to ask can be captured a little after its time is over.
  if (position.txid > backlog.admitted && now_ms() > backlog.free_until_ms + kCaptureDelayMs)
    backlog.batches.back().has_unguarded = true;
}

RunAheadLimit::Backlog& RunAheadLimit::note(const std::string& name, TxId txid) {
  const int64_t now = now_ms();
  Backlog& backlog = backlogs_[name];
  if (const Epoch epoch = parts_.databases.epoch(); backlog.epoch != epoch) backlog = {.batches = {}, .epoch = epoch};
  std::deque<Batch>& batches = backlog.batches;
  const bool is_open = !batches.empty() && batches.back().since_ms > backlog.sealed_ms;
  if (is_open && (now - batches.back().since_ms < kBatchMs || batches.size() >= kBatchesMax)) {
    batches.back().through = std::max(batches.back().through, txid);
  } else {
    batches.push_back({txid, std::max(now, backlog.sealed_ms + 1)});
  }
  if (!is_watching_ && !is_stopped_) {
    std::function<void()> job = [this] { watch(); };
    is_watching_ = watcher_.try_post(job);
  }
  return backlog;
}

void RunAheadLimit::drop_acknowledged(const std::string& name, Backlog& backlog) {
  while (!backlog.batches.empty() && is_acknowledged(name, backlog.batches.front().through)) {
    backlog.batches.pop_front();
    backlog.has_timed_out = false;
  }
}

void RunAheadLimit::forget_acknowledged() {
  MutexLock lock(mutex_);
  for (auto& [name, backlog] : backlogs_) drop_acknowledged(name, backlog);
}

// Nothing: a commit is overdue. The commit that asks is noted at once, so the limit holds even if the capture stalls.
std::optional<int64_t> RunAheadLimit::try_admit(Database& database) {
  const std::string& name = database.name();
  const TxId next{database.position().txid.value + 1};
  MutexLock lock(mutex_);
  if (is_stopped_) return std::nullopt;
  Backlog& backlog = note(name, next);
  drop_acknowledged(name, backlog);
  const int64_t now = now_ms();
  const int64_t overdue_ms = (backlog.batches.empty() ? now : backlog.batches.front().since_ms) + allowed_ms(name);
  if (now >= overdue_ms && !PLANTED("unbounded-run-ahead")) return std::nullopt;
  backlog.free_until_ms = std::max(backlog.free_until_ms, overdue_ms);
  backlog.admitted = next;
  return overdue_ms;
}

void RunAheadLimit::admit(const std::shared_ptr<Database>& database, const CommitPoint& point, const Admitted& done) {
  if (const std::optional<int64_t> free_until_ms = try_admit(*database))
    return pass(database, point, *free_until_ms, done);
  // The writer has SQLite's write lock, so this position stays the last one.
  if (const auto captured = database->update_position(); !captured.ok()) return done(captured.error());
  const Epoch epoch = parts_.databases.epoch();
  const auto waited = [=, this](const Status& acknowledged) {
    if (!acknowledged.ok()) return done(refusal_for(acknowledged.error()));
    {
      MutexLock lock(mutex_);
      const auto found = backlogs_.find(database->name());
      if (found != backlogs_.end() && found->second.epoch == epoch) {
        found->second.batches.clear();
        found->second.has_timed_out = false;
      }
    }
    // A wait may end on the loop's thread, which must not wait for the disk.
    parts_.threads.workers.post_or_run([=, this] { pass(database, point, try_admit(*database).value_or(0), done); });
  };
  parts_.gate.replicate_later(database, database->position().txid, durability_.of(database->name()), waited);
}

Status RunAheadLimit::admit(const std::shared_ptr<Database>& database, const CommitPoint& point) {
  return await_status([&](const Followers::Done& done) {
    admit(database, point,
          [done](const Result<int64_t>& admitted) { done(admitted.ok() ? Status() : admitted.error()); });
  });
}

// The gate still checks the lease, and that no earlier commit is in doubt.
void RunAheadLimit::pass(const std::shared_ptr<Database>& database, const CommitPoint& point, int64_t free_until_ms,
                         const Admitted& done) {
  parts_.gate.commit_later(database, {.point = point, .durability = Durability()}, [=, this](const Status& passed) {
    done(passed.ok() ? Result<int64_t>(std::min(free_until_ms, parts_.gate.lease_end_ms())) : passed.error());
  });
}

// Runs for as long as any database has a backlog.
void RunAheadLimit::watch() {
  using Holds = std::map<std::shared_ptr<Database>, WriterHold>;
  Holds held;
  for (bool goes_on = true; goes_on;) {
    parts_.env.runtime.sleep_for(kBacklogLookEvery);
    std::map<std::string, std::shared_ptr<Database>> databases;
    {
      MutexLock lock(mutex_);
      for (const auto& [name, backlog] : backlogs_) databases[name];
    }
    for (auto& [name, database] : databases) database = parts_.store.find(name);
    Holds wanted;
    for (const auto& [database, hold] : held) wanted[database] = WriterHold::kNone;
    {
      MutexLock lock(mutex_);
      for (const auto& [name, database] : databases) {
        Backlog& backlog = backlogs_.at(name);
        const Step next = step(name, backlog, database.get());
        if (next.probes) probes_.post([this, database, epoch = backlog.epoch] { probe(database, epoch); });
        if (next.hold != WriterHold::kNone) wanted[database] = next.hold;
        const bool is_done = backlog.batches.empty() && backlog.next_probe_ms != INT64_MAX;
        if (is_done && now_ms() > backlog.free_until_ms + kCaptureDelayMs) backlogs_.erase(name);
      }
      const bool holds_any = std::ranges::any_of(wanted, [](auto& one) { return one.second != WriterHold::kNone; });
      goes_on = is_watching_ = holds_any || (!backlogs_.empty() && !is_stopped_);
    }
    FrontEnd* const front_end = durability_.refuses_unguarded ? nullptr : relay_.front_end();
    for (const auto& [database, hold] : front_end ? wanted : Holds()) front_end->hold_unguarded(database, hold);
    std::erase_if(wanted, [](const auto& one) { return one.second == WriterHold::kNone; });
    held = std::move(wanted);
  }
}

RunAheadLimit::Step RunAheadLimit::step(const std::string& name, Backlog& backlog, const Database* database) {
  // A primary that has lost its lease holds its writers until the database has become a replica's.
  const bool is_current = backlog.epoch == parts_.databases.epoch();
  const bool is_being_demoted = database && !parts_.databases.is_primary() && database->captures();
  if (is_stopped_ || !database || !(is_current || is_being_demoted)) backlog.batches.clear();
  drop_acknowledged(name, backlog);
  if (backlog.batches.empty()) return {};
  const int64_t now = now_ms();
  const int64_t age_ms = now - backlog.batches.front().since_ms;
  Step next{.probes = is_current && age_ms >= kProbeAfterMs && now >= backlog.next_probe_ms};
  if (next.probes) backlog.next_probe_ms = INT64_MAX;
  const bool has_unguarded = std::ranges::any_of(backlog.batches, &Batch::has_unguarded);
  if (has_unguarded && age_ms >= allowed_ms(name) && database->captures() && !PLANTED("unbounded-run-ahead"))
    next.hold = backlog.has_timed_out || !parts_.gate.has_lease() ? WriterHold::kRefuse : WriterHold::kDelay;
  return next;
}

void RunAheadLimit::probe(const std::shared_ptr<Database>& database, Epoch epoch) {
  const std::string& name = database->name();
  const int64_t began_ms = now_ms();
  {
    MutexLock lock(mutex_);
    if (const auto found = backlogs_.find(name); found != backlogs_.end()) found->second.sealed_ms = began_ms;
  }
  const auto ended = [=, this](const Status& outcome) { probe_ended(name, epoch, began_ms, outcome); };
  if (const auto captured = database->update_position(); !captured.ok()) return ended(captured.error());
  const TxId txid = database->position().txid;
  if (is_acknowledged(name, txid)) return probe_ended(name, epoch, -1, {});
  parts_.gate.replicate_later(database, txid, durability_.of(name), ended);
}

// `began_ms`: -1 if the probe needed no round trip.
void RunAheadLimit::probe_ended(const std::string& name, Epoch epoch, int64_t began_ms, const Status& outcome) {
  MutexLock lock(mutex_);
  const auto found = backlogs_.find(name);
  if (found == backlogs_.end() || found->second.epoch != epoch) return;
  Backlog& backlog = found->second;
  backlog.next_probe_ms = outcome.ok() ? 0 : now_ms() + kProbeAgainAfterMs;
  if (!outcome.ok()) {
    backlog.has_timed_out = backlog.has_timed_out || outcome.error().code() == ErrorCode::kTimedOut;
    return;
  }
  // After a timeout, the time of the next probe says more about the outage than about the distance.
  if (!std::exchange(backlog.has_timed_out, false) && began_ms >= 0) round_trips_ms_.push_back(now_ms() - began_ms);
  if (round_trips_ms_.size() > kRoundTripsKept) round_trips_ms_.pop_front();
  std::erase_if(backlog.batches, [&](const Batch& batch) { return batch.since_ms <= backlog.sealed_ms; });
}

}  // namespace litefs

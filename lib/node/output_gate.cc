#include "node/output_gate.h"

#include <algorithm>
#include <utility>

#include "node/core/backup_control.h"

namespace litefs {
namespace {

// Nothing tells when an application lets go of a file that the node has to take in.
constexpr std::chrono::milliseconds kCaptureAgainAfter{20};

Error lost_role() { return {ErrorCode::kReadOnly, "this node is not the primary any more"}; }

}  // namespace

struct OutputGate::Round {
  std::vector<Wait> waits;
  Positions positions;
  Mutex mutex;
  size_t steps GUARDED_BY(mutex) = 1;  // that have not ended
  Status outcome GUARDED_BY(mutex);

  void add_step() {
    MutexLock lock(mutex);
    ++steps;
  }
};

OutputGate::OutputGate(RoleParts parts, DatabaseRelay& relay) : parts_(std::move(parts)), relay_(relay) {
  if (durability_.wants_copies()) relay_.watchers().add(*this);
}

OutputGate::~OutputGate() { stop(); }

void OutputGate::stop() {
  {
    MutexLock lock(mutex_);
    if (is_stopping_.exchange(true)) return;
  }
  if (durability_.wants_copies()) relay_.watchers().remove(*this);
  rounds_.stop();
  uploads_.stop();
}

void OutputGate::position_moved(const std::string& name, std::span<const TransactionInfo> steps) {
  if (!parts_.databases.may_capture()) return;  // a term's first round looks at all databases
  MutexLock lock(mutex_);
  unconfirmed_[name] = steps.back().position.txid;
}

void OutputGate::role_changed() { stamp(); }

OutputGate::Stamp OutputGate::stamp() {
  MutexLock lock(mutex_);
  return stamp_locked();
}

// A handoff that is taken back goes on in the same epoch, and so in the same term.
OutputGate::Stamp OutputGate::stamp_locked() {
  const Epoch epoch = parts_.databases.epoch();
  if (epoch.value != 0 && std::exchange(epoch_, epoch) != epoch) ++terms_;
  return {terms_, epoch.value != 0};
}

bool OutputGate::stayed_replica(Stamp since) {
  const Stamp now = stamp();
  return !since.is_primary && !now.is_primary && now.terms == since.terms;
}

void OutputGate::wait(Stamp since, Done done, Scope scope) {
  {
    MutexLock lock(mutex_);
    if (!is_stopping_) {
      waits_.push_back({since, std::move(done), std::move(scope)});
      if (waits_.size() > 1) return;
      rounds_.grow_to(1);
      if (durability_.has_backup_level()) uploads_.grow_to(1);
      return rounds_.post([this] { run_round(); });
    }
  }
  done(lost_role());
}

// Nearly always all waits have one scope.
void OutputGate::run_round() {
  std::vector<Wait> waits;
  {
    MutexLock lock(mutex_);
    waits.swap(waits_);
  }
  while (!waits.empty()) {
    const auto round = std::make_shared<Round>();
    const Scope scope = waits.front().scope;
    const auto alike = std::stable_partition(waits.begin(), waits.end(), [&](auto& one) { return one.scope != scope; });
    round->waits.assign(std::make_move_iterator(alike), std::make_move_iterator(waits.end()));
    waits.erase(alike, waits.end());
    begin(round);
  }
}

void OutputGate::begin(const std::shared_ptr<Round>& round) {
  Scope scope = round->waits.front().scope;
  const int64_t asked_ms = scope.timeout_ms;
  if (asked_ms == 0) scope.timeout_ms = durability_.wanted_of(scope.name).timeout_ms;
  Result<Positions> captured = capture(scope);
  if (!captured.ok()) return step_ended(round, captured.error());
  round->positions = std::move(captured).value();
  Positions for_backup;
  for (const auto& [name, position] : round->positions) {
    Durability durability = durability_.wanted_of(name);
    if (asked_ms != 0) durability.timeout_ms = asked_ms;
    const std::shared_ptr<Database> database = parts_.store.find(name);
    if (!database || position.txid.value == 0 || (!database->exists() && position.epoch != parts_.databases.epoch()))
      continue;  // nobody acknowledges a deletion of long ago
    if (durability.in_backup) for_backup.emplace_back(name, position);
    round->add_step();
    parts_.gate.replicate_later(database, position.txid, durability,
                                [this, round](const Status& replicated) { step_ended(round, replicated); });
  }
  if (!for_backup.empty()) upload(round, for_backup, scope.timeout_ms);
  step_ended(round, {});
}

Status OutputGate::capture_once(const std::string& name) {
  if (FrontEnd* front_end = relay_.front_end()) TRY(front_end->catch_up_with(name));
  // The front end has reopened the evicted ones that were written.
  for (const std::shared_ptr<Database>& database : parts_.store.open_ones()) {
    const Durability& wanted = durability_.wanted_of(database->name());
    if ((!name.empty() && database->name() != name) || (!wanted.waits() && !wanted.in_backup)) continue;
    const DatabaseState state = database->state();
    if (state == DatabaseState::kReady) TRY(database->update_position());
    database->wal().unasked_since_ns = 0;
    if (state == DatabaseState::kStopped || state == DatabaseState::kFenced)
      return Error(ErrorCode::kUnavailable, "'" + database->name() + "' is " + database_state_name(state));
  }
  return {};
}

Result<OutputGate::Positions> OutputGate::capture(const Scope& scope) {
  const Runtime::TimePoint until = parts_.env.runtime.now() + std::chrono::milliseconds(scope.timeout_ms);
  for (;; parts_.env.runtime.sleep_for(kCaptureAgainAfter)) {
    if (is_stopping_ || !parts_.databases.is_primary()) return lost_role();
    const Status captured = capture_once(scope.name);
    if (captured.ok()) break;
    if (parts_.env.runtime.now() >= until) return Error(ErrorCode::kTimedOut, captured.error().message());
  }
  bool is_first = false;
  {
    MutexLock lock(mutex_);
    is_first = std::exchange(listed_term_, terms_) != terms_;
  }
  const auto all = is_first ? parts_.store.all() : std::vector<std::shared_ptr<Database>>();
  Positions positions;
  {
    MutexLock lock(mutex_);
    for (const std::shared_ptr<Database>& database : all) unconfirmed_.try_emplace(database->name());
    for (const auto& [name, txid] : unconfirmed_) {
      if (scope.name.empty() || name == scope.name) positions.emplace_back(name, Position());
    }
  }
  for (auto& [name, position] : positions) {
    if (const std::shared_ptr<Database> database = parts_.store.find(name)) position = database->position();
  }
  return positions;
}

// One at a time is enough, as the uploader takes all that is committed.
void OutputGate::upload(const std::shared_ptr<Round>& round, const Positions& positions, int64_t timeout_ms) {
  const Runtime::TimePoint until = parts_.env.runtime.now() + std::chrono::milliseconds(timeout_ms);
  round->add_step();
  uploads_.post_or_run([this, round, positions, until] {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - parts_.env.runtime.now());
    const BackupControl::Wait wait{.timeout_ms = std::max<int64_t>(0, left.count()),
                                   .is_cancelled = [this] { return is_stopping_.load(); }};
    BackupControl* const backup = parts_.env.backup;
    step_ended(round, backup ? backup->upload(positions, wait) : Error(ErrorCode::kUnavailable, "there is no backup"));
  });
}

void OutputGate::step_ended(const std::shared_ptr<Round>& round, const Status& status) {
  Status outcome;
  {
    MutexLock lock(round->mutex);
    if (round->outcome.ok()) round->outcome = status;
    if (--round->steps != 0) return;
    outcome = round->outcome;
  }
  Stamp now;
  {
    MutexLock lock(mutex_);
    now = stamp_locked();
    if (outcome.ok() && (!now.is_primary || !parts_.gate.has_lease())) outcome = lost_role();
    for (const auto& [name, position] : outcome.ok() ? round->positions : Positions()) {
      const auto found = unconfirmed_.find(name);
      if (found != unconfirmed_.end() && found->second <= position.txid) unconfirmed_.erase(found);
    }
  }
  for (const Wait& wait : round->waits) {
    const bool is_one_term = now.terms == wait.since.terms + (wait.since.is_primary ? 0 : 1);
    wait.done(outcome.ok() && !is_one_term ? lost_role() : outcome);
  }
}

}  // namespace litefs

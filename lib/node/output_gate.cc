#include "node/output_gate.h"

#include <algorithm>
#include <future>
#include <utility>

#include "base/check.h"
#include "base/planted_bug.h"
#include "db/capture/foreign_writes.h"
#include "db/lifecycle/lifecycle.h"
#include "node/core/backup_control.h"
#include "node/core/files_control.h"

namespace litefs {
namespace {

// Nothing tells when an application lets go of a file that the node has to take in.
constexpr std::chrono::milliseconds kCaptureAgainAfter{20};
// A file that goes together with all of DATA/db is missing, and not deleted. `rm -r` takes the files first.
constexpr std::chrono::milliseconds kRemovalSettles{20};
// UnreadableFiles has to know of a recent time at which all was captured.
constexpr int64_t kRoundCountsForNs = 100'000'000;
// All writes wait meanwhile.
constexpr int64_t kLastCommitsMaxMs = 2000;
// Each costs is_clear() a system call.
constexpr size_t kClearDatabasesMax = 8;
// A large transaction that holds up other databases' responses for so long is worth a warning.
constexpr int64_t kHeldUpMs = 1000;

Error lost_role() { return {ErrorCode::kReadOnly, "this node is not the primary any more"}; }

// The keeper's own commits to the archive wait too, but not for the keeper.
bool covers_files(const std::string& name, bool is_for_response) {
  return name.empty() || (name == kArchiveName && is_for_response);
}

// After a round's capture. A file that is refused from here on was changed after these responses had ended.
void fail_for_refused_files(std::vector<OutputWait>& waits, uint64_t refusals) {
  for (OutputWait& wait : waits) {
    if (wait.since.refused_files.value_or(refusals) == refusals) continue;
    wait.done = [done = std::move(wait.done)](const Status& waited) {
      done(waited.ok() ? Status(refused_file_error()) : waited);
    };
  }
}

// Whether the application has a database besides this one.
bool has_other_database(Store& store, const std::string& name) {
  return std::ranges::any_of(store.all(), [&](const std::shared_ptr<Database>& other) {
    return other->name() != name && other->name() != kArchiveName && other->exists();
  });
}

bool is_mounted(const Options& options) { return !options.fuse_dir.empty() && !options.program.serve.is_on; }

// With journal_mode MEMORY or OFF, and with some journals that are passed through, no request to a mount tells of a
// commit. To look is no use of the database.
Status capture_unseen(Database& database) {
  if (database.is_resting() || (database.wal().is_wal_open() && !database.foreign_writes().are_known())) return {};
  const bool was_used = database.lifecycle().take_used();
  TRY(database.journal().capture_missed_end());
  if (!TRY(database.foreign_writes().capture()) && !was_used) database.lifecycle().take_used();
  if (was_used) database.lifecycle().note_used();
  return {};
}

// All, or only the one of this name.
std::vector<std::shared_ptr<Database>> open_ones(Store& store, const std::string& name) {
  if (name.empty()) return store.open_ones();
  const std::shared_ptr<Database> database = store.find(name);
  if (database && !database->is_resting() && database->state() == DatabaseState::kReady) return {database};
  if (database && database->is_resting()) return {};
  std::vector<std::shared_ptr<Database>> open = store.open_ones();
  std::erase_if(open, [&](const std::shared_ptr<Database>& one) { return one != database; });
  return open;
}

// The timeout is for a store that takes nothing, so a large transaction gets as long as its upload needs. Beyond the
// size of the databases and their logs, the uploads are other databases'.
Status upload_while_it_moves(BackupControl& backup, Store& store,
                             const std::vector<std::pair<std::string, Position>>& positions,
                             const BackupControl::Wait& wait) {
  const uint64_t first_bytes = backup.status().uploaded_bytes;
  for (uint64_t before_bytes = first_bytes;;) {
    Status uploaded = backup.upload(positions, wait);
    if (uploaded.ok() || uploaded.error().code() != ErrorCode::kTimedOut || wait.timeout_ms == 0) return uploaded;
    uint64_t own_bytes = 0;
    for (const auto& [name, position] : positions) {
      if (const std::shared_ptr<Database> database = store.find(name)) own_bytes += database->info().bytes_with_log();
    }
    const BackupStatus after = backup.status();
    if (!after.has_progressed(before_bytes) || after.uploaded_bytes - first_bytes >= own_bytes) return uploaded;
    before_bytes = after.uploaded_bytes;
  }
}

}  // namespace

struct OutputGate::Round {
  std::vector<OutputWait> waits;
  Positions positions;
  std::map<std::string, bool> gaps;  // by name: whether a wait needs what the node has copied of that file
  bool is_sent = false;              // RoundQueue::sent()
  int64_t began_ns = 0;              // 0: it is a writer's own
  Mutex mutex;
  size_t steps GUARDED_BY(mutex) = 1;  // that have not ended
  Status outcome GUARDED_BY(mutex);

  void add_step() {
    MutexLock lock(mutex);
    CHECK_GT(steps, 0U);  // else the round's waits have been answered without this step
    ++steps;
  }
};

// A step that the backup or the standby can end well. It fails when both have, with the backup's error.
struct OutputGate::Upload {
  std::atomic<bool> has_ended{false};
  std::atomic<size_t> standby_waits{0};  // that have not succeeded
  std::atomic<bool> has_standby_failed{false};
  std::atomic<int> ways{1};  // that have not failed
  Status uploaded;           // set before the backup's way counts as failed
};

OutputGate::OutputGate(RoleParts parts, DatabaseRelay& relay, const PrimaryTracker& tracker)
    : parts_(std::move(parts)), relay_(relay), tracker_(tracker) {
  if (durability_.wants_copies()) relay_.watchers().add(*this);
}

OutputGate::~OutputGate() { stop(); }

void OutputGate::stop() {
  if (is_stopping_.exchange(true)) return;
  if (durability_.wants_copies()) relay_.watchers().remove(*this);
  rounds_.stop();
  uploads_.stop();
}

void OutputGate::position_moved(const std::string& name, std::span<const TransactionInfo> steps) {
  if (!parts_.databases.may_capture()) return;  // a term's first round looks at all databases
  MutexLock lock(mutex_);
  if (is_handed_off_ && !parts_.databases.is_primary()) return;  // these are the successor's
  unconfirmed_[name] = steps.back().position.txid;
}

// The front end of plain files starts a database anew when its file has gone.
void OutputGate::database_changed(const std::string& name) {
  if (!parts_.options.program.serve.is_on) return;
  MutexLock lock(mutex_);
  changed_.insert(name);
}

// The uploader also takes commits for which nobody waits. It forgets what it has stored soon after the node's term.
void OutputGate::role_changed() {
  if (!stamp().is_ahead) return;
  forget_confirmed([this](Database& database, const Durability& wanted) {
    return !wanted.waits() && (!wanted.in_backup || is_backed_up(database));
  });
}

void OutputGate::confirm_handoff() {
  if (!durability_.at_response || !durability_.wants_copies() || parts_.options.proxy.standby) return;
  const bool has_read_all = has_read_all_databases();
  replicate_last_commits();
  forget_confirmed([this](Database& database, const Durability& wanted) {
    return parts_.followers.is_met({database.name(), database.position().txid, wanted}) &&
           (!wanted.in_backup || is_backed_up(database));
  });
  MutexLock lock(mutex_);
  is_handed_off_ = has_read_all;
}

// The successor has them, but may not have synced them, and may be no majority.
void OutputGate::replicate_last_commits() {
  std::map<std::string, TxId> moved;
  {
    MutexLock lock(mutex_);
    moved = unconfirmed_;
  }
  std::vector<std::future<void>> ends;
  for (const auto& [name, txid] : moved) {
    const std::shared_ptr<Database> database = txid.value != 0 ? parts_.store.find(name) : nullptr;
    Durability wanted = durability_.wanted_of(name);
    if (!database || parts_.followers.is_met({name, txid, wanted})) continue;
    if (!parts_.followers.is_met({name, TxId(), wanted})) continue;  // too few are connected
    wanted.timeout_ms = std::min(wanted.timeout_ms, kLastCommitsMaxMs);
    wanted.falls_back = false;
    const auto ended = std::make_shared<std::promise<void>>();
    ends.push_back(ended->get_future());
    parts_.gate.replicate_later(database, txid, wanted, [ended](const Status&) { ended->set_value(); });
  }
  for (const std::future<void>& end : ends) end.wait();
}

// A database that the node cannot read may have commits that no position tells of.
bool OutputGate::has_read_all_databases() {
  if (FrontEnd* const front_end = relay_.front_end()) {
    const Result<std::map<std::string, Error>> unreadable = front_end->catch_up_with_readable();
    if (!unreadable.ok() || !unreadable.value().empty()) return false;
  }
  return std::ranges::none_of(parts_.store.open_ones(), [](const std::shared_ptr<Database>& database) {
    const DatabaseState state = database->state();
    return state == DatabaseState::kStopped || state == DatabaseState::kFenced;
  });
}

bool OutputGate::is_backed_up(Database& database) const {
  BackupControl* const backup = parts_.env.backup;
  return (backup ? backup->stored_position(database.name()) : std::nullopt).value_or(Position()) == database.position();
}

void OutputGate::forget_confirmed(const IsConfirmed& is_confirmed) {
  list_databases_of_term();
  std::map<std::string, TxId> unconfirmed;
  {
    MutexLock lock(mutex_);
    unconfirmed = unconfirmed_;
  }
  for (const auto& [name, txid] : unconfirmed) {
    const std::shared_ptr<Database> database = parts_.store.find(name);
    if (!database || !is_confirmed(*database, durability_.wanted_of(name))) continue;
    MutexLock lock(mutex_);
    const auto found = unconfirmed_.find(name);
    if (found != unconfirmed_.end() && found->second == txid) unconfirmed_.erase(found);
  }
}

// Nothing is known to be confirmed when a term begins.
void OutputGate::list_databases_of_term() {
  {
    MutexLock lock(mutex_);
    if (listed_term_ == terms_) return;
  }
  const std::vector<std::shared_ptr<Database>> all = parts_.store.all();
  MutexLock lock(mutex_);
  listed_term_ = terms_;
  for (const std::shared_ptr<Database>& database : all) unconfirmed_.try_emplace(database->name());
}

OutputGate::Stamp OutputGate::stamp() {
  MutexLock lock(mutex_);
  Stamp now = stamp_locked();
  now.wall_ms = parts_.env.clock.wall_ms();
  return now;
}

// A handoff that is taken back goes on in the same epoch, and so in the same term.
OutputGate::Stamp OutputGate::stamp_locked() {
  const Epoch epoch = parts_.databases.epoch();
  if (epoch.value == 0) return {.terms = terms_, .is_ahead = tracker_.may_be_ahead() && !is_term_confirmed()};
  if (std::exchange(epoch_, epoch) != epoch && ++terms_ == 1) first_term_wall_ms_ = parts_.env.clock.wall_ms();
  is_handed_off_ = false;
  return {.terms = terms_, .is_primary = true};
}

// Without a term, the commits are those of the node's last run. Until all databases are a replica's, more may come.
bool OutputGate::is_term_confirmed() {
  return terms_ != 0 && listed_term_ == terms_ && !parts_.databases.may_capture() && unconfirmed_.empty();
}

bool OutputGate::has_left_all_confirmed(Stamp since, const std::string& name) {
  MutexLock lock(mutex_);
  const Stamp now = stamp_locked();
  if (!is_handed_off_ || since.is_ahead || now.terms > since.last_term()) return false;
  return name.empty() ? is_term_confirmed() : !unconfirmed_.contains(name);
}

bool OutputGate::stayed_replica(Stamp since) {
  const Stamp now = stamp();
  return !since.is_primary && !since.is_ahead && !now.is_primary && now.terms == since.terms;
}

// In the order of a round: what one step misses has reached the next.
bool OutputGate::is_clear(Stamp since, const std::string& name) {
  const bool is_for_all = name.empty();
  if (is_stopping_ || (is_for_all && parts_.env.clock.monotonic_ns() >= all_readable_until_ns_)) return false;
  const auto is_confirmed = [&]() REQUIRES(mutex_) {
    return is_for_all ? unconfirmed_.empty() && changed_.empty()
                      : !unconfirmed_.contains(name) && !changed_.contains(name);
  };
  {
    // After most writes this tells already, without a system call.
    MutexLock lock(mutex_);
    if (!is_confirmed()) return false;
  }
  FrontEnd* const front_end = relay_.front_end();
  FilesControl* const keeper = covers_files(name, true) ? parts_.env.keeper : nullptr;
  if ((keeper && !keeper->is_stored()) || !front_end || !front_end->is_caught_up()) return false;
  const auto open = is_for_all ? parts_.store.open_ones() : std::vector{parts_.store.find(name)};
  const auto is_drained = [](const std::shared_ptr<Database>& one) { return one && one->wal().is_drained(); };
  if (open.size() > kClearDatabasesMax) return false;
  if (!std::ranges::all_of(open, is_drained)) {
    // The following responses need the same round, and are spared these system calls.
    if (is_for_all) all_readable_until_ns_ = 0;
    return false;
  }
  MutexLock lock(mutex_);
  const Stamp now = stamp_locked();
  return since.is_primary && now.is_primary && since.terms == now.terms && listed_term_ == terms_ && is_confirmed() &&
         parts_.gate.has_lease();
}

void OutputGate::wait(Stamp since, Done done, Scope scope, size_t coming) {
  enqueue({since, std::move(done), std::move(scope), coming});
}

void OutputGate::enqueue(OutputWait wait) {
  if (rounds_.add(wait)) return;
  wait.done(is_stopping_ ? lost_role() : Error(ErrorCode::kUnavailable, "the node cannot start a thread"));
}

// A capture that fails is repeated by the gate's threads, and uploads need their batches.
void OutputGate::wait_as_writer(Stamp since, Done done, Scope scope) {
  const std::shared_ptr<Database> database = parts_.store.find(scope.name);
  if (database) database->wal().gated_ns = parts_.env.clock.monotonic_ns();
  scope.is_for_writer = true;
  const bool has_own_round = !is_stopping_ && !durability_.wanted_of(scope.name).in_backup &&
                             parts_.databases.is_primary() && rounds_.admit_writer(scope.name);
  const auto is_whole = [](const Result<Gaps>& gaps) { return gaps.ok() && gaps.value().empty(); };
  if (has_own_round && is_whole(capture_once(scope))) {
    const auto round = std::make_shared<Round>();
    round->waits.push_back({since, std::move(done), std::move(scope)});
    return replicate(round);
  }
  if (has_own_round) rounds_.ended(scope, 1, false);
  wait(since, std::move(done), std::move(scope));
}

void OutputGate::begin(std::vector<OutputWait> waits) {
  const auto round = std::make_shared<Round>();
  round->waits = std::move(waits);
  round->began_ns = parts_.env.clock.monotonic_ns();
  Scope scope = round->waits.front().scope;
  if (scope.timeout_ms == 0) scope.timeout_ms = durability_.wanted_of(scope.name).timeout_ms;
  const Result<Gaps> gaps = capture(scope);
  if (!gaps.ok()) return step_ended(round, gaps.error());
  if (parts_.env.keeper) fail_for_refused_files(round->waits, parts_.env.keeper->refusals());
  if (!gaps.value().empty()) hold_back(*round, gaps.value(), scope.timeout_ms);
  if (round->waits.empty()) return;
  const bool is_named = scope.is_for_response && !covers_files(scope.name, true);
  if (!is_named || parts_.store.find(scope.name)) return replicate(round);
  // A name that no database has may be another spelling of one that the application has written.
  rounds_.ended(scope, round->waits.size(), false);
  for (OutputWait& one : round->waits) wait(one.since, std::move(one.done), {.is_for_response = true});
}

void OutputGate::hold_back(Round& round, const Gaps& gaps, int64_t timeout_ms) {
  const int64_t now_ns = parts_.env.clock.monotonic_ns();
  std::vector<OutputWait> held;
  for (OutputWait& wait : std::exchange(round.waits, {})) {
    const auto blocker = std::ranges::find_if(gaps, [&](const UnreadableFiles::Gap& gap) {
      return wait.since.wall_ms <= gap.written_wall_ms && gap.copied_ns <= wait.blocked_ns;
    });
    if (blocker == gaps.end()) {
      for (const UnreadableFiles::Gap& gap : gaps) round.gaps[gap.name] |= wait.since.wall_ms <= gap.written_wall_ms;
      round.waits.push_back(std::move(wait));
      continue;
    }
    rounds_.ended(wait.scope, 1, false);
    wait.blocked_ns = std::min(wait.blocked_ns, now_ns);
    if ((now_ns - wait.blocked_ns) / 1'000'000 < timeout_ms) {
      held.push_back(std::move(wait));
    } else {
      wait.done(Error(ErrorCode::kTimedOut, blocker->why.message()));
    }
  }
  if (round.waits.empty() && !held.empty()) parts_.env.runtime.sleep_for(kCaptureAgainAfter);
  for (OutputWait& wait : held) enqueue(std::move(wait));
}

void OutputGate::replicate(const std::shared_ptr<Round>& round) {
  const Scope& scope = round->waits.front().scope;
  const int64_t asked_ms = scope.timeout_ms;
  round->positions = unconfirmed_positions(*round);
  rounds_.sent(scope, !round->positions.empty());
  round->is_sent = true;
  const int64_t allowance_ms = parts_.env.keeper ? parts_.env.keeper->allowance_ms() : 0;
  Positions for_backup;
  bool or_standby = true;
  for (const auto& [name, position] : round->positions) {
    Durability durability = durability_.wanted_of(name);
    durability.timeout_ms = asked_ms != 0 ? asked_ms : durability.timeout_ms + allowance_ms;
    const std::shared_ptr<Database> database = parts_.store.find(name);
    if (!database || position.txid.value == 0 || (!database->exists() && position.epoch != parts_.databases.epoch()))
      continue;  // nobody acknowledges a deletion of long ago
    if (durability.in_backup) for_backup.emplace_back(name, position);
    if (durability.needs_store()) or_standby = false;
    round->add_step();
    parts_.gate.replicate_later(database, position.txid, durability,
                                [this, round](const Status& replicated) { step_ended(round, replicated); });
  }
  const int64_t timeout_ms = asked_ms != 0 ? asked_ms : durability_.wanted_of(scope.name).timeout_ms + allowance_ms;
  if (!for_backup.empty()) upload(round, for_backup, timeout_ms, or_standby);
  step_ended(round, {});
}

Result<OutputGate::Gaps> OutputGate::capture_once(const Scope& scope) {
  const std::string& name = scope.name;
  UnreadableFiles::Capture found{.began_wall_ms = parts_.env.clock.wall_ms(), .covers_past = !scope.is_for_response};
  const int64_t began_ns = parts_.env.clock.monotonic_ns();
  FrontEnd* const front_end = relay_.front_end();
  if (front_end && !name.empty()) TRY(front_end->catch_up_with(name));
  if (front_end && name.empty()) found.unreadable = TRY(front_end->catch_up_with_readable());
  const auto is_asynchronous = [this](const std::string& each) {
    const Durability& wanted = durability_.wanted_of(each);
    return !wanted.waits() && !wanted.in_backup;
  };
  std::erase_if(found.unreadable, [&](const auto& file) { return is_asynchronous(file.first); });
  TRY(record_removals(name));
  // The front end has reopened the evicted ones that were written.
  for (const std::shared_ptr<Database>& database : open_ones(parts_.store, name)) {
    if (is_asynchronous(database->name())) continue;
    const DatabaseState state = database->state();
    if (state == DatabaseState::kReady) TRY(database->update_position());
    if (state == DatabaseState::kReady && is_mounted(parts_.options)) TRY(capture_unseen(*database));
    database->wal().unasked_since_ns = 0;
    if (scope.is_for_response && parts_.options.program.serve.is_on) database->wal().gated_ns = began_ns;
    if (state != DatabaseState::kStopped && state != DatabaseState::kFenced) continue;
    Error why(ErrorCode::kUnavailable, "'" + database->name() + "' is " + database_state_name(state));
    if (!name.empty()) return why;
    found.unreadable.try_emplace(database->name(), why);
  }
  if (!name.empty()) return Gaps();
  if (front_end && !found.unreadable.empty()) found.reported = front_end->unreplicated();
  {
    MutexLock lock(mutex_);
    found.first_term_wall_ms = first_term_wall_ms_;
  }
  all_readable_until_ns_ = found.unreadable.empty() ? began_ns + kRoundCountsForNs : 0;
  return unreadable_.check(found);
}

// The housekeeper would take up to a second for that, and wait until nobody has the file open.
Status OutputGate::record_removals(const std::string& name) {
  if (is_mounted(parts_.options)) return {};  // a mount sees each unlink
  MutexLock turn(removals_mutex_);
  std::vector<std::shared_ptr<Database>> gone;
  if (parts_.options.program.serve.is_on && durability_.wants_copies()) {
    std::set<std::string> names;
    {
      MutexLock lock(mutex_);
      if (name.empty()) names.swap(changed_);
      if (changed_.erase(name) != 0) names.insert(name);
    }
    for (const std::string& each : names) gone.push_back(parts_.store.find(each));
  } else {
    // Nothing tells a VFS, or a gate that does not watch.
    gone = name.empty() ? parts_.store.open_ones() : std::vector{parts_.store.find(name)};
  }
  const auto is_settled = [this](const std::shared_ptr<Database>& database) {
    if (!database || !database->captures() || !database->exists() || database->state() == DatabaseState::kStopped)
      return true;
    const Result<bool> is_there = parts_.env.files.exists(database->paths().database());
    return is_there.ok() && is_there.value();
  };
  std::erase_if(gone, is_settled);
  if (!gone.empty()) parts_.env.runtime.sleep_for(kRemovalSettles);
  Status all;
  for (const std::shared_ptr<Database>& database : gone) {
    const Status taken = parts_.reserve.lend([&]() -> Status {
      if (TRY(database->lifecycle().take_removal(std::nullopt)) || is_settled(database)) return {};
      return Error(ErrorCode::kBusy, "it is not recorded yet");
    });
    if (taken.ok()) continue;
    all = taken.error().with_context("the deletion of '" + database->name() + "'");
    database_changed(database->name());
  }
  return all;
}

Result<OutputGate::Gaps> OutputGate::capture(const Scope& scope) {
  if (FilesControl* const keeper = covers_files(scope.name, scope.is_for_response) ? parts_.env.keeper : nullptr) {
    const auto is_over = [this] { return is_stopping_ || !parts_.databases.is_primary(); };
    const Status stored = keeper->wait_stored({scope.timeout_ms, scope.is_for_response, is_over});
    if (!stored.ok()) return is_over() ? lost_role() : stored.error();
  }
  const Runtime::TimePoint until = parts_.env.runtime.now() + std::chrono::milliseconds(scope.timeout_ms);
  for (;; parts_.env.runtime.sleep_for(kCaptureAgainAfter)) {
    if (is_stopping_ || !parts_.databases.is_primary()) return lost_role();
    Result<Gaps> captured = capture_once(scope);
    if (captured.ok()) return captured;
    if (parts_.env.runtime.now() >= until) return Error(ErrorCode::kTimedOut, captured.error().message());
  }
}

OutputGate::Positions OutputGate::unconfirmed_positions(const Round& round) {
  const std::string& name = round.waits.front().scope.name;
  list_databases_of_term();
  Positions positions;
  {
    MutexLock lock(mutex_);
    const auto [first, end] =
        name.empty() ? std::pair(unconfirmed_.begin(), unconfirmed_.end()) : unconfirmed_.equal_range(name);
    for (const auto& [each, txid] : std::ranges::subrange(first, end)) {
      // Nobody acknowledges a database that cannot be read, and without a TXID it has not moved in this term.
      const bool is_due = !name.empty() || txid.value != 0 || !unreadable_.is_excused(each);
      const auto gap = round.gaps.find(each);
      if (gap == round.gaps.end() ? is_due : gap->second) positions.emplace_back(each, Position());
    }
  }
  for (auto& [each, position] : positions) {
    if (const std::shared_ptr<Database> database = parts_.store.find(each)) position = database->position();
  }
  return positions;
}

// One at a time is enough, as the uploader takes all that is committed.
void OutputGate::upload(const std::shared_ptr<Round>& round, const Positions& positions, int64_t timeout_ms,
                        bool or_standby) {
  const Runtime::TimePoint began = parts_.env.runtime.now();
  const auto step = std::make_shared<Upload>();
  const auto way_ended = [this, round, step](bool is_confirmed) {
    if ((is_confirmed || --step->ways == 0) && !step->has_ended.exchange(true))
      step_ended(round, is_confirmed ? Status() : step->uploaded);
  };
  round->add_step();
  step->ways += or_standby;
  step->standby_waits = positions.size();
  for (size_t i = 0; or_standby && i < positions.size(); ++i) {
    const auto replicated = [step, way_ended](const Status& status) {
      if (status.ok() ? --step->standby_waits == 0 : !step->has_standby_failed.exchange(true)) way_ended(status.ok());
    };
    const auto& [name, position] = positions[i];
    if (const std::shared_ptr<Database> database = parts_.store.find(name)) {
      parts_.gate.replicate_later(database, position.txid, Durability{.timeout_ms = timeout_ms}.by_standby(),
                                  replicated);
    } else {
      replicated(lost_role());
    }
  }
  uploads_.post_or_run([=, this] {
    Runtime& runtime = parts_.env.runtime;
    const auto is_needless = [this, step] { return step->has_ended || is_stopping_; };
    if (or_standby) parts_.gate.give_standby_head_start(began, is_needless);
    if (step->has_ended) return;
    const auto spent = std::chrono::floor<std::chrono::milliseconds>(runtime.now() - began);
    const BackupControl::Wait wait{.timeout_ms = std::max<int64_t>(0, timeout_ms - spent.count()),
                                   .is_cancelled = is_needless};
    BackupControl* const backup = parts_.env.backup;
    step->uploaded = backup ? upload_while_it_moves(*backup, parts_.store, positions, wait)
                            : Error(ErrorCode::kUnavailable, "there is no backup");
    way_ended(step->uploaded.ok());
  });
}

void OutputGate::warn_if_held_up(const Round& round) {
  const Scope& scope = round.waits.front().scope;
  if (!scope.is_for_response || !scope.name.empty()) return;
  const int64_t waited_ms = (parts_.env.clock.monotonic_ns() - round.began_ns) / 1'000'000;
  if (waited_ms < kHeldUpMs) return;
  for (const auto& [name, position] : round.positions) {
    // All databases share an upload, so names do not help there.
    if (!relay_.take_large(name, position.txid) || durability_.wanted_of(name).needs_store()) continue;
    if (!has_other_database(parts_.store, name)) continue;
    parts_.env.log
        .warning(
            "a large transaction has held up all responses that name no databases; name them in the header "
            "Litefs-Databases or in proxy.scopes")
        .kv("database", name)
        .kv("waited_ms", waited_ms);
  }
}

void OutputGate::step_ended(const std::shared_ptr<Round>& round, const Status& status) {
  Status outcome;
  {
    MutexLock lock(round->mutex);
    CHECK_GT(round->steps, 0U);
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
  warn_if_held_up(*round);
  rounds_.ended(round->waits.front().scope, round->waits.size(), round->is_sent);
  for (const OutputWait& wait : round->waits) {
    CHECK_LE(wait.since.terms, now.terms);
    const bool is_one_term = now.terms == wait.since.last_term();
    const Status answer = outcome.ok() && !is_one_term && !PLANTED("response-of-former-term") ? lost_role() : outcome;
    if (answer.ok()) {
      // Between two terms another node may have led, and dropped the writes that the response tells of.
      CHECK(now.is_primary);
      if (wait.since.is_primary) CHECK_EQ(wait.since.terms, now.terms);
    }
    wait.done(answer);
  }
}

}  // namespace litefs

#include "node/forward/turn_keeper.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "db/apply/proposals.h"
#include "env/data_layout.h"
#include "node/core/backup_control.h"

namespace litefs {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kWatchEvery{10};
constexpr milliseconds kSilenceMax{3000};
constexpr milliseconds kLocalWaitMax{500};
// An application here may be creating the database just now.
constexpr milliseconds kEmptyFilePatience{1000};
constexpr size_t kAskersMax = 256;
// A transaction that reads before it writes fails about as often as the lock is taken, so a tenth of the time is much.
constexpr int64_t kSharePeriodMs = 30'000;
constexpr int64_t kShareWarningMs = kSharePeriodMs / 10;
// So that a single long turn, such as a migration's, causes no warning.
constexpr int64_t kShareOfOneMaxMs = 1000;

Error no_longer_primary() { return {ErrorCode::kReadOnly, "that node is not the primary now"}; }

}  // namespace

void LockShare::add(const std::string& name, int64_t held_ms, int64_t now_ms) {
  const MutexLock lock(mutex_);
  if (now_ms >= until_ms_) {
    held_ms_.clear();
    until_ms_ = now_ms + kSharePeriodMs;
  }
  int64_t& sum_ms = held_ms_[name];
  const int64_t before_ms = std::exchange(sum_ms, sum_ms + std::min(held_ms, kShareOfOneMaxMs));
  if (before_ms >= kShareWarningMs || sum_ms < kShareWarningMs) return;
  repeats_
      .line(LogLevel::kWarning, "writes on replicas hold the write lock for over a tenth of the time", name, "", now_ms)
      .kv("database", name)
      .kv("effect", "other writers can get \"database is locked\"")
      .kv("to_mend",
          "list the paths that write in proxy.always-forward, and run jobs that write on the primary. Use a busy "
          "timeout and BEGIN IMMEDIATE");
}

void TurnKeeper::tell(const Asker& asker, Step step, const std::string& text, const Position& position) const {
  parts_.threads.loop.post(
      [&server = parts_.server, node = asker.node, turn = wire::Turn{step, name_, asker.id, position, text, {}}] {
        server.tell_turn(node, turn);
      });
}

void TurnKeeper::heard(NodeId replica, wire::Turn said) {
  const Asker asker{replica, said.id, said.step, now(), said.position};
  const auto is_it = [&](const Asker& one) { return one.node == replica && one.id == said.id; };
  if (said.waits_for_lock()) {
    if (askers_.size() == kAskersMax) return tell(asker, Step::kEnded, "too many replicas wait for a turn");
    return askers_.push_back(asker);
  }
  if (said.step == Step::kReturned) std::erase_if(askers_, is_it);
  if (!turn_ || !is_it(turn_->holder)) {
    if (said.step == Step::kProposed) tell(asker, Step::kRefused, "the turn has ended");
    return;
  }
  if (said.step == Step::kReturned) return turn_.reset();
  if (turn_->proposal.size() + said.bytes.size() > wire::kProposalBytesMax)
    return end_turn("the proposal is too large");
  turn_->proposal.insert(turn_->proposal.end(), said.bytes.begin(), said.bytes.end());
  if (said.step == Step::kProposed) take_proposal();
  if (turn_) turn_->heard = now();
}

void TurnKeeper::replica_left(NodeId replica) {
  std::erase_if(askers_, [replica](const Asker& one) { return one.node == replica; });
  if (turn_ && turn_->holder.node == replica) turn_.reset();
}

void TurnKeeper::wait_for_lock(Done done) {
  if (!database_) return done({});
  fairness_.wanted_here();
  local_writers_.push_back(std::move(done));
}

// A handoff sets the epoch to 0, and the open transaction may still end.
bool TurnKeeper::leads_in_epoch() const {
  const Epoch epoch = parts_.databases.epoch();
  return parts_.gate.has_lease() && (epoch == epoch_ || epoch == Epoch());
}

void TurnKeeper::take_proposal() {
  CHECK(database_ && turn_->epoch == epoch_);
  const Asker holder = turn_->holder;
  const Result<Bytes> record = database_->proposals().record_of(std::exchange(turn_->proposal, {}), epoch_, holder.id);
  Status outcome = record.ok() ? commit(record.value()) : record.error();
  const Position position = database_->position();
  if (outcome.ok()) {
    ++parts_.env.metrics.forwarding.taken;
    return tell(holder, Step::kCommitted, "", position);
  }
  const bool is_unknown = outcome.error().code() == ErrorCode::kOutcomeUnknown;
  tell(holder, is_unknown ? Step::kUnknown : Step::kRefused, outcome.error().message());
  end_turn(outcome.error().message());
  give_lock_back();
}

Status TurnKeeper::commit(const Bytes& record) {
  const Durability durability = parts_.options.durability.of(name_);
  if (!leads_in_epoch()) return no_longer_primary();
  if (durability.waits() && !durability.falls_back && !parts_.followers.is_met({name_, TxId(), durability}))
    return Error(ErrorCode::kUnavailable, "too few replicas are connected (durability " + durability.words() + ")");
  const TxId before = database_->position().txid, txid{before.value + 1};
  Status done = database_->records().apply({record}, before);
  if (database_->info().received.txid != txid) return done.ok() ? Error(ErrorCode::kIo, "it was not logged") : done;
  if (done.ok()) done = replicate(txid, durability);
  if (done.ok()) done = database_->records().apply({}, txid);
  if (done.ok()) return {};
  parts_.gate.begin_doubt(*database_);
  return Error(ErrorCode::kOutcomeUnknown, done.error().message());
}

Status TurnKeeper::replicate(TxId txid, const Durability& durability) {
  return await_status([&](Done done) { parts_.gate.replicate_later(database_, txid, durability, std::move(done)); });
}

// Only a transaction that is durable in the proposal's place decides. Until there is one, an election may bring it
// back.
void TurnKeeper::tell_outcome(const Asker& asker) {
  const Result<Proposals::Successor> next = database_->proposals().successor_of(asker.base);
  const Status decided =
      next.ok() ? replicate(next.value().position.txid, parts_.options.durability.of(name_)) : next.error();
  if (!decided.ok()) return tell(asker, Step::kUnknown, decided.error().message());
  if (next.value().turn != asker.id) return tell(asker, Step::kRefused, "another transaction has taken its place");
  tell(asker, Step::kCommitted, "", next.value().position);
}

void TurnKeeper::end_turn(const std::string& why) {
  if (turn_) tell(turn_->holder, Step::kEnded, why);
  turn_.reset();
}

void TurnKeeper::watch_turn() {
  const auto age = now() - turn_->granted;
  if (!leads_in_epoch()) return end_turn(no_longer_primary().message());
  const bool is_silent = now() - turn_->heard > kSilenceMax;
  if (is_silent || age > milliseconds(parts_.options.replica_writes.turn_max_ms)) {
    const char* const why = is_silent ? "the replica has been silent" : "it has lasted for replication.turn-timeout";
    parts_.env.log.warning("a replica's turn to write is ended")
        .kv("database", name_)
        .kv("node", turn_->holder.node)
        .kv("why", why);
    return end_turn(why);
  }
  const bool is_due = age >= PrimaryFairness::kTimeSlice && (!askers_.empty() || fairness_.is_pause_due(now()));
  if ((is_due || parts_.databases.epoch() != epoch_) && !std::exchange(turn_->is_recalled, true))
    tell(turn_->holder, Step::kRecalled);
}

std::optional<TaskPause> TurnKeeper::step() {
  if (turn_) watch_turn();
  const bool pauses = fairness_.is_pause_due(now());
  if (!turn_ && (askers_.empty() || pauses || parts_.databases.epoch() != epoch_)) give_lock_back();
  if (!turn_ && !askers_.empty() && now() >= fairness_.free_until()) grant_next();
  if (!database_ || now() - taken_ >= kLocalWaitMax) answer_local_writers();
  if (turn_) return kWatchEvery;
  if (askers_.empty()) return database_ ? std::optional(TaskPause(0)) : std::nullopt;
  // A transaction here that has not ended for so long is a long one.
  const TaskPause retry = now() - askers_.front().since > kEmptyFilePatience ? kWatchEvery : TaskPause(100);
  return std::max(retry, std::chrono::ceil<TaskPause>(fairness_.free_until() - now()));
}

void TurnKeeper::grant_next() {
  const Asker asker = askers_.front();
  Status taken = database_ ? Status() : take_lock(asker);
  if (taken.ok() && !database_->exists()) {
    taken = asker.wish == Step::kWantedNew ? create() : Error(ErrorCode::kNotFound, "the primary has no such database");
    // So that this node's applications can open it during the turn.
    if (taken.ok()) return give_lock_back();
  }
  if (!taken.ok() && taken.error().code() == ErrorCode::kBusy) return;
  askers_.pop_front();
  if (!taken.ok()) {
    give_lock_back();
    return tell(asker, Step::kEnded, taken.error().message());
  }
  if (asker.wish == Step::kAsked) return tell_outcome(asker);
  CHECK(!turn_ && database_ && epoch_ != Epoch());
  turn_ = Turn{.holder = asker, .epoch = epoch_, .granted = now(), .heard = now()};
  tell(asker, Step::kGranted, "", database_->position());
}

Status TurnKeeper::take_lock(const Asker& asker) {
  CHECK(!turn_ && !database_);
  epoch_ = parts_.databases.epoch();
  if (epoch_ == Epoch() || !parts_.gate.has_lease()) return no_longer_primary();
  std::shared_ptr<Database> database = parts_.store.find(name_);
  if (!database || !database->exists()) {
    if (asker.wish != Step::kWantedNew) return Error(ErrorCode::kNotFound, "the primary has no such database");
    const Result<FileInfo> file = parts_.env.files.info(databases_dir(parts_.options.data_dir) + "/" + name_);
    const bool is_patient =
        now() - asker.since < kEmptyFilePatience * (file.ok() && file.value().size_bytes != 0 ? 10 : 1);
    if (file.ok() && is_patient) return Error(ErrorCode::kBusy, "it is being created");
    if (file.ok() && file.value().size_bytes != 0)
      return Error(ErrorCode::kExists, "the primary has a file of this name that it does not replicate");
    database = TRY(parts_.store.find_or_create(name_));
  } else if (database->state() != DatabaseState::kReady) {
    return Error(ErrorCode::kUnavailable,
                 std::string("on the primary it is ") + database_state_name(database->state()));
  }
  const Status lent = parts_.databases.lend(database, epoch_);
  if (!lent.ok() && parts_.databases.is_due()) context_.reconcile_soon();
  TRY(lent);
  database_ = std::move(database);
  taken_ = now();
  fairness_.lock_taken(taken_);
  return {};
}

Status TurnKeeper::create() {
  const FileInfo directory = TRY(parts_.env.files.info(databases_dir(parts_.options.data_dir) + "/."));
  database_->take_permissions({directory.uid, directory.gid, directory.mode & 0666});
  const Status created = commit(TRY(database_->proposals().creation(epoch_)));
  if (!created.ok())
    return Error(ErrorCode::kUnavailable, "the primary cannot create it: " + created.error().message());
  parts_.env.log.info("database created for a replica").kv("database", name_);
  return {};
}

void TurnKeeper::give_lock_back() {
  CHECK(!turn_);  // else a replica and this node's applications would both write
  if (!database_) return;
  parts_.databases.take_back(std::exchange(database_, nullptr));
  if (parts_.databases.is_due()) context_.reconcile_soon();
  context_.share.add(name_, std::chrono::duration_cast<milliseconds>(now() - taken_).count(),
                     parts_.env.clock.monotonic_ns() / 1'000'000);
  fairness_.lock_given_back(!local_writers_.empty(), now());
  answer_local_writers();
}

void TurnKeeper::answer_local_writers() {
  for (const Done& done : std::exchange(local_writers_, {})) done({});
}

void TurnKeeper::stop() {
  end_turn("the primary stops");
  give_lock_back();
}

}  // namespace litefs

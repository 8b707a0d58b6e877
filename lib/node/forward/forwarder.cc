#include "node/forward/forwarder.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "env/process.h"

namespace litefs {
namespace {

using Kind = Borrower::Kind;
using std::chrono::milliseconds;

// SQLite's busy timeout counts only its own sleeps. So writers block once for so long, and are then refused at once,
// while the node keeps its place.
constexpr milliseconds kBlockMax{500};
// For what cannot try again: a creation, and the HALT lock.
constexpr milliseconds kLongBlockMax{15'000};
// A turn is kept after a commit, for the next of a burst; for a writer whose snapshot was stale, and that begins anew;
// and for one that sleeps in its busy handler.
constexpr milliseconds kKeptAfterCommit{2};
constexpr milliseconds kKeptForRetry{20};
constexpr milliseconds kKeptForSleeper{120};
constexpr milliseconds kKeptEvery{500};
constexpr milliseconds kTakeLockMax{100};
constexpr milliseconds kCatchUpMax{1000};
constexpr milliseconds kAskAgainAfter{50};
constexpr size_t kSleepersMax = 256;
constexpr size_t kSlowestBytesPerMs = 1000;

Error unknown_outcome(const std::string& why) {
  return {ErrorCode::kOutcomeUnknown, "the outcome of the commit is unknown, as it has been forwarded, and " + why};
}

}  // namespace

void Forwarder::tell(Step step) {
  turn_->told = now();
  context_.send({{.step = step, .database = name_, .id = turn_->id}});
}

// A process that is not known may be the holder.
bool Forwarder::has_lost_halt(int process) {
  std::erase_if(lost_halts_, [](const Borrower& halt) { return halt.has_ended(); });
  return std::ranges::any_of(lost_halts_, [process](const Borrower& halt) {
    return halt.process == 0 || process == 0 || descends_from(process, halt.process);
  });
}

void Forwarder::begin(Borrower borrower) {
  if (borrower.kind == Kind::kTransaction && has_lost_halt(borrower.process)) {
    return refuse({std::move(borrower)},
                  Error(ErrorCode::kReadOnly, "its HALT lock is lost, and other nodes may have written since"));
  }
  if (!turn_ && !loan_ && waiters_.empty()) moved_ = now();
  if (!database_) database_ = parts_.store.find(name_);
  // A writer that asks again has given its lock back. What it has published is no other writer's change.
  if (loan_ && !commit_) take_divergence(database_->loan().settle());
  waiters_.push_back({std::move(borrower), now(), database_ ? database_->position() : Position()});
}

void Forwarder::commit(const CommitPoint& point, Done done) {
  const Error no_turn(ErrorCode::kReadOnly, "the commit is refused: this replica has no turn to write");
  Result<Bytes> record =
      loan_ && !commit_ ? database_->loan().propose(point, wire::kProposalBytesMax - wire::kTurnPieceMax) : no_turn;
  if (loan_) loan_->is_taken = true;
  if (!record.ok()) take_divergence(record.error());
  if (record.ok() && record.value().empty()) return done({});
  if (record.ok() && !(turn_ && turn_->position == database_->position())) record = no_turn;
  if (!record.ok()) {
    ++counts_.refused;
    return done(record.error());
  }
  std::vector<wire::Turn> pieces;
  for (ByteView rest = record.value(); !rest.empty();) {
    const ByteView piece = rest.first(std::min(rest.size(), wire::kTurnPieceMax));
    rest = rest.subspan(piece.size());
    const Step step = rest.empty() ? Step::kProposed : Step::kPiece;
    pieces.push_back({.step = step, .database = name_, .id = turn_->id, .bytes = Bytes(piece.begin(), piece.end())});
  }
  context_.send(std::move(pieces));
  const milliseconds timeout(parts_.options.durability.wanted_of(name_).timeout_ms +
                             static_cast<int64_t>(record.value().size() / kSlowestBytesPerMs));
  commit_ =
      Commit{.done = std::move(done), .began = now(), .until = now() + timeout + kCatchUpMax, .base = *turn_->position};
}

void Forwarder::heard(const wire::Turn& said) {
  if (commit_ && !commit_->position && said.id == last_id_) {
    if (said.step == Step::kCommitted) commit_->position = said.position;
    if (said.step == Step::kEnded && !turn_) commit_->asks_at = now() + kAskAgainAfter;
    if (said.step == Step::kUnknown || said.step == Step::kForbidden) finish_commit(unknown_outcome(said.text));
    if (said.step == Step::kRefused)
      finish_commit(Error(ErrorCode::kUnavailable, "the commit is refused, and has not happened: " + said.text));
  }
  if (!turn_ || said.id != turn_->id) return;
  if (said.step == Step::kGranted) {
    turn_->since = now();
    turn_->idle_from = now() + kKeptForSleeper;
    last_refusal_.clear();
  }
  if (said.step == Step::kGranted || said.step == Step::kCommitted) turn_->position = said.position;
  if (said.step == Step::kRecalled) turn_->is_recalled = true;
  if (said.step == Step::kEnded || said.step == Step::kForbidden)
    end_turn(Error(said.step == Step::kEnded ? ErrorCode::kBusy : ErrorCode::kReadOnly, said.text), false);
}

void Forwarder::connection_ended() {
  if (commit_ && !commit_->position) commit_->asks_at = now();
  if (turn_) end_turn(Error(ErrorCode::kBusy, "the connection to the primary has ended"), false);
}

void Forwarder::finish_commit(const Status& outcome) {
  const Commit commit = *std::exchange(commit_, std::nullopt);
  if (outcome.ok()) {
    counts_.commits.add(std::chrono::nanoseconds(now() - commit.began).count());
  } else {
    ++(outcome.error().code() == ErrorCode::kOutcomeUnknown ? counts_.unknown : counts_.refused);
  }
  moved_ = now();
  if (turn_) {
    turn_->is_used = true;
    turn_->reserved_for.reset();
    turn_->since = now();
    turn_->idle_from = now() + kKeptAfterCommit;
  }
  commit.done(outcome);
  if (!outcome.ok() && turn_) end_turn(Error(ErrorCode::kBusy, "a commit has failed"), true);
}

void Forwarder::watch_commit() {
  const Result<bool> accepted = commit_->position ? database_->loan().accept(*commit_->position) : false;
  if (!accepted.ok()) return finish_commit(unknown_outcome(accepted.error().message()));
  if (accepted.value()) return finish_commit({});
  if (now() >= commit_->until) return finish_commit(unknown_outcome("the primary has not confirmed it in time"));
  // The writer's lock would hold up the promotion.
  if (parts_.databases.epoch() != Epoch()) return finish_commit(unknown_outcome("this node is becoming the primary"));
  if (commit_->position || !commit_->asks_at || now() < *commit_->asks_at) return;
  commit_->asks_at.reset();
  context_.send({{.step = Step::kAsked, .database = name_, .id = last_id_, .position = commit_->base}});
}

void Forwarder::take_divergence(const Status& settled) {
  if (settled.ok() || settled.error().code() != ErrorCode::kDiverged) return;
  context_.compare_with_primary(name_, Error(ErrorCode::kBusy, settled.error().message()));
  if (turn_) end_turn(Error(ErrorCode::kBusy, settled.error().message()), true);
}

// Whether no application has the lock.
bool Forwarder::end_loan() {
  if (!loan_) return true;
  Borrower& borrower = loan_->borrower;
  if (borrower.hang_up) {
    if (!borrower.has_ended() && now() - loan_->since < kTakeLockMax) return false;
    borrower.hang_up();
    loan_ = Loan{.borrower = {}, .since = loan_->since, .is_taken = true};
  }
  // Any other writer cannot say that it has taken the lock.
  if (!loan_->is_taken && now() - loan_->since < (turn_ && turn_->reserved_for ? TaskPause(0) : kKeptForRetry))
    return false;
  const Status ended = database_->loan().end();
  if (!ended.ok() && ended.error().code() == ErrorCode::kBusy) return false;
  loan_.reset();
  take_divergence(ended);
  return true;
}

bool Forwarder::is_caught_up() {
  if (!database_) database_ = parts_.store.find(name_);
  const Result<bool> has_reached = database_ ? database_->loan().reach(*turn_->position) : false;
  return has_reached.ok() && has_reached.value();
}

void Forwarder::use_turn() {
  std::erase_if(halts_, [](const Borrower& halt) { return halt.has_ended(); });
  const bool is_idle = halts_.empty() && now() >= turn_->idle_from;
  if (turn_->reserved_for && now() >= turn_->idle_from) {
    if (sleepers_.size() == kSleepersMax) sleepers_.clear();
    sleepers_.insert(*std::exchange(turn_->reserved_for, std::nullopt));
    turn_->is_used = true;
  }
  const bool yields = turn_->is_recalled && turn_->is_used && halts_.empty() && !turn_->reserved_for;
  if (loan_ && (!waiters_.empty() || yields || is_idle || database_->loan().is_checkpoint_due())) end_loan();
  if (loan_ || !turn_) return;
  if (yields || (is_idle && waiters_.empty())) {
    tell(Step::kReturned);
    return turn_.reset();
  }
  if (waiters_.empty() && halts_.empty()) return;
  if (!is_caught_up()) {
    // Others do not wait long for that.
    if (now() - turn_->since > kCatchUpMax) end_turn(Error(ErrorCode::kBusy, "this replica has not caught up"), true);
    return;
  }
  const auto may_go = [this](const Waiter& one) {
    return turn_->reserved_for.value_or(one.borrower.process) == one.borrower.process;
  };
  for (auto next = std::ranges::find_if(waiters_, may_go); !loan_ && next != waiters_.end();
       next = std::ranges::find_if(waiters_, may_go)) {
    Waiter waiter = std::move(*next);
    waiters_.erase(next);
    lend(std::move(waiter));
  }
  if (!loan_) serve_halt();
}

void Forwarder::lend(Waiter waiter) {
  Borrower& borrower = waiter.borrower;
  if (borrower.kind == Kind::kCreation) {
    turn_->idle_from = now() + kKeptForRetry;
    return borrower.done({});
  }
  const bool is_lent = borrower.kind == Kind::kTransaction || borrower.lending == WalWriter::Lending::kReleased;
  Status lent = is_lent ? database_->loan().begin(borrower.lending) : Status();
  if (!lent.ok()) return refuse(waiter, lent.error());
  const bool is_stale = waiter.seen != database_->position();
  counts_.conflicts += is_stale ? 1 : 0;
  counts_.waits.add(std::chrono::nanoseconds(now() - waiter.since).count());
  turn_->is_used = turn_->is_used || !is_stale;
  turn_->reserved_for =
      is_stale && borrower.kind == Kind::kTransaction ? std::optional(borrower.process) : std::nullopt;
  turn_->idle_from = now() + (is_stale && sleepers_.contains(borrower.process) ? kKeptForSleeper : kKeptForRetry);
  if (!is_stale) sleepers_.erase(borrower.process);
  moved_ = now();
  std::exchange(borrower.done, nullptr)({});
  if (borrower.kind == Kind::kHalt) halts_.push_back(borrower);
  if (is_lent) loan_ = Loan{std::move(borrower), now()};
}

void Forwarder::serve_halt() {
  const auto releases = [](const Borrower& halt) { return halt.lending == WalWriter::Lending::kReleased; };
  if (std::ranges::none_of(halts_, releases)) return;
  // The first answer may be that the WAL is to be restarted.
  for (int tries = 0; tries < 2 && !loan_; ++tries) {
    if (database_->loan().begin(WalWriter::Lending::kReleased).ok()) loan_ = Loan{{.kind = Kind::kHalt}, now()};
  }
}

void Forwarder::end_turn(const Error& why, bool returns) {
  const bool was_granted = turn_->position.has_value();
  if (returns) tell(Step::kReturned);
  turn_.reset();
  if (!halts_.empty()) parts_.env.log.warning("the HALT lock is lost").kv("database", name_).error(why);
  std::ranges::move(std::exchange(halts_, {}), std::back_inserter(lost_halts_));
  if (was_granted) return;
  asks_from_ = now() + kAskAgainAfter;
  std::erase_if(waiters_, [&](const Waiter& waiter) {
    const bool gives_up = waiter.borrower.kind == Kind::kTransaction || why.code() != ErrorCode::kBusy;
    if (gives_up) refuse(waiter, why);
    return gives_up;
  });
  last_refusal_ = why.message();
}

void Forwarder::refuse(const Waiter& waiter, const Error& why) {
  ++(why.code() == ErrorCode::kReadOnly ? counts_.refused : counts_.conflicts);
  if (why.code() != ErrorCode::kBusy || waiter.borrower.kind != Kind::kTransaction) {
    const int64_t now_ms = parts_.env.clock.monotonic_ns() / 1'000'000;
    repeats_.line(LogLevel::kWarning, "a write cannot be forwarded", name_, "turn", now_ms)
        .kv("database", name_)
        .error(why);
  }
  waiter.borrower.done(why);
}

void Forwarder::expire_waiters() {
  std::erase_if(waiters_, [this](const Waiter& waiter) {
    const bool is_late = waiter.borrower.kind == Kind::kTransaction
                             ? now() - std::min(moved_, waiter.since) >= kBlockMax
                             : now() - waiter.since >= kLongBlockMax;
    if (is_late)
      refuse(waiter,
             Error(ErrorCode::kBusy, last_refusal_.empty() ? "another writer has the database" : last_refusal_));
    return is_late;
  });
}

std::optional<TaskPause> Forwarder::step() {
  if (commit_) watch_commit();
  if (loan_ && !commit_) take_divergence(database_->loan().settle());
  if (!commit_ && turn_ && turn_->position) use_turn();
  if (!commit_ && !turn_) end_loan();
  // With the lock still lent this node could not catch up.
  if (!turn_ && !loan_ && !waiters_.empty() && now() >= asks_from_) {
    const auto creates = [](const Waiter& waiter) { return waiter.borrower.kind == Kind::kCreation; };
    last_id_ = parts_.env.random.nonzero_u64();
    turn_ = Turn{.id = last_id_, .since = now()};
    tell(std::ranges::any_of(waiters_, creates) ? Step::kWantedNew : Step::kWanted);
  }
  if (turn_ && now() - turn_->told >= kKeptEvery) tell(Step::kKept);
  expire_waiters();
  if (!turn_ && !loan_ && !commit_ && waiters_.empty())
    return has_lost_halt(0) ? std::optional<TaskPause>(kKeptEvery) : std::nullopt;
  // Nothing tells when a writer gives its lock back, or when a record has reached the log.
  const bool is_granted = turn_ && turn_->position;
  if (commit_ ? !commit_->position : !is_granted && !loan_) return kKeptForRetry;
  if (now() - std::max(moved_, turn_ ? turn_->since : moved_) > kTakeLockMax) return kKeptForRetry / 4;
  return commit_ || !waiters_.empty() ? TaskPause(100) : TaskPause(1000);
}

void Forwarder::stop() {
  const Error why(ErrorCode::kBusy, "the node stops");
  if (commit_) finish_commit(unknown_outcome(why.message()));
  if (turn_) end_turn(why, true);
  for (const Waiter& waiter : std::exchange(waiters_, {})) waiter.borrower.done(why);
  end_loan();
}

}  // namespace litefs

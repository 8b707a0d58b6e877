#include "node/primary/tail_poller.h"

#include <algorithm>
#include <utility>

#include "db/capture/capture_gate.h"
#include "db/capture/spill_reader.h"
#include "db/lifecycle/lifecycle.h"
#include "env/worker_pool.h"

namespace litefs {
namespace {

constexpr int64_t kIdleAfterNs = 50'000'000;
constexpr int64_t kAfterFailureNs = 1'000'000'000;
// An idle node looks at its files this often even if no watch fired, in case a file system raises no events.
constexpr int kWatchMaxMs = 1000;
constexpr int64_t kWritesEveryNs = 300'000;
// How long the next commit that is told of need not wake the thread.
constexpr int64_t kAwakeNs = 400'000;

Result<bool> poll_unseen_writes(Database& database) {
  Result<bool> unseen = database.foreign_writes().capture();
  // A writer is at work: it will be looked at again.
  if (!unseen.ok() && unseen.error().code() == ErrorCode::kBusy) return false;
  return unseen;
}

// To look is no use, where nothing is found: else a database beside a WAL that was left there would never rest.
template <class Look>
Result<bool> poll_unused(Database& database, Look look) {
  const bool was_used = database.lifecycle().take_used();
  Result<bool> any = look();
  database.lifecycle().take_used();
  if (was_used || (any.ok() && any.value())) database.lifecycle().note_used();
  return any;
}

Result<bool> poll_wal(Database& database) {
  return poll_unused(database, [&] { return database.wal().poll(); });
}

// Where nothing has come for a while. (At each poll the second question would cost a database in WAL some percent.)
Result<bool> poll_at_rest(Database& database) {
  // The writer first: one that has left its lock has published its commit.
  if (database.wal().has_writer() || TRY(poll_wal(database))) return true;
  return poll_unused(database, [&] { return poll_unseen_writes(database); });
}

}  // namespace

void CommitSignal::committed() {
  pending_ = true;
  if (sleep_->asleep) sleep_->watch->wake();
}

struct TailPoller::Followed {
  std::shared_ptr<Database> database;
  std::shared_ptr<CommitSignal> signal;  // null: no front end tells of its commits
  bool by_others = false;                // processes commit that do not tell
  bool active = false;
  int64_t last_new_ns = 0;
  int64_t polled_ns = 0;
  int64_t not_before_ns = 0;  // after a failure
  int64_t spill_look_ns = 0;  // when to look for a large open transaction; 0: nothing was written since the last look
  bool failing = false;
  int watch = -1;
  bool has_file = false;  // that tells of commits

  bool all_notified() const { return signal && !by_others; }
};

TailPoller::TailPoller(Clock& clock, const Log& log, std::unique_ptr<WriteWatch> watch)
    : clock_(clock), log_(log), sleep_(std::make_shared<CommitSignal::Sleep>()) {
  sleep_->watch = std::move(watch);
}

Result<std::unique_ptr<TailPoller>> TailPoller::start(Runtime& runtime, Clock& clock, const Log& log) {
  std::unique_ptr<WriteWatch> watch = TRY(WriteWatch::create());
  auto poller = std::unique_ptr<TailPoller>(new TailPoller(clock, log, std::move(watch)));
  poller->thread_ = runtime.start_thread("tail", [p = poller.get()] { p->run(); });
  return poller;
}

TailPoller::~TailPoller() { stop(); }

void TailPoller::follow(std::shared_ptr<Database> database) {
  {
    MutexLock lock(mutex_);
    to_follow_.insert(std::move(database));
  }
  // Each commit that syncs comes here, and waits for it.
  if (sleep_->asleep) sleep_->watch->wake();
}

std::shared_ptr<CommitSignal> TailPoller::make_signal(std::shared_ptr<Database> database) {
  auto signal = std::shared_ptr<CommitSignal>(new CommitSignal(sleep_));
  {
    MutexLock lock(mutex_);
    signals_.emplace_back(std::move(database), signal);
  }
  sleep_->watch->wake();
  return signal;
}

void TailPoller::watch_writes(std::shared_ptr<Database> database) {
  {
    MutexLock lock(mutex_);
    watched_.insert(std::move(database));
  }
  sleep_->watch->wake();
}

void TailPoller::stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
  }
  sleep_->watch->wake();
  thread_.reset();
}

TailPoller::Followed& TailPoller::followed(const std::shared_ptr<Database>& database) {
  std::unique_ptr<Followed>& followed = followed_[database.get()];
  if (!followed) {
    followed = std::make_unique<Followed>();
    followed->database = database;
  }
  return *followed;
}

void TailPoller::activate(Followed& followed, int64_t last_new_ns) {
  disarm(followed);
  followed.last_new_ns = last_new_ns;
  if (std::exchange(followed.active, true)) return;
  active_.push_back(&followed);
}

void TailPoller::was_written(Followed& followed, int64_t now_ns) {
  activate(followed, now_ns);
  if (followed.spill_look_ns == 0) followed.spill_look_ns = now_ns + kIdleAfterNs;
}

void TailPoller::take_new() {
  std::set<std::shared_ptr<Database>> touched, watched;
  decltype(signals_) signals;
  {
    MutexLock lock(mutex_);
    touched.swap(to_follow_);
    watched.swap(watched_);
    signals.swap(signals_);
  }
  for (auto& [database, signal] : signals) {
    Followed& told = followed(database);
    disarm(told);
    if (!told.signal) told_.push_back(&told);
    if (told.signal && told.signal->pending_) signal->pending_ = true;
    told.signal = std::move(signal);
  }
  for (const std::shared_ptr<Database>& database : watched) {
    followed(database).by_others = true;
    touched.insert(database);
  }
  for (const std::shared_ptr<Database>& database : touched) was_written(followed(database), clock_.monotonic_ns());
}

// Whether there is a file to watch.
bool TailPoller::arm(Followed& followed) {
  int fd = followed.database->gate().watched_descriptor();
  if (fd < 0) return false;
  Result<int> watch = sleep_->watch->add(fd);
  if (watch.ok()) {
    followed.watch = watch.value();
    watches_[followed.watch] = &followed;
  } else {
    log_.warning("cannot watch a file; looking at it each second")
        .kv("database", followed.database->name())
        .error(watch.error());
  }
  return true;
}

void TailPoller::disarm(Followed& followed) {
  if (followed.watch < 0) return;
  sleep_->watch->remove(followed.watch);
  watches_.erase(followed.watch);
  followed.watch = -1;
}

// Whether this round leaves the database to those who drain it.
bool TailPoller::is_gated(Followed& followed, int64_t now_ns) {
  const WalCapture& wal = followed.database->wal();
  const bool is_drained = now_ns - wal.gated_ns < WalCapture::kGatedNs && (!wal.needs_polls() || wal.may_batch());
  (is_drained ? has_met_gated_ : has_met_other_) = true;
  if (is_drained && (!wal.needs_polls() || now_ns - followed.polled_ns < WalCapture::kGatedNs)) return true;
  followed.polled_ns = now_ns;
  return false;
}

// Answers whether there was something new.
bool TailPoller::poll(Followed& followed) {
  if (followed.database->is_resting()) return false;
  Result<bool> polled = poll_wal(*followed.database);
  if (polled.ok() && followed.database->foreign_writes().are_known()) polled = poll_unseen_writes(*followed.database);
  if (polled.ok()) {
    if (followed.failing) log_.info("capture works again").kv("database", followed.database->name());
    followed.failing = false;
    if (polled.value() && !followed.database->wal().may_batch()) pace_.refill();
    if (polled.value()) is_awaited_ = followed.database->wal().has_followers();
    if (polled.value() && followed.database->wal().is_syncing() && followed.database->wal().may_batch()) pace_.hold();
    return polled.value();
  }
  followed.not_before_ns = clock_.monotonic_ns() + kAfterFailureNs;
  if (!followed.failing) {
    log_.error("capture failed").kv("database", followed.database->name()).error(polled.error());
  }
  followed.failing = true;
  return false;
}

// Answers whether any active database had something new.
bool TailPoller::poll_active() {
  bool any = false;
  int64_t now_ns = clock_.monotonic_ns();
  for (Followed* followed : active_) {
    if (is_gated(*followed, now_ns)) {
      followed->last_new_ns = now_ns;
      continue;
    }
    if (now_ns < followed->not_before_ns || !poll(*followed)) continue;
    followed->last_new_ns = now_ns;
    any = true;
  }
  return any;
}

// Captures the databases of whose commits a front end has told. Answers whether there were any.
bool TailPoller::poll_notified() {
  bool any = false;
  for (Followed* followed : told_) {
    if (!followed->signal->pending_) continue;
    const int64_t now_ns = clock_.monotonic_ns();
    if (now_ns < followed->not_before_ns || is_gated(*followed, now_ns)) continue;
    followed->signal->pending_ = false;
    any = true;
    poll(*followed);
    if (followed->failing) followed->signal->pending_ = true;
  }
  return any;
}

// Whether an active database goes on being polled: it stops when nothing has come for a while.
bool TailPoller::still_active(Followed& followed) {
  const int64_t now_ns = clock_.monotonic_ns();
  if (now_ns - followed.last_new_ns <= kIdleAfterNs) {
    if (now_ns < followed.spill_look_ns) return true;
    followed.spill_look_ns = now_ns + kIdleAfterNs;
    followed.database->spill().announce_if_large();
    return true;
  }
  const bool may_have_spilled = std::exchange(followed.spill_look_ns, 0) != 0;
  followed.has_file = false;
  if (followed.all_notified() || followed.database->is_resting()) return false;
  // Arm first, then look once more: what came in between raises no event.
  followed.has_file = arm(followed);
  Result<bool> polled = poll_at_rest(*followed.database);
  if (may_have_spilled) followed.database->spill().announce_if_large();
  if (!polled.ok() || !polled.value()) return false;
  was_written(followed, now_ns);
  return true;
}

// Answers whether any database goes on being polled. One of which nobody tells, and that has no file to watch, is not
// followed any more: follow() comes before the next commit.
bool TailPoller::keep_active() {
  std::vector<Followed*> kept;
  for (Followed* followed : active_) {
    followed->active = still_active(*followed);
    if (followed->active) {
      kept.push_back(followed);
    } else if (!followed->signal && !followed->by_others && !followed->has_file && !followed->failing) {
      followed_.erase(followed->database.get());
    }
  }
  active_.swap(kept);
  return !active_.empty();
}

// Sleeps until a watched file is written, a front end tells of a commit, or a function of this class wakes the thread.
void TailPoller::sleep() {
  sleep_->asleep = true;
  // A front end that tells after this finds `asleep`, and wakes the thread.
  bool told = std::any_of(told_.begin(), told_.end(),
                          [](const Followed* followed) { return !followed->failing && followed->signal->pending_; });
  {
    MutexLock lock(mutex_);
    told = told || !to_follow_.empty();
  }
  const bool all_notified = std::all_of(followed_.begin(), followed_.end(), [](const auto& followed) {
    return followed.second->all_notified() && !followed.second->failing;
  });
  std::vector<int> written;
  if (!told) written = sleep_->watch->wait(all_notified ? -1 : kWatchMaxMs);
  sleep_->asleep = false;
  if (told) return;
  take_writes(written);
}

void TailPoller::take_writes(const std::vector<int>& written) {
  const int64_t now_ns = clock_.monotonic_ns();
  next_writes_ns_ = now_ns + kWritesEveryNs;
  // The event comes before the transaction is published, so it is followed by polls for a while.
  for (int watch : written) {
    auto fired = watches_.find(watch);
    if (fired != watches_.end() && !fired->second->all_notified()) was_written(*fired->second, now_ns);
  }
  if (!written.empty() || now_ns < next_look_ns_) return;
  next_look_ns_ = now_ns + kWatchMaxMs * 1'000'000LL;
  for (const auto& [database, followed] : followed_) {
    if (!followed->all_notified()) activate(*followed, now_ns - kIdleAfterNs - 1);
  }
}

void TailPoller::run() {
  precise_sleeps();
  int64_t told_ns = 0;
  for (;;) {
    take_new();
    {
      MutexLock lock(mutex_);
      if (stopping_) break;
    }
    has_met_gated_ = has_met_other_ = false;
    bool any = poll_active();
    if (poll_notified()) {
      told_ns = clock_.monotonic_ns();
      any = true;
    }
    bool active = told_ns != 0 && clock_.monotonic_ns() - told_ns < kAwakeNs;
    if (keep_active() || has_met_gated_) active = true;
    if (active) {
      const int64_t paced_us =
          any ? pace_.after_capture(clock_.monotonic_ns() / 1000, is_awaited_) : pace_.after_nothing();
      sleep_us(has_met_gated_ && !has_met_other_ ? WalCapture::kGatedNs / 1000 : paced_us);
      // A database that is always active must not keep the others' commits waiting.
      if (!watches_.empty() && clock_.monotonic_ns() >= next_writes_ns_) take_writes(sleep_->watch->wait(0));
      continue;
    }
    sleep();
    pace_.woken();
  }
  for (const auto& [database, followed] : followed_) disarm(*followed);
}

}  // namespace litefs

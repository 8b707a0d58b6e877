// Who writes next, and for how long, when several nodes want one database. A mistake here costs waiting or
// SQLITE_BUSY, and never data: turn_state.h and the primary's check of each proposal decide what is safe.
//
// Thread rule: plain values. The caller tells the time.
#pragma once

#include <chrono>
#include <optional>
#include <set>
#include <utility>

#include "env/runtime.h"

namespace litefs {

// How long a replica keeps its turn, and which of its writers may use it.
class ReplicaFairness {
 public:
  using Time = Runtime::TimePoint;
  // A turn is kept after a commit, for the next of a burst; for a writer whose snapshot was stale, and that begins
  // anew; and for one that sleeps in its busy handler.
  static constexpr std::chrono::milliseconds kKeptAfterCommit{2}, kKeptForRetry{20}, kKeptForSleeper{120};

  void granted(Time now) { turn_ = {.idle_from = now + kKeptForSleeper}; }
  void recalled() { turn_.is_recalled = true; }
  void created(Time now) { turn_.idle_from = now + kKeptForRetry; }
  // `is_stale`: to catch up has outdated the writer's snapshot. If it `begins_anew`, nobody else may commit meanwhile.
  void lent(int process, bool is_stale, bool begins_anew, Time now) {
    turn_.is_used = turn_.is_used || !is_stale;
    turn_.reserved_for = is_stale && begins_anew ? std::optional(process) : std::nullopt;
    turn_.idle_from = now + (is_stale && sleepers_.contains(process) ? kKeptForSleeper : kKeptForRetry);
    if (!is_stale) sleepers_.erase(process);
  }
  void committed(Time now) {
    turn_ = {.idle_from = now + kKeptAfterCommit, .is_recalled = turn_.is_recalled, .is_used = true};
  }
  void expire_reservation(Time now) {
    if (!turn_.reserved_for || !is_idle(now)) return;
    if (sleepers_.size() == kSleepersMax) sleepers_.clear();
    sleepers_.insert(*std::exchange(turn_.reserved_for, std::nullopt));
    turn_.is_used = true;
  }

  bool is_reserved() const { return turn_.reserved_for.has_value(); }
  bool admits(int process) const { return turn_.reserved_for.value_or(process) == process; }
  // An idle turn is returned unless a writer waits. One that yields is returned even then.
  bool is_idle(Time now) const { return now >= turn_.idle_from; }
  bool yields() const { return turn_.is_recalled && turn_.is_used && !is_reserved(); }

 private:
  static constexpr size_t kSleepersMax = 256;
  struct Turn {
    Time idle_from{};
    bool is_recalled = false;
    bool is_used = false;
    std::optional<int> reserved_for{};
  };

  Turn turn_;
  std::set<int> sleepers_;  // processes that have missed a reservation, as their busy handler sleeps long by now
};

// When the primary leaves the write lock to its own writers.
class PrimaryFairness {
 public:
  using Time = Runtime::TimePoint;
  // If others wait, a turn is recalled after so long, and the primary's own writers get as long.
  static constexpr std::chrono::milliseconds kTimeSlice{20};
  // The node does not see all of its writers wait, and SQLite's busy handler sleeps for up to 100 ms. So turns that
  // follow each other make a long pause this often.
  static constexpr std::chrono::milliseconds kLongPauseEvery{2000}, kLongPause{110};

  void wanted_here() { is_wanted_here_ = true; }
  void lock_taken(Time now) {
    if (now - free_since_ >= kLongPause) busy_since_ = now;
  }
  // Without `writers_wait`, one that has wanted the lock has given up, and sleeps before it tries again.
  void lock_given_back(bool writers_wait, Time now) {
    free_until_ = free_since_ = now;
    const bool is_long = now - busy_since_ >= kLongPauseEvery || (is_wanted_here_ && !writers_wait);
    if (is_long || is_wanted_here_) free_until_ += is_long ? kLongPause : kTimeSlice;
    is_wanted_here_ = false;
  }

  bool is_pause_due(Time now) const { return is_wanted_here_ || now - busy_since_ >= kLongPauseEvery; }
  Time free_until() const { return free_until_; }

 private:
  bool is_wanted_here_ = false;
  Time busy_since_{};  // since when the primary's writers have had no long pause
  Time free_since_{};
  Time free_until_{};
};

}  // namespace litefs

#include "node/round_queue.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace litefs {
namespace {

// The pause between two rounds: so much for each further response that waits.
constexpr std::chrono::microseconds kPauseForEachWait{150};
constexpr std::chrono::microseconds kRoundPauseMax{500};
// The same while the application is the bottleneck.
constexpr std::chrono::microseconds kBusyPauseForEachWait{1000};
constexpr std::chrono::microseconds kBusyPauseMax{5000};
// A round trip costs all nodes more than a commit does. So if more writers wait, they share the next one, unless the
// replicas are far away.
constexpr size_t kWritersWithOwnRoundsMax = 2;
constexpr std::chrono::microseconds kWritersPauseMax{1000};

}  // namespace

void RoundQueue::stop() {
  {
    MutexLock lock(mutex_);
    is_stopped_ = true;
  }
  threads_.stop();
}

bool RoundQueue::add(OutputWait& wait) {
  bool is_queued = false;
  {
    MutexLock lock(mutex_);
    if (is_stopped_) return false;
    Lane& lane = lanes_[wait.scope.name];
    if (!lane.is_running) {
      std::function<void()> job = [this, name = wait.scope.name] { run(name); };
      lane.is_running = is_queued = threads_.try_queue(job);
    }
    if (!lane.is_running) {
      forget_if_idle(wait.scope.name);
      return false;
    }
    ++lane.unanswered;
    if (wait.scope.is_for_writer) ++lane.writers;
    const bool was_busy = lane.is_application_busy();
    lane.waits.push_back(std::move(wait));
    if (was_busy && !lane.is_application_busy()) lane.changed.notify_one();
  }
  if (is_queued) threads_.wake_one();
  return true;
}

bool RoundQueue::admit_writer(const std::string& name) {
  MutexLock lock(mutex_);
  Lane& lane = lanes_[name];
  if (lane.writers >= kWritersWithOwnRoundsMax) return false;
  ++lane.writers;
  ++lane.unanswered;
  return true;
}

void RoundQueue::sent(const OutputScope& scope, bool has_commits) {
  MutexLock lock(mutex_);
  Lane& lane = lanes_.at(scope.name);
  if (scope.is_for_writer) {
    ++lane.writers_rounds;
    lane.writers_round_began = runtime_.now();
  }
  if (!scope.is_for_response || !has_commits) return;
  const auto others = static_cast<int64_t>(lane.unanswered - 1);
  lane.next_round = runtime_.now() + std::min(others * kPauseForEachWait, kRoundPauseMax);
  lane.next_round_if_busy = runtime_.now() + std::min(others * kBusyPauseForEachWait, kBusyPauseMax);
}

void RoundQueue::ended(const OutputScope& scope, size_t waits, bool was_sent) {
  MutexLock lock(mutex_);
  Lane& lane = lanes_.at(scope.name);
  CHECK_LE(waits, lane.unanswered);
  lane.unanswered -= waits;
  if (scope.is_for_writer) lane.writers -= waits;
  if (scope.is_for_writer && was_sent && --lane.writers_rounds == 0) lane.changed.notify_one();
  forget_if_idle(scope.name);
}

// The lane for all databases stays, and so its pause outlasts a moment in which nobody waits.
void RoundQueue::forget_if_idle(const std::string& name) {
  const auto found = lanes_.find(name);
  if (!name.empty() && !found->second.is_running && found->second.unanswered == 0) lanes_.erase(found);
}

// If there are more lanes than threads, a job takes one batch, so that busy lanes take turns.
void RoundQueue::run(const std::string& name) {
  for (;;) {
    std::vector<OutputWait> waits;
    {
      MutexLock lock(mutex_);
      waits = take_waits(lanes_.at(name));
    }
    // Nearly always all waits have one scope.
    while (!waits.empty()) {
      const OutputScope scope = waits.front().scope;
      const auto alike = std::ranges::stable_partition(waits, [&](auto& one) { return one.scope != scope; });
      std::vector<OutputWait> round(std::make_move_iterator(alike.begin()), std::make_move_iterator(alike.end()));
      waits.erase(alike.begin(), alike.end());
      begin_(std::move(round));
    }
    MutexLock lock(mutex_);
    Lane& lane = lanes_.at(name);
    if (lane.waits.empty()) {
      lane.is_running = false;
      return forget_if_idle(name);
    }
    std::function<void()> job = [this, name] { run(name); };
    if (lanes_.size() > kThreadsMax && threads_.try_post(job)) return;
  }
}

std::vector<OutputWait> RoundQueue::take_waits(Lane& lane) {
  const Runtime::TimePoint next_round = lane.next_round, if_busy = lane.next_round_if_busy;
  const Runtime::TimePoint if_unanswered = lane.writers_round_began + kWritersPauseMax;
  const auto pause = [&](Runtime::TimePoint until) REQUIRES(mutex_) {
    return runtime_.now() < until && runtime_.wait_until(lane.changed, mutex_, until);
  };
  while (lane.is_application_busy() && pause(if_busy)) continue;
  while (pause(next_round)) continue;
  while (lane.writers_rounds != 0 && pause(if_unanswered)) continue;
  return std::exchange(lane.waits, {});
}

}  // namespace litefs

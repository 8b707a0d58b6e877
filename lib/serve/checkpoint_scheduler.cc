#include "serve/checkpoint_scheduler.h"

#include <algorithm>

#include "base/check.h"
#include "db/store.h"
#include "env/write_watch.h"
#include "serve/database/plain_sharing.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kFirstStepAfter{10};
constexpr std::chrono::milliseconds kStepAfterFailure{1000};
constexpr std::chrono::milliseconds kBrakeAfterCheckpoint{250};

}  // namespace

CheckpointScheduler::CheckpointScheduler(Node& node, CheckpointScheduler* checkpoints)
    : node_(node), checkpoints_(checkpoints), runtime_(node.environment().runtime), repeats_(node.environment().log) {
  thread_ = runtime_.start_thread(checkpoints != nullptr ? "wal brakes" : "checkpoints", [this] { run(); });
}

void CheckpointScheduler::schedule(const std::string& name) {
  MutexLock lock(mutex_);
  set_due(name, runtime_.now() + kFirstStepAfter);
}

void CheckpointScheduler::schedule_now(const std::string& name) {
  MutexLock lock(mutex_);
  set_due(name, Runtime::TimePoint());  // ahead of other databases' overdue steps
}

// An earlier time stays.
void CheckpointScheduler::set_due(const std::string& name, Runtime::TimePoint due) {
  const auto [known, is_new] = due_.try_emplace(name, due);
  if (!is_new && known->second <= due) return;
  queue_.erase({known->second, name});
  known->second = due;
  const auto place = queue_.emplace(due, name).first;
  CHECK_EQ(queue_.size(), due_.size());
  if (place == queue_.begin()) changed_.notify_one();
}

void CheckpointScheduler::stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    changed_.notify_one();
  }
  thread_.reset();
}

std::string CheckpointScheduler::take_due() {
  MutexLock lock(mutex_);
  while (!is_stopping_) {
    if (queue_.empty()) {
      changed_.wait(mutex_);
    } else if (const Runtime::TimePoint due = queue_.begin()->first; runtime_.now() < due) {
      runtime_.wait_until(changed_, mutex_, due);
    } else {
      std::string name = queue_.extract(queue_.begin()).value().second;
      due_.erase(name);
      stepping_ = name;
      return name;
    }
  }
  return "";
}

std::optional<Runtime::TimePoint> CheckpointScheduler::next_step(const std::string& name) {
  MutexLock lock(mutex_);
  if (stepping_ == name) return runtime_.now();
  const auto due = due_.find(name);
  return due == due_.end() ? std::nullopt : std::optional(std::max(due->second, runtime_.now()));
}

void CheckpointScheduler::run() {
  precise_sleeps();  // it looks for the gap between two transactions
  for (std::string name = take_due(); !name.empty(); name = take_due()) {
    const std::optional<Runtime::TimePoint> next = step(name);
    MutexLock lock(mutex_);
    stepping_.clear();
    if (next) set_due(name, *next);
  }
}

// Answers when the next step is due.
std::optional<Runtime::TimePoint> CheckpointScheduler::step(const std::string& name) {
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (!database) return std::nullopt;
  const bool is_checkpointed = database->captures() && !node_.is_stopping();
  const bool is_brake = checkpoints_ != nullptr;
  if (!is_checkpointed && !is_brake) return std::nullopt;  // a brake still has to be released
  Checkpointer& checkpointer = PlainSharing::of(*database).checkpointer();
  const Result<Checkpointer::Pause> stepped = is_brake ? checkpointer.step_brake(is_checkpointed) : checkpointer.step();
  if (!stepped.ok()) {
    repeats_
        .line(LogLevel::kWarning, "checkpoint failed", name, error_code_name(stepped.error().code()),
              node_.environment().clock.monotonic_ns() / 1'000'000)
        .kv("database", name)
        .error(stepped.error());
  }
  if (const Checkpointer::Pause pause = stepped.ok() ? stepped.value() : kStepAfterFailure)
    return runtime_.now() + *pause;
  if (!is_brake || !is_checkpointed) return std::nullopt;
  // A checkpoint's step may wait for the disk under the capture mutex. No commit wakes the brake then.
  const std::optional<Runtime::TimePoint> checkpoint = checkpoints_->next_step(name);
  return checkpoint ? std::optional(*checkpoint + kBrakeAfterCheckpoint) : std::nullopt;
}

}  // namespace litefs

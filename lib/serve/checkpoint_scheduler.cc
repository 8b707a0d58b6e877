#include "serve/checkpoint_scheduler.h"

#include "base/check.h"
#include "db/plain/checkpointer.h"
#include "db/store.h"
#include "env/write_watch.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kFirstStepAfter{10};
constexpr std::chrono::milliseconds kStepAfterFailure{1000};

}  // namespace

CheckpointScheduler::CheckpointScheduler(Node& node, Job job)
    : node_(node), job_(job), runtime_(node.environment().runtime), repeats_(node.environment().log) {
  thread_ = runtime_.start_thread(job == Job::kBrakes ? "wal brakes" : "checkpoints", [this] { run(); });
}

void CheckpointScheduler::schedule(const std::string& name) {
  MutexLock lock(mutex_);
  set_due(name, runtime_.now() + kFirstStepAfter);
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
      return name;
    }
  }
  return "";
}

void CheckpointScheduler::run() {
  precise_sleeps();  // it looks for the gap between two transactions
  for (std::string name = take_due(); !name.empty(); name = take_due()) {
    const std::shared_ptr<Database> database = node_.store().find(name);
    if (!database) continue;
    const bool is_checkpointed = database->captures() && !node_.is_stopping();
    if (!is_checkpointed && job_ == Job::kCheckpoints) continue;  // a brake still has to be released
    Checkpointer& checkpointer = database->checkpointer();
    const Result<Checkpointer::Pause> stepped =
        job_ == Job::kBrakes ? checkpointer.brake().step(is_checkpointed) : checkpointer.step();
    if (!stepped.ok()) {
      repeats_
          .line(LogLevel::kWarning, "checkpoint failed", name, error_code_name(stepped.error().code()),
                node_.environment().clock.monotonic_ns() / 1'000'000)
          .kv("database", name)
          .error(stepped.error());
    }
    const Checkpointer::Pause pause = stepped.ok() ? stepped.value() : kStepAfterFailure;
    MutexLock lock(mutex_);
    if (pause) set_due(name, runtime_.now() + *pause);
  }
}

}  // namespace litefs

// A thread that steps the checkpointers of a primary's plain files (serve/database/checkpointer.h), or their brakes
// (serve/database/wal_brake.h). The brakes need their own thread, as a checkpoint waits for the disk.
//
// It visits a database from its first commit until its WAL is empty again, so idle databases cost nothing.
// Thread rule: any thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "base/repeat_log.h"
#include "node/node.h"

namespace litefs {

class CheckpointScheduler {
 public:
  // With `checkpoints`, which outlives it, this is the scheduler of the brakes.
  explicit CheckpointScheduler(Node& node, CheckpointScheduler* checkpoints = nullptr);
  ~CheckpointScheduler() { stop(); }
  CheckpointScheduler(const CheckpointScheduler&) = delete;
  CheckpointScheduler& operator=(const CheckpointScheduler&) = delete;

  // The database gets a step within a few milliseconds. Only notes and wakes.
  void schedule(const std::string& name);
  // Likewise, at once.
  void schedule_now(const std::string& name);
  void stop();

 private:
  void run();
  // Waits for the next database that is due. Empty: the scheduler stops.
  std::string take_due();
  void set_due(const std::string& name, Runtime::TimePoint due) REQUIRES(mutex_);
  // When the database gets its next step, or now if it is in one. Nothing: after its next commit.
  std::optional<Runtime::TimePoint> next_step(const std::string& name);
  std::optional<Runtime::TimePoint> step(const std::string& name);

  Node& node_;
  CheckpointScheduler* const checkpoints_;
  Runtime& runtime_;
  RepeatLog repeats_;  // the thread's own
  Mutex mutex_;        // a leaf
  CondVar changed_;
  std::map<std::string, Runtime::TimePoint> due_ GUARDED_BY(mutex_);
  std::set<std::pair<Runtime::TimePoint, std::string>> queue_ GUARDED_BY(mutex_);  // the same, by time
  std::string stepping_ GUARDED_BY(mutex_);
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs

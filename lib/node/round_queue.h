// Gathers the waits of the output gate into rounds, and decides when each round begins (output_gate.h).
//
// The waits for one database form a *lane*, and so do those for all databases. A lane begins one round at a time. Lanes
// have their own threads, so a database whose capture is slow holds up only the waits that are about it.
//
// A round costs far more than a commit. So the more responses wait in a lane, the longer is the pause between its
// rounds. It lasts longer still while the application works on more requests than wait here, as it is the bottleneck
// then. Writers that queue get their round when the replicas have answered the last one, or after a millisecond.
//
// Thread rule: any thread. `begin` is called on the queue's threads, without a lock.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "env/worker_pool.h"
#include "node/output_wait.h"

namespace litefs {

class RoundQueue {
 public:
  // Gets waits with one scope. The caller of add() or admit_writer() calls ended() once for each round.
  using Begin = std::function<void(std::vector<OutputWait> waits)>;
  RoundQueue(Runtime& runtime, Begin begin) : runtime_(runtime), begin_(std::move(begin)) {}

  // Begins the rounds that wait, and refuses further ones.
  void stop();
  // False: the queue is stopped, or has no thread, and `wait` is left to the caller.
  bool add(OutputWait& wait);
  // Whether so few writers of this database wait that this one may have a round of its own. Only then it is counted.
  bool admit_writer(const std::string& name);
  // The round has captured, and waits for other nodes. `has_commits`: it has something to confirm.
  void sent(const OutputScope& scope, bool has_commits);
  // The round's waits are about to be answered.
  void ended(const OutputScope& scope, size_t waits, bool was_sent);

 private:
  struct Lane {
    std::vector<OutputWait> waits;  // for the next round
    bool is_running = false;        // a job of the threads has it
    size_t unanswered = 0;          // waits
    size_t writers = 0;             // among those
    size_t writers_rounds = 0;      // that replicas have not answered
    Runtime::TimePoint writers_round_began;
    Runtime::TimePoint next_round;
    Runtime::TimePoint next_round_if_busy;
    CondVar changed;

    bool is_application_busy() const { return !waits.empty() && waits.size() < waits.back().coming; }
  };

  void run(const std::string& name);
  std::vector<OutputWait> take_waits(Lane& lane) REQUIRES(mutex_);
  void forget_if_idle(const std::string& name) REQUIRES(mutex_);

  // So many databases may be slow at once.
  static constexpr size_t kThreadsMax = 8;

  Runtime& runtime_;
  const Begin begin_;
  Mutex mutex_;  // before that of threads_
  bool is_stopped_ GUARDED_BY(mutex_) = false;
  std::map<std::string, Lane> lanes_ GUARDED_BY(mutex_);  // by the scope's name
  WorkerPool threads_{runtime_, "output-gate", WorkerPool::Size{.max = kThreadsMax}};
};

}  // namespace litefs

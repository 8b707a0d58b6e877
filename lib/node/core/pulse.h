// Runs a node's periodic looks, and slows them down while a lone node inside an application has nothing to do.
//
// Normally each timer of timer() has its own period. After a second or two without wake(), one *beat* a second calls
// them all in their place, and every fourth beat hands their chores to one worker. No look ends, so what nobody has
// told of is still found at the next beat. A part that has work calls wake() when that arrives, and at each of its
// looks.
//
// Thread rule: wake() and a NodeWatcher's calls by any thread, with any mutex held; the rest on the loop's thread.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "config/options.h"
#include "node/core/node_environment.h"
#include "node/core/watchers.h"

namespace litefs {

// Whether the node is a static primary inside an application, and has no backup or feed. Only such a node slows down,
// and starts threads when it needs them. Any other must not find itself without a thread in a failover or an upload.
bool may_idle(const Options& options);

// For a pool of `threads`. A node that may idle keeps only `kept` of them without work.
WorkerPool::Size pool_size(const Options& options, size_t kept, size_t threads);

class Pulse final : public NodeWatcher {
 public:
  static constexpr int64_t kBeatMs = 1000;
  static constexpr int kBeatsForChores = 4;

  explicit Pulse(const NodeThreads& threads) : threads_(threads) {}

  // Only between these two does it slow down. stop() must come before the loop is destroyed.
  void start();
  void stop();

  // For a timer that repeats every kBeatMs or more often. A beat calls the timers in the order in which they were made.
  std::unique_ptr<Timer> timer(std::function<void()> look);
  void wake();

  // Whether the present look is a beat's.
  bool is_slow() const { return is_slow_; }
  // Whether it is a beat's, and is to post nothing that can wait for a later one.
  bool defers_chores() const { return is_slow_ && beats_ != 0; }
  // By a look. Posts the job to the workers; the jobs of one beat run on the same worker, in order.
  void post_chore(std::function<void()> job);

 private:
  class PacedTimer;
  enum class State { kWoken, kCalm, kIdle };

  void position_moved(const std::string&, std::span<const TransactionInfo>) override { wake(); }
  void database_changed(const std::string&) override { wake(); }
  void state_kept() override { wake(); }
  void role_changed() override { wake(); }

  void beat();
  void set_slow(bool is_slow);

  const NodeThreads threads_;
  std::atomic<State> state_{State::kWoken};  // a beat takes it one step towards kIdle
  std::unique_ptr<Timer> beat_;
  std::vector<PacedTimer*> timers_;
  std::vector<std::function<void()>> chores_;
  bool is_slow_ = false;
  int beats_ = 0;  // since the last one with chores
};

}  // namespace litefs

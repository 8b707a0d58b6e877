// Writes a node's log on a thread of its own, so that a hung disk or a full pipe under the log stops nothing else.
//
// A caller waits until its line is written, so the log is whole when the process ends or crashes. But it waits for
// kWaitMax at most, and not at all while an earlier line is that late. Lines beyond kQueuedBytesMax are dropped and
// counted. Debug lines, which are many and mostly unwanted, are written by the caller.
//
// Thread rule: any thread.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "env/worker_pool.h"

namespace litefs {

class LogThread final : public LogSink {
 public:
  static constexpr std::chrono::milliseconds kWaitMax{50};
  static constexpr size_t kQueuedBytesMax = 1u << 20;

  // The runtime must live until stop(). `size` has at most one thread. If that cannot be started, the caller writes.
  LogThread(Runtime& runtime, Log target, WorkerPool::Size size = {1, 1});
  ~LogThread() override { stop(); }

  void write(LogLevel level, std::string_view line) override;
  // Writes what is queued, and ends the thread. Callers write later lines themselves. By the owner.
  void stop();

 private:
  struct Line {
    LogLevel level;
    std::string text;
  };

  // False: there is no thread to write it.
  bool hand_over(LogLevel level, std::string_view line);
  // Nothing: all are written.
  std::optional<Line> take_line();
  void write_all();

  Runtime& runtime_;
  const Log target_;
  Mutex mutex_;  // a leaf, but for the pool's
  CondVar has_written_;
  std::deque<Line> queue_ GUARDED_BY(mutex_);
  size_t queued_bytes_ GUARDED_BY(mutex_) = 0;
  uint64_t lines_queued_ GUARDED_BY(mutex_) = 0;
  uint64_t lines_written_ GUARDED_BY(mutex_) = 0;
  uint64_t lines_dropped_ GUARDED_BY(mutex_) = 0;
  bool is_late_ GUARDED_BY(mutex_) = false;  // until the queue is empty
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  bool is_writing_ GUARDED_BY(mutex_) = false;  // write_all() is posted, and will see a new line
  WorkerPool thread_;
};

}  // namespace litefs

#include "env/log_thread.h"

#include <utility>

namespace litefs {
namespace {

void write_to(const Log& log, LogLevel level, std::string_view line) {
  switch (level) {
    case LogLevel::kDebug: log.debug(line); break;
    case LogLevel::kInfo: log.info(line); break;
    case LogLevel::kWarning: log.warning(line); break;
    case LogLevel::kError: log.error(line); break;
  }
}

}  // namespace

LogThread::LogThread(Runtime& runtime, Log target, WorkerPool::Size size)
    : runtime_(runtime), target_(std::move(target)), thread_(runtime, "log", size) {}

void LogThread::write(LogLevel level, std::string_view line) {
  if (level == LogLevel::kDebug || !hand_over(level, line)) write_to(target_, level, line);
}

bool LogThread::hand_over(LogLevel level, std::string_view line) {
  MutexLock lock(mutex_);
  if (is_stopping_) return false;
  if (!is_writing_) {
    std::function<void()> job = [this] { write_all(); };
    if (!thread_.try_post(job)) return false;
    is_writing_ = true;
  }
  if (queued_bytes_ > kQueuedBytesMax) {
    ++lines_dropped_;
    return true;
  }
  queue_.push_back({level, std::string(line)});
  queued_bytes_ += line.size();
  const uint64_t number = ++lines_queued_;
  const Runtime::TimePoint deadline = runtime_.now() + kWaitMax;
  while (!is_late_ && lines_written_ < number) {
    if (!runtime_.wait_until(has_written_, mutex_, deadline) && lines_written_ < number) is_late_ = true;
  }
  return true;
}

std::optional<LogThread::Line> LogThread::take_line() {
  MutexLock lock(mutex_);
  if (queue_.empty() && lines_dropped_ != 0) {
    ++lines_queued_;
    return Line{LogLevel::kWarning, "the log could not be written for a while dropped_lines=" +
                                        std::to_string(std::exchange(lines_dropped_, 0))};
  }
  if (queue_.empty()) {
    is_late_ = is_writing_ = false;
    return std::nullopt;
  }
  Line line = std::move(queue_.front());
  queue_.pop_front();
  queued_bytes_ -= line.text.size();
  return line;
}

void LogThread::write_all() {
  while (const std::optional<Line> line = take_line()) {
    write_to(target_, line->level, line->text);
    MutexLock lock(mutex_);
    ++lines_written_;
    has_written_.notify_all();
  }
}

void LogThread::stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  thread_.stop();
}

}  // namespace litefs

// Log lines on standard error:
//
//   2026-01-02T03:04:05.678Z INFO replica connected node=b
//
// One write a line, so that lines of several threads and processes do not mix. Levels are coloured on a terminal,
// unless NO_COLOR is set.
//
// A caller waits two seconds at most for the log's reader. From then on nobody waits: up to a megabyte is held back,
// and goes out with later lines. Thread rule: any thread.
#pragma once

#include <memory>

#include "base/log.h"
#include "env/clock.h"

namespace litefs {

struct LogSettings {
  int fd = 2;
  bool timestamps = true;
  bool json = false;  // an object a line: "time", "level", "msg", and each key with its value as a string
  // For a process that others rely on: a line is dropped if the log's reader takes nothing for a moment.
  bool may_drop = false;
};

// The clock must outlive the sink. A line that cannot be written is dropped.
std::shared_ptr<LogSink> terminal_log_sink(Clock& clock, const LogSettings& settings);

// Waits for the reader as a caller of the sink does. False: a write would block.
bool is_log_read(int fd);

}  // namespace litefs

// The configuration of a running `litefs mount`, the log that it describes, and its reload at SIGHUP.
//
// Thread rule: the main thread; log() and trace() may be used by any, and copies of them may outlive this.
#pragma once

#include <functional>
#include <memory>

#include "fuse/cli_config.h"

namespace litefs {

class RunningConfig {
 public:
  // Reads the file, and logs its warnings and notes. A `command` that is not empty replaces `exec`.
  static Result<std::unique_ptr<RunningConfig>> load(ConfigSource source, const std::vector<std::string>& command);

  // As they were at the start: other threads read them.
  const Options& options() const { return started_.options; }
  const Log& log() const { return log_; }
  // For lines that only the file of `tracing.path` gets.
  const Log& trace() const { return trace_; }

  // Reads the file again. Changes the log, and calls `apply`, which takes the retention from the new options. Logs
  // which keys have changed, and which need a restart for that. A file with an error changes nothing.
  void reload(const std::function<void(const Options&)>& apply);

 private:
  class Sink;
  RunningConfig(ConfigSource source, ConfigReport report);
  void log_findings(const ConfigReport& report) const;

  const ConfigSource source_;
  const ConfigReport started_;
  std::map<std::string, std::string> values_;  // of the last good reading
  const std::shared_ptr<Sink> sink_;
  const Log log_;
  const Log trace_;
};

}  // namespace litefs

// The configuration of a running `litefs mount` or `serve`, the log that it describes, and its reload at SIGHUP.
//
// Thread rule: the main thread; log() and trace() may be used by any, and copies of them may outlive this.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "tools/daemon/cli_config.h"

namespace litefs {

// What the command line of `litefs mount` sets. It overrides the file, also after a reload.
struct MountFlags {
  std::vector<std::string> command{};  // replaces `exec`, unless it is empty
  bool is_once = false;                // no command runs, and the node stops as soon as it is ready
  bool restores_missing = false;       // as Litestream's restore-if-db-not-exists, for each store
  std::optional<LogLevel> log_level{};
  bool fuse_debug = false;
  bool tracing = false;  // the trace goes to standard output, besides its file
};

class RunningConfig {
 public:
  // Reads the file, and logs its warnings and notes. Hides its secrets (hidden_secrets.h), so no other thread may run
  // yet.
  static Result<std::unique_ptr<RunningConfig>> load(ConfigSource source, const MountFlags& flags);

  // As they were at the start: other threads read them.
  const Options& options() const { return started_.options; }
  const std::vector<Options>& of_stores() const { return started_.of_stores; }
  const Log& log() const { return log_; }
  // For lines that only the trace gets.
  const Log& trace() const { return trace_; }
  bool is_once() const { return flags_.is_once; }
  bool has_trace() const { return flags_.tracing || !options().program.trace_path.empty(); }

  // Reads the file again. Changes the log, and calls `apply`, which takes the retention and the security from the new
  // options. Logs which keys have changed, and which need a restart for that. An error of the file or of `apply`
  // changes nothing.
  void reload(const std::function<Status(const Options&)>& apply);

 private:
  class Sink;
  RunningConfig(ConfigSource source, MountFlags flags, ConfigReport report);
  void log_findings(const ConfigReport& report) const;

  const ConfigSource source_;
  const MountFlags flags_;
  const ConfigReport started_;
  const Result<std::vector<std::string>> backup_keys_;  // at the start
  std::map<std::string, std::string> values_;  // of the last good reading
  const std::shared_ptr<Sink> sink_;
  const Log log_;
  const Log trace_;
};

}  // namespace litefs

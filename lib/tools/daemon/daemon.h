// The run of a node as a process of its own: its start, its application (exec.h), signals, reloads, the trace, and the
// order of its stop. How applications reach the databases is the front end's part.
//
// Thread rule: the main thread.
#pragma once

#include <chrono>
#include <functional>
#include <memory>

#include "db/state/sharing.h"
#include "node/node.h"
#include "tools/client/signals.h"
#include "tools/daemon/running_config.h"

namespace litefs {

class ApplicationTracer;

// The front end of one run. Its functions are called in this order. After an error it is destroyed, before the node.
class DaemonFrontEnd {
 public:
  virtual ~DaemonFrontEnd() = default;

  // Whether applications open the files in DATA/db themselves.
  virtual bool shows_real_files() const { return false; }
  // How applications share the files with a node that has these options.
  virtual Sharing sharing(const Options& options, FileSystem& files, ApplicationTracer& tracer) const = 0;
  // Checks what it needs, before the node takes anything. Answers how long the node is to wait for a predecessor.
  virtual Result<std::chrono::milliseconds> prepare(FileSystem& files) = 0;
  // Opens the node's databases, and offers them to applications. Any thread calls `failed` once failure() has a reason.
  virtual Status start(Node& node, const std::function<void()>& failed) = 0;
  // Why it cannot serve any more, as a message for the log. Null while it serves.
  virtual const char* failure() const = 0;
  // The node has stopped, and calls the front end no more.
  virtual void stop() = 0;
};

// Starts the node, runs `exec`, and stops the node. The value is the exit code; an error means that the start failed.
Result<int> run_daemon(RunningConfig& config, Signals& signals, std::unique_ptr<DaemonFrontEnd> front_end);

}  // namespace litefs

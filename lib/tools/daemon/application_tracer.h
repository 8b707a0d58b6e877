// Traces a static or pure Go application while another container has the lease, so that it waits for the lease as it
// would with the preloaded library (traced_writes.h). Otherwise SQLite would refuse at once to write in a transaction
// that has read, and a file that the application puts in its database's place would be set aside.
//
// Tracing begins before the node takes a writer's lock, and ends soon after the node has the lease. A seccomp filter
// would need no such change, but it can never be removed, and would slow each transaction down for good.
//
// Under any lease, the application is also traced while the node switches a file to WAL mode
// (serve/database/wal_switch.h).
//
// Thread rule: start() and wind_down() by the main thread; the others by any thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <memory>
#include <optional>
#include <ostream>
#include <set>
#include <string>
#include <vector>

#include "env/child_process.h"
#include "node/node.h"
#include "tools/daemon/static_programs.h"
#include "tools/daemon/syscall_tracer.h"
#include "tools/daemon/traced_writes.h"

namespace litefs {

// `litefs` with this word waits for SIGCONT, and then becomes the command that follows. The tracer attaches meanwhile.
// It cannot do so to a copy of the node, which hides its secrets, and the command itself would be under way already.
inline constexpr const char* kTracedWord = "--traced";
int run_when_traced(const char* const* command, std::ostream& err);

class ApplicationTracer {
 public:
  explicit ApplicationTracer(const Log& log) : log_(log) {}
  // Whether a node with these options has its application traced while it lacks the lease.
  static bool is_wanted(const Options& options);

  KnownPrograms& programs() { return programs_; }
  // The node must live until remove().
  void add(Node& node);
  void remove(Node& node);
  // Before the application's start. `nodes`: all that may serve it.
  void start(const std::vector<ExecCommand>& commands, const std::vector<Options>& nodes, int64_t reads_ask_until_ms);
  // The application is about to end.
  void wind_down() {
    if (writes_) writes_->wind_down();
  }
  // Whether a command that starts now has to begin by kTracedWord.
  bool traces_start();
  // Lets such a command go on, once it is traced.
  void release_start(const ChildProcess& command);
  // Returns when all processes of the application are traced, if they have to be.
  void settle();
  // As PlainFiles::hold_transactions.
  std::shared_ptr<void> hold_transactions();

 private:
  bool lacks_lease();
  std::vector<pid_t> choose();
  bool expects_program() const;
  void report(pid_t process, const Error& why);

  const Log& log_;
  KnownPrograms programs_;
  std::atomic<bool> has_static_program_{false};
  std::atomic<int> switches_{0};
  std::atomic<pid_t> starting_{0};  // /proc may not show its words yet
  // These are the tracer's own.
  std::set<std::string> static_names_;  // as in /proc/PID/comm
  Runtime::TimePoint expects_until_;
  Runtime::TimePoint traces_until_;
  bool waits_for_lease_ = false;
  bool has_reported_ = false;

  Mutex mutex_;  // a leaf
  std::vector<Node*> nodes_ GUARDED_BY(mutex_);
  std::optional<TracedWrites> writes_;
  std::unique_ptr<SyscallTracer> tracer_ GUARDED_BY(mutex_);  // ended first
};

}  // namespace litefs

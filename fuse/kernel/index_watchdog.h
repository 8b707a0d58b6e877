// A process that makes the wal-indexes of a mount without passthrough invalid when the node ends, however it ends.
//
// Such an index lives in the kernel's cache of the mount, which outlasts the node and which the next node cannot reach.
// A connection that has all its pages cached asks the mount nothing, and would read old rows for ever. With an invalid
// header SQLite rebuilds the index from the WAL, which fails on a dead mount.
//
// The process shares the descriptor table of the thread that starts it, and so has the node's descriptors of the
// indexes. It has its own session and takes no signal, so that only a SIGKILL that is meant for it ends it early.
//
// Thread rule: start() and watch() on threads of that table; the rest on any thread.
#pragma once

#include <fcntl.h>

#include <memory>
#include <string>

#include "base/result.h"
#include "env/child_process.h"
#include "fuse/kernel/quiet_thread.h"

namespace litefs {

struct WatchdogMemory;

class IndexWatchdog {
 public:
  // An index is opened with this flag, and no other file of the table is.
  static constexpr int kIndexFlag = O_NONBLOCK;

  // `lifeline` is the read end of a pipe. The process acts when the write end is closed, and then ends.
  static Result<std::unique_ptr<IndexWatchdog>> start(int lifeline);
  ~IndexWatchdog();
  IndexWatchdog(const IndexWatchdog&) = delete;
  IndexWatchdog& operator=(const IndexWatchdog&) = delete;

  // Tells the process of a descriptor that was opened with kIndexFlag.
  void watch(int descriptor);
  // The process gives this empty file a byte if no header can come back (env/dead_mounts.h).
  void set_marker(const std::string& path);
  // Waits for the process to end. It may go on after the deadline, and ends by itself.
  void wait(Deadline deadline);

 private:
  explicit IndexWatchdog(WatchdogMemory* memory) : memory_(memory) {}

  WatchdogMemory* memory_;  // both processes share it
  ChildProcess process_;
};

}  // namespace litefs

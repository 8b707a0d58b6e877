// The outside world, as a node and its parts get it. All outlive the node.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "base/log.h"
#include "base/metrics.h"
#include "db/state/sharing.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/net/loop.h"
#include "env/runtime.h"
#include "env/worker_pool.h"

namespace litefs {

class BackupControl;
class BucketControl;
class DeathWitness;
class FeedControl;
class FilesControl;
class RequestGate;
class Security;
struct Options;

struct NodeEnvironment {
  FileSystem& files;
  Clock& clock;
  Random& random;
  Runtime& runtime;
  Log log;
  NodeMetrics& metrics;
  Security* security = nullptr;           // set by NodeServices, along with a runtime whose loops use it
  BackupControl* backup = nullptr;        // set by NodeServices if backup.url is
  RequestGate* proxied_writes = nullptr;  // set by NodeServices
  BucketControl* bucket = nullptr;        // set by NodeServices if the lease is there
  // Set by NodeServices if backup.url is. For a candidate with another lease.
  std::function<Result<std::unique_ptr<BucketControl>>()> open_bucket{};
  DeathWitness* witness = nullptr;  // set by the program; a library has none
  FilesControl* keeper = nullptr;   // set by the program if files.dir is
  FeedControl* feeds = nullptr;     // set by NodeServices if changes.databases is
  // Set by the program. A handoff calls it when the node takes no more writes, and has no writer's lock yet. It may
  // wait.
  std::function<void()> before_demotion{};
  // Set by the front end. The node calls it once, with its final options.
  std::function<Sharing(const Options&)> sharing{};
};

// How far the node's run has come. The node sets each flag once, and any thread reads it.
struct NodePhase {
  std::atomic<bool> is_ready{false};  // applications may begin
  std::atomic<bool> is_stopping{false};
};

// Where the node's jobs run, and where their answers go.
struct NodeThreads {
  EventLoop& loop;
  WorkerPool& workers;
};

}  // namespace litefs

// The outside world, as a node and its parts get it. All outlive the node.
#pragma once

#include "base/log.h"
#include "base/metrics.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/net/loop.h"
#include "env/runtime.h"
#include "env/worker_pool.h"

namespace litefs {

struct NodeEnvironment {
  FileSystem& files;
  Clock& clock;
  Random& random;
  Runtime& runtime;
  Log log;
  NodeMetrics& metrics;
};

// Where the node's jobs run, and where their answers go.
struct NodeThreads {
  EventLoop& loop;
  WorkerPool& workers;
};

}  // namespace litefs

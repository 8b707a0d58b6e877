// Runs jobs that wait for a store side by side. Thread rule: any thread that may block.
#pragma once

#include <functional>

#include "base/result.h"
#include "env/runtime.h"

namespace litefs {

struct ParallelJobs {
  size_t count = 0;
  size_t threads_max = 0;  // with the caller's
};

// Calls `job` with each number below the count. Answers the first error, after which no further job begins.
Status run_in_parallel(Runtime& runtime, ParallelJobs jobs, const std::function<Status(size_t)>& job);

}  // namespace litefs

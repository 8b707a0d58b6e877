#include "backup/read/parallel.h"

#include <algorithm>
#include <atomic>
#include <system_error>
#include <vector>

namespace litefs {

Status run_in_parallel(Runtime& runtime, ParallelJobs jobs, const std::function<Status(size_t)>& job) {
  std::atomic<size_t> next{0};
  std::atomic<bool> has_failed{false};
  Status outcome;
  const auto work = [&] {
    for (size_t index = next++; index < jobs.count && !has_failed; index = next++) {
      Status done = job(index);
      if (!done.ok() && !has_failed.exchange(true)) outcome = std::move(done);
    }
  };
  std::vector<std::unique_ptr<Thread>> threads;
  try {
    while (threads.size() + 1 < std::min(jobs.count, jobs.threads_max)) {
      threads.push_back(runtime.start_thread("backup-fetch", work));
    }
  } catch (const std::system_error&) {
    // Those that there are do all the jobs.
  }
  work();
  threads.clear();
  return outcome;
}

}  // namespace litefs

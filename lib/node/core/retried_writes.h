// Writes a node's small state files in the background, and repeats a write until it succeeds, as after a full disk.
//
// Thread rule: the loop's thread. The writes run on a worker, one at a time; the workers stop before this object ends.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/log.h"
#include "env/net/loop.h"
#include "env/worker_pool.h"

namespace litefs {

class RetriedWrites {
 public:
  using Write = std::function<Status()>;

  RetriedWrites(EventLoop& loop, WorkerPool& workers, const Log& log)
      : loop_(loop), strand_(Strand::create(workers)), log_(log) {}

  // `what` names the content in the log. The write takes the place of a failed one of the same name.
  void post(const std::string& what, Write write);

 private:
  void retry();

  EventLoop& loop_;
  const std::shared_ptr<Strand> strand_;
  const Log& log_;
  std::unique_ptr<Timer> timer_;
  std::map<std::string, Write> failed_;  // the strand's
  std::atomic<bool> has_failed_{false};
};

}  // namespace litefs

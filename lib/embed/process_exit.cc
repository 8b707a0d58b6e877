#include "embed/process_exit.h"

#include <cstdlib>
#include <future>
#include <set>
#include <thread>
#include <utility>

#include "embed/node_access.h"
#include "env/per_process.h"
#include "env/process.h"
#include "env/quiet_signals.h"

namespace litefs {
namespace {

using ExitDeadline = std::chrono::steady_clock::time_point;

constexpr std::chrono::seconds kExitWaitMax{10};
constexpr std::chrono::seconds kReplicasWaitMax{2};

struct OpenNodes {
  const int process = process_id();
  Mutex mutex;  // before all mutexes of the nodes
  std::set<NodeAccess*> all GUARDED_BY(mutex);
};

OpenNodes& open_nodes() { return per_process<OpenNodes>(); }

Status send_last_commits(NodeAccess& access, ExitDeadline until) {
  // Replicas that are away catch up when the program runs again.
  static_cast<void>(access.wait_for_replicas(std::chrono::steady_clock::now() + kReplicasWaitMax).ok());
  const auto left = std::chrono::floor<std::chrono::milliseconds>(until - std::chrono::steady_clock::now());
  // Its error has to reach the log before the process ends.
  return access.options().backup.is_on() ? access.sync_backup("", left * 9 / 10) : Status();
}

void flush_open_nodes() {
  if (open_nodes().process != process_id()) return;  // it was made past the handlers of fork()
  if (MutexLock lock(open_nodes().mutex); open_nodes().all.empty()) return;
  run_before_exit([](ExitDeadline until) {
    OpenNodes& nodes = open_nodes();
    MutexLock lock(nodes.mutex);
    for (NodeAccess* access : nodes.all) access->listener().process_exits();
    for (NodeAccess* access : nodes.all) {
      // A node that another process runs goes on.
      if (!access->own_node() || access->role() != NodeRole::kPrimary) continue;
      if (const Status sent = send_last_commits(*access, until); !sent.ok())
        access->log().error("the process ends, and the backup may lack its last commits").error(sent.error());
    }
  });
}

}  // namespace

void flush_at_exit(NodeAccess& access) {
  // After the first node's start, so that it runs before the handlers by which its libraries clean up.
  [[maybe_unused]] static const int registered = std::atexit(flush_open_nodes);
  OpenNodes& nodes = open_nodes();
  MutexLock lock(nodes.mutex);
  nodes.all.insert(&access);
}

void forget_at_exit(NodeAccess& access) {
  OpenNodes& nodes = open_nodes();
  MutexLock lock(nodes.mutex);
  nodes.all.erase(&access);
}

void run_before_exit(std::function<void(ExitDeadline)> work) try {
  const ExitDeadline until = std::chrono::steady_clock::now() + kExitWaitMax;
  std::packaged_task<void(ExitDeadline)> task(std::move(work));
  const std::future<void> done = task.get_future();
  {
    const QuietSignals quiet;
    std::thread(std::move(task), until).detach();
  }
  done.wait_until(until);
} catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the next start does what is left, as after a kill
}

}  // namespace litefs

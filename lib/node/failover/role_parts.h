// What the parts of the role machine (role_machine.h) work on, and how their threads meet the loop.
#pragma once

#include <functional>

#include "db/state/reserve.h"
#include "node/core/disk_monitor.h"
#include "node/failover/database_roles.h"
#include "node/primary/primary_role.h"
#include "node/replica/replica_role.h"
#include "node/status/situation.h"
#include "repl/peer_server.h"

namespace litefs {

// Lets a thread read and change what belongs to the loop, and wait for it. So a change of role, which waits for disk
// and peers in turn, is written from top to bottom. Thread rule: run() and wait() by any thread but the loop's.
class LoopAccess {
 public:
  static constexpr int64_t kForEverMs = int64_t{1} << 40;

  LoopAccess(Runtime& runtime, EventLoop& loop, Pulse& pulse) : runtime_(runtime), loop_(loop), pulse_(pulse) {}

  void run(const std::function<void()>& job);
  // Asks `holds` on the loop's thread, now and after each notify(). False: it does not hold after `max_ms`.
  bool wait(int64_t max_ms, const std::function<bool()>& holds);
  void notify();

 private:
  Runtime& runtime_;
  EventLoop& loop_;
  Pulse& pulse_;
  Mutex mutex_;
  CondVar notified_ GUARDED_BY(mutex_);
  uint64_t notifications_ GUARDED_BY(mutex_) = 0;
};

// How a primary has left its role.
struct RoleDeparture {
  std::string successor;  // its host name; empty: the primary has stepped down
  std::string trouble;    // empty: it was asked to hand off, or it stops
};

struct RoleSettings {
  std::string url;                 // of this node
  std::string configured_role;     // start_role.h
  std::string configured_primary;  // likewise
  // These are called on any thread.
  std::function<void()> changed;  // the role, the primary's name, or DatabaseRoles::may_capture()
  std::function<void()> ready;    // applications may begin; perhaps more than once
  // As ReplicaRoleOptions has them. May be null.
  std::function<void(const wire::Turn&)> turn{};
  std::function<void()> session_ended{};
  std::function<Status()> before_writes;              // may do disk I/O
  std::function<void()> before_lease_passes = [] {};  // likewise. The successor has all commits
  // For the timeline, on the loop's thread. A guard that has hung up gives an empty report.
  std::function<void(const RoleDeparture&)> left = [](const RoleDeparture&) {};
  std::function<void(uint64_t guard, std::string_view report)> guard_reported = [](uint64_t, std::string_view) {};
  // What the nodes have told of themselves. On the loop's thread.
  std::function<Situation()> situation = [] { return Situation(); };
};

// All outlive the role machine.
struct RoleParts {
  NodeEnvironment env;
  const Options& options;  // with the role that the start has found (start_role.h)
  NodeFile& node;
  Store& store;
  Reserve& reserve;
  NodeThreads threads;
  LoopAccess& access;
  PrimaryRole& primary;
  PeerServer& server;
  Followers& followers;
  CommitGate& gate;
  DatabaseRoles& databases;
  DiskMonitor& disk;
  Pulse& pulse;

  // Whether the lease is elected, and not static. Any thread.
  bool elects() const { return options.lease.elects(); }
  // Of the logs of all databases, also of those that cannot be read now. Any thread.
  Positions positions() const;
  // What this node knows of its own disk. `url` is its own. Any thread.
  Evidence own_evidence(Occasion occasion, const std::string& url) const;
  // Whether this node is of that cluster, or has nothing that keeps it from becoming so. Any thread.
  bool may_join(uint64_t cluster_id) const;
  // Makes it so, and stores the epoch as that node's (NodeFile::raise_epoch). Writes to the disk.
  Status join(uint64_t cluster_id, Epoch epoch, NodeId of) const;
  // For BucketControl::CatchUp::before_repair. The node vouches for no commit until it has caught up with a primary.
  Status note_repair() const;
  // Waits until the workers have done what has come from the primary. Not for the loop's thread.
  void wait_applied(ReplicaRole& replica) const;
};

}  // namespace litefs

// A node: the databases of one data directory, replicating, in the role that its lease gives it (role_machine.h).
//
// Node makes the node's parts in the one right order, and ends them: the loop's thread, the worker pool, the store, the
// sessions of both roles, the housekeeping. A front end (the mount, the VFS) asks it what
// applications may do, and takes the node's locks and tells the kernel for it (front_end.h). The parts are only
// declared here, so that an edit of one recompiles only the files that use it.
//
// The order of a start is docs/internals/architecture.md section 12's: create() takes the data directory and the port,
// open_databases() recovers, then the front end shows itself (set_front_end), serve() begins to replicate. Until then
// status says "starting". Where the node takes over databases that other processes go on using (open_databases(true)),
// it needs the front end's locks for that: set_front_end() comes before it, and the front end is called from then on.
//
// Thread rule: create, open_databases, set_front_end, serve and stop by the thread that made the node, in this order
// (but for a takeover); the rest by any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "config/options.h"
#include "node/core/node_environment.h"

namespace litefs {

class AddressCheck;
class BucketFollower;
class CommitGate;
class Database;
class DatabaseCatalog;
class DatabaseRelay;
class DatabaseRoles;
class DatabaseStarter;
class DeadMounts;
class DeferredJobs;
class DiskMonitor;
class Followers;
class Forwarding;
class FrontEnd;
class Housekeeper;
class IncidentWatch;
class LoopAccess;
class NodeFile;
class NodeWatchers;
class OutputGate;
class PeerServer;
class PrimaryRole;
class Pulse;
class Reserve;
class RoleMachine;
class RoleRequests;
class RunAheadLimit;
class Scrubber;
class StatusReporter;
class Store;
class TailPoller;
struct ApplicationState;
struct RoleParts;
enum class NodeRole;

class Node {
 public:
  // `predecessor_max`: how long a data directory or a port that is in use is tried again, where a predecessor has been
  // killed and may still be ending.
  static Result<std::unique_ptr<Node>> create(const NodeEnvironment& environment, const Options& options,
                                              std::chrono::milliseconds predecessor_max = {});
  ~Node();

  // Fences and recovers every database. One that processes from before the start still have open is tried again in the
  // background. `live`: the process that ran the node has died, and other processes go on using the files.
  // Then nothing is fenced as long as the node lives; a database that cannot be taken over has the state kFenced,
  // says what it needs, and is tried again.
  Status open_databases(bool live = false);
  // Starts databases that only a mount that has just gone may have kept from it: the kernel closes its files a moment
  // later, and tells nobody. Ends after a second, or when all that is left is open in processes. Before serve().
  void start_released();
  void set_front_end(FrontEnd* front_end);
  // Null: there is none yet, or none any more.
  FrontEnd* front_end() const;
  // Called once, on any thread, when is_ready() has become true; to be set before serve().
  void set_ready_callback(std::function<void()> ready) { ready_callback_ = std::move(ready); }
  // Begins to replicate.
  Status serve();
  // Whether applications may begin: on a primary from serve() on; a replica shows what its primary had when they
  // connected (first_sync.h).
  bool is_ready() const { return phase_.is_ready; }
  // What a replica that is not ready waits for; for people.
  std::string waits_for();
  // Hands off where the lease is elected, ends sessions, drains, syncs. The front end still stands; it goes afterwards.
  // `before_closing` is called after the handoff and the last upload, while the node can still tell its status.
  void stop(const std::function<void()>& before_closing = [] {});

  // For the node's services. See PeerServer::share_port(); `accept` is called on the loop's thread, and the one that it
  // replaces is not called any more when this returns. By the thread that made the node; nothing after stop().
  void share_port(ByteView preface, AcceptConnection accept, bool takes_restricted = false);
  NodeWatchers& watchers();
  const NodeEnvironment& environment() const { return env_; }

  NodeRole role() const;
  // Whether databases are to be a primary's: a moment before role() says so, and not while the node steps down.
  bool is_primary() const;
  bool takes_writes();
  // What a writer is told where it does not: kReadOnly.
  Error read_only();
  // Whether requests on a database's files are a primary's. Each database changes by itself.
  bool captures(const Database& database) const;
  // A new primary promotes idle databases in the background. This one is wanted now. May do disk I/O.
  void promote_now(const std::string& name);
  // Whether any database may be so; whether any has been since the start.
  bool may_capture() const;
  bool was_primary() const { return was_primary_; }
  CommitGate& commits() { return *commits_; }
  OutputGate& outputs() { return *outputs_; }
  RunAheadLimit& run_ahead() { return *run_ahead_; }
  Forwarding& forwarding() { return *forwarding_; }
  RoleRequests& requests() { return *requests_; }
  bool is_stopping() const { return phase_.is_stopping; }
  // What lease.candidate says, whatever a promotion has made of the node since.
  bool is_configured_candidate() const { return configured_.candidate; }
  // Where other nodes reach this one: the port that was given, or the free one that was found.
  const std::string& address() const { return address_; }
  const Options& options() const { return options_; }
  // Takes the keys data.retention* from `options`. What options() says stays as it is.
  void set_retention(const Options& options);
  DiskMonitor& disk() { return *disk_; }
  Store& store() { return *store_; }
  DeadMounts& dead_mounts() { return *dead_mounts_; }
  DatabaseCatalog& catalog() { return *catalog_; }
  TailPoller& tail_poller() { return *poller_; }
  StatusReporter& reporter() { return *reporter_; }
  IncidentWatch& incidents() { return *incidents_; }
  // The ids of the node and its cluster, the highest epoch that it has heard of, and its known replicas.
  NodeFile& node_file() { return *node_file_; }

  // Notes the mount that is about to be put where applications find it.
  Status mounting(uint64_t device);

  // The primary's hostname as this node knows it; empty on the primary and while unknown.
  std::string primary_hostname();
  // Whether this is a replica that is connected to the primary, or to its replication.source.
  bool reaches_primary() const;
  // A database whose last commit no other node is known to have received. Empty: there is none, or the node is alone.
  std::string unshared_database();
  // The URL at which this node looks for the primary, or has found it last.
  std::string primary_url();
  // The same for the node that feeds it, which may be another replica.
  std::string source_url();
  // Milliseconds behind the primary; 0 on the primary, nothing while unknown.
  std::optional<int64_t> lag_ms();
  ApplicationState application() const;

 private:
  struct TakenFiles;
  // `configured`: before the start role was found (start_role.h).
  Node(const NodeEnvironment& environment, const Options& options, const Options& configured, TakenFiles taken);

  Status start_loop(std::chrono::milliseconds predecessor_max);
  Status make_roles(const RoleParts& parts);
  void has_caught_up();
  Status note_mount(bool writable);

  const NodeEnvironment env_;
  const Options options_;
  const Options configured_;
  std::unique_ptr<NodeFile> node_file_;
  std::unique_ptr<DeadMounts> dead_mounts_;
  const std::unique_ptr<Reserve> reserve_;
  std::atomic<bool> was_primary_;
  std::atomic<uint64_t> mounted_device_{0};
  std::atomic<bool> live_{false};  // other processes use the databases, which are never fenced
  const std::unique_ptr<DatabaseRelay> relay_;
  const std::unique_ptr<Store> store_;
  WorkerPool workers_;
  const std::unique_ptr<DeferredJobs> deferred_jobs_;
  std::unique_ptr<EventLoop> loop_;
  const std::unique_ptr<Pulse> pulse_;
  const std::unique_ptr<LoopAccess> access_;
  const std::unique_ptr<DiskMonitor> disk_;
  const std::unique_ptr<Followers> followers_;
  const std::unique_ptr<CommitGate> commits_;
  const std::unique_ptr<DatabaseRoles> databases_;
  std::unique_ptr<TailPoller> poller_;
  std::unique_ptr<Thread> loop_thread_;
  std::string address_;  // from create() on
  NodePhase phase_;
  std::atomic<bool> has_caught_up_{false};
  std::function<void()> ready_callback_;

  // Each says which of its functions are for the loop's thread.
  std::unique_ptr<PrimaryRole> primary_role_;
  std::unique_ptr<PeerServer> server_;
  std::unique_ptr<AddressCheck> address_check_;  // a static primary's
  std::unique_ptr<RoleMachine> roles_;
  std::unique_ptr<RoleRequests> requests_;
  std::unique_ptr<BucketFollower> bucket_follower_;  // null unless the lease is in the bucket
  std::unique_ptr<Housekeeper> housekeeper_;
  std::unique_ptr<Scrubber> scrubber_;
  std::unique_ptr<DatabaseStarter> starter_;
  std::unique_ptr<DatabaseCatalog> catalog_;
  std::unique_ptr<IncidentWatch> incidents_;
  std::unique_ptr<StatusReporter> reporter_;
  std::unique_ptr<OutputGate> outputs_;
  std::unique_ptr<RunAheadLimit> run_ahead_;
  std::unique_ptr<Forwarding> forwarding_;
};

}  // namespace litefs

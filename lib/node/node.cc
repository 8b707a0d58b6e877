#include "node/node.h"

#include <algorithm>
#include <cstdlib>
#include <future>

#include "db/files/retired_files.h"
#include "db/kept/deleted_states.h"
#include "db/lifecycle/lifecycle.h"
#include "env/data_layout.h"
#include "env/lock_kinds.h"
#include "env/process.h"
#include "node/bucket_follower.h"
#include "node/cluster/address_check.h"
#include "node/cluster/read_replica.h"
#include "node/cluster/start_checks.h"
#include "node/cluster/start_role.h"
#include "node/cluster/stored_settings.h"
#include "node/core/backup_control.h"
#include "node/core/data_formats.h"
#include "node/core/deferred_jobs.h"
#include "node/core/files_control.h"
#include "node/core/pulse.h"
#include "node/database_catalog.h"
#include "node/database_starter.h"
#include "node/failover/role_requests.h"
#include "node/forward/forwarding.h"
#include "node/housekeeper.h"
#include "node/incidents/incident_watch.h"
#include "node/output_gate.h"
#include "node/primary/tail_poller.h"
#include "node/run_ahead_limit.h"
#include "node/scrubber.h"
#include "node/status_reporter.h"
#include "preload/protocol.h"

namespace litefs {
namespace {

constexpr size_t kWorkers = 3;
// How long a primary that stops sends to replicas what they do not have yet.
constexpr std::chrono::milliseconds kSendRestMax{2000};
constexpr std::chrono::milliseconds kSendRestPause{5};
constexpr std::chrono::milliseconds kApplyRestMax{500};
// The mount is told of a close a moment after it.
constexpr std::chrono::milliseconds kClosesMax{200};

std::string own_url(const Options& options, PeerServer& server) {
  if (!options.takes_peers) return "";
  if (options.lease.elects()) {
    const HostPort& given = options.primary;
    return "http://" + HostPort{given.host, given.port != 0 ? given.port : server.port()}.text();
  }
  const std::string& host = options.listen.host;
  if (!host.empty() && host != "0.0.0.0" && host != "::") return "http://" + server.address();
  // Each node finds the address by itself.
  const Result<HostPort> address = parse_address(server.address());
  return address.ok() ? "http://:" + std::to_string(address.value().port) : "";
}

// So that a replica can take this node's place.
void send_rest(Runtime& runtime, Store& store, LoopAccess& access, PeerServer& server) {
  for (const std::shared_ptr<Database>& database : store.open_ones()) {
    // Lifecycle::stop() tells of what fails here.
    static_cast<void>(database->wal().drain(true));
    static_cast<void>(database->foreign_writes().capture());
  }
  const auto until = runtime.now() + kSendRestMax;
  for (bool is_sending = true; is_sending && runtime.now() < until;) {
    access.run([&] { is_sending = server.is_sending_logs(); });
    if (is_sending) runtime.sleep_for(kSendRestPause);
  }
}

// A replica acknowledges a commit before the primary tells it to apply that commit. Without this wait its files would
// lack such a commit until its next start.
void apply_rest(Runtime& runtime, Store& store) {
  const auto until = runtime.now() + kApplyRestMax;
  for (const std::shared_ptr<Database>& database : store.open_ones()) {
    const TxId received = database->info().received.txid;
    while (database->info().position.txid < received && runtime.now() < until) runtime.sleep_for(kSendRestPause);
  }
}

// Whether no application has a database open.
bool wait_unused(Runtime& runtime, const Options& options, FrontEnd* front_end) {
  const auto until = runtime.now() + (options.fuse_dir.empty() ? std::chrono::milliseconds(0) : kClosesMax);
  while (front_end && front_end->has_users()) {
    if (runtime.now() >= until) return false;
    runtime.sleep_for(kSendRestPause);
  }
  return true;
}

// Has the node learn of the databases and the other files that applications have written by now.
Status take_in_files(Node& node) {
  constexpr int64_t kStuckAfterMs = 10'000;
  FilesControl* const keeper = node.environment().keeper;
  const Status stored = keeper ? keeper->wait_stored({.timeout_ms = kStuckAfterMs, .scans = true}) : Status();
  if (FrontEnd* const front_end = node.front_end()) TRY(front_end->catch_up_with(""));
  node.store().capture_bypassing();
  return stored;
}

// An error: commits may stay on this node alone.
Status take_in_last_files(Node& node, const BucketFollower* follower) {
  if (!node.front_end()) return {};
  Status followed = take_in_files(node);
  if (node.is_primary()) return followed;
  if (!node.options().lease.promotes_on_write || !node.options().candidate) return {};
  // A node that still waits for the lease has not compared its files with the backup, and applications write anyway.
  const bool has_data = !followed.ok() || std::ranges::any_of(node.store().all(), &Database::exists);
  const bool may_have_own_commits =
      node.is_ready() ? !followed.ok() || follower->has_own_commits() : has_data && !node.options().takes_peers;
  if (!may_have_own_commits) return {};
  const auto promoted = std::make_shared<std::promise<Status>>();
  node.requests().promote_for_write([promoted](const Status& outcome) { promoted->set_value(outcome); });
  if (const Status leads = promoted->get_future().get(); !leads.ok())
    return leads.error().with_context("this node needs the lease to upload its commits");
  return take_in_files(node);
}

// `jobs` is not made yet, as it has to end before the store.
DatabaseEnvironment database_environment(const NodeEnvironment& env, const Options& options, NodeId node,
                                         DatabaseRelay& relay, DeadMounts& dead_mounts,
                                         const std::unique_ptr<DeferredJobs>& jobs, const std::atomic<bool>& live,
                                         bool was_served) {
  DatabaseEnvironment environment{env.files, env.clock, env.random, env.log, options.data_dir, node, relay, relay};
  environment.runtime = &env.runtime;
  environment.metrics = &env.metrics;
  environment.dead_mounts = &dead_mounts;
  environment.run_later = [&jobs](std::function<void()> job) { jobs->post(std::move(job)); };
  environment.sharing = env.sharing(options);
  environment.shares_directory = {.now = options.fuse_dir.empty(), .until_this_start = was_served};
  environment.deleted = std::make_shared<DeletedStates>(env.files, env.clock, env.log, options.data_dir);
  environment.retired = std::make_shared<RetiredFiles>();
  environment.raise_lost_format = [&files = env.files, dir = options.data_dir, mutex = std::make_shared<Mutex>()] {
    MutexLock lock(*mutex);
    return raise_lost_format(files, dir);
  };
  environment.has_backup = env.backup != nullptr;
  environment.is_root = runs_as_root();
  environment.has_clients = [&live] { return live.load(); };
  return environment;
}

}  // namespace

struct Node::TakenFiles {
  std::unique_ptr<NodeFile> node_file;
  std::unique_ptr<DeadMounts> dead_mounts;
  bool was_served = false;  // by `litefs serve`
};

Result<std::unique_ptr<Node>> Node::create(const NodeEnvironment& environment, const Options& options,
                                           std::chrono::milliseconds predecessor_max) {
  TRY(check_data_path(environment.files, options));
  if (options.program.serve.is_on) TRY(probe_locks(databases_dir(options.data_dir)));
  std::unique_ptr<NodeFile> node_file = TRY(take_from_predecessor(environment.runtime, predecessor_max, [&] {
    return NodeFile::open(environment.files, options.data_dir, environment.random);
  }));
  Reserve reserve(environment.files, options.data_dir);
  Options now;
  TRY(reserve.lend(
      [&]() -> Status {
        TRY(check_settings_for_start(environment, options, *node_file));
        now = TRY(with_start_role(environment, options, *node_file));
        return store_settings(environment.files, options);
      },
      false));
  // A socket there tells the next node of an application that processes have databases open without a mount
  // (embed/node_access.cc).
  if (!options.fuse_dir.empty() || options.program.serve.is_on) {
    TRY(environment.files.remove_if_there(options.data_dir + "/" + kIpcSocketName));
  }
  // Only `litefs serve` keeps these up to date.
  const bool was_served = TRY(environment.files.exists(options.data_dir + "/db/.role"));
  for (const char* name : {"/db/.primary", "/db/.role", "/db/.lag", "/db/.commit.sock"}) {
    if (!options.program.serve.is_on)
      static_cast<void>(environment.files.remove_if_there(options.data_dir + name).ok());
  }
  static_cast<void>(environment.files.remove_if_there(options.data_dir + "/" + kMountLinkName).ok());
  std::unique_ptr<DeadMounts> dead_mounts =
      TRY(DeadMounts::open(environment.files, environment.clock, options.data_dir + "/mounts"));
  auto node = std::unique_ptr<Node>(
      new Node(environment, now, options, {std::move(node_file), std::move(dead_mounts), was_served}));
  TRY(node->start_loop(predecessor_max));
  return node;
}

Node::Node(const NodeEnvironment& environment, const Options& options, const Options& configured, TakenFiles taken)
    : env_(environment),
      options_(options),
      configured_(configured),
      node_file_(std::move(taken.node_file)),
      dead_mounts_(std::move(taken.dead_mounts)),
      reserve_(std::make_unique<Reserve>(environment.files, options.data_dir,
                                         options.lease.elects() && LeaseFitness::confirms_alone(options))),
      was_primary_(options.candidate && !options.lease.elects()),
      relay_(std::make_unique<DatabaseRelay>()),
      store_(std::make_unique<Store>(database_environment(env_, options_, node_file_->node(), *relay_, *dead_mounts_,
                                                          deferred_jobs_, live_, taken.was_served))),
      workers_(env_.runtime, "worker", pool_size(options_, 1, kWorkers)),
      deferred_jobs_(std::make_unique<DeferredJobs>(env_.runtime, pool_size(options_, 0, 1), workers_)),
      loop_(env_.runtime.make_loop(env_.log)),
      pulse_(std::make_unique<Pulse>(NodeThreads{*loop_, workers_})),
      access_(std::make_unique<LoopAccess>(env_.runtime, *loop_, *pulse_)),
      disk_(std::make_unique<DiskMonitor>(env_, options_, *loop_, *pulse_)),
      followers_(std::make_unique<Followers>(node_file_->node(), [this] { pulse_->wake(); })),
      commits_(new CommitGate(
          env_, options_, *store_, *followers_, workers_,
          {.want_sync = [this](const std::string& name,
                               TxId through) { loop_->post([=, this] { server_->want_sync(name, through); }); },
           .doubts_changed =
               [this] {
                 databases_->set_due();
                 roles_->reconcile_soon();
               }})),
      databases_(std::make_unique<DatabaseRoles>(
          env_, options_.lease.elects(), *store_, *commits_,
          [this](const std::shared_ptr<Database>& database) {
            if (FrontEnd* files = front_end(); files && database->exists()) files->begins_capture(database);
            poller_->follow(database);
          },
          [this] {
            const Status followed = take_in_files(*this);
            if (phase_.is_stopping && env_.backup) env_.backup->note_followed(followed);
            if (!phase_.is_stopping && !followed.ok())
              env_.log.warning("the primary steps down without having read all files").error(followed.error());
          })) {}

// These live until now, as a front end may still serve requests after stop(). What such a request captures is posted to
// the loop, for the server.
Node::~Node() {
  stop();
  reporter_.reset();
  incidents_.reset();
  disk_->stop();
  housekeeper_.reset();
  scrubber_.reset();
  requests_.reset();
  bucket_follower_.reset();
  roles_.reset();
  relay_->end();
  server_.reset();
  primary_role_.reset();
  loop_.reset();
}

// Takes the port, so that a start that cannot have it fails before it touches a database.
Status Node::start_loop(std::chrono::milliseconds predecessor_max) {
  // At most half of the files that may be open are for databases that nobody uses.
  const size_t idle_max = TRY(open_files_limit()).rlim_cur / 2 / OpenDatabases::kFilesEach;
  store_->open_databases().set_limits(std::min(OpenDatabases::kMax, idle_max),
                                      std::min(OpenDatabases::kRecentMax, idle_max));
  poller_ = TRY(TailPoller::start(env_.runtime, env_.clock, env_.log));
  PrimaryRoleOptions primary;
  primary.hostname = options_.hostname;
  primary.url = "http://" + options_.primary.text();
  primary.candidate = was_primary_;
  primary.durability = durability_to_tell(options_);
  primary.lease_digest = lease_digest(options_);
  if (!options_.lease.elects()) primary.primary_url = primary.url;
  primary.turn = [this](const NodeIdentity& replica, wire::Turn said) {
    forwarding_->heard_from_replica(replica, std::move(said));
  };
  primary.replica_left = [this](NodeId replica) { forwarding_->replica_left(replica); };
  primary.before_replica_is_forgotten = [this] { run_ahead_->forget_acknowledged(); };
  const NodeThreads threads{*loop_, workers_};
  primary_role_ = std::make_unique<PrimaryRole>(*store_, *node_file_, *followers_, threads, env_.log, primary);
  const PrimarySessionOptions sessions{.times = {}, .counts_any_replica = counts_any_replica(options_.durability)};
  server_ = TRY(take_from_predecessor(env_.runtime, predecessor_max, [&] {
    return PeerServer::listen(*loop_, *primary_role_, env_.clock, env_.log, sessions,
                              options_.listens ? options_.listen.text() : "");
  }));
  if (!options_.takes_peers) server_->take_only_http();
  relay_->set_peers(*loop_, *server_, env_.metrics.send);
  address_ = server_->address();
  const RoleParts parts{env_,     options_,       *node_file_, *store_,     *reserve_, {*loop_, workers_},
                        *access_, *primary_role_, *server_,    *followers_, *commits_, *databases_,
                        *disk_,   *pulse_};
  TRY(make_roles(parts));
  outputs_ = std::make_unique<OutputGate>(parts, *relay_, roles_->tracker());
  run_ahead_ = std::make_unique<RunAheadLimit>(parts, *relay_);
  starter_ = std::make_unique<DatabaseStarter>(phase_, parts, *dead_mounts_, live_);
  incidents_ = std::make_unique<IncidentWatch>(parts, *roles_, watchers(), *relay_);
  reporter_ =
      std::make_unique<StatusReporter>(*relay_, parts, *roles_, *incidents_, address_check_, bucket_follower_.get());
  const auto start_fenced = [this, &loop = threads.loop](Database& database) {
    const Position before = database.info().received;
    Status started = starter_->start_fenced(database);
    // The start has put a replica's state aside. The primary knows nothing of that, and may send nothing for long.
    if (const Position now = database.info().received; now != before && now.epoch.value == 0) {
      loop.post([this, name = database.name()] {
        catalog_->compare_with_primary(name, Error(ErrorCode::kBusy, "another program has changed its file"));
      });
    }
    return started;
  };
  housekeeper_ = std::make_unique<Housekeeper>(env_, options_, *store_, *reserve_, *loop_, *pulse_, start_fenced,
                                               [this] { return is_primary(); });
  catalog_ = std::make_unique<DatabaseCatalog>(phase_, parts, *roles_, *starter_, *housekeeper_, *relay_);
  housekeeper_->start();
  disk_->start();
  const PrimaryRepair::Context repairs{threads, env_.log, phase_, *node_file_, *followers_};
  scrubber_ =
      std::make_unique<Scrubber>(repairs, *store_, *catalog_, *roles_, *server_, *pulse_, options_.verify_interval_ms);
  loop_thread_ = env_.runtime.start_thread("loop", [this] { loop_->run(); });
  return {};
}

Status Node::make_roles(const RoleParts& parts) {
  RoleMachine::Settings settings;
  settings.url = own_url(options_, *server_);
  settings.configured_role = configured_role(configured_);
  settings.configured_primary = configured_primary(configured_);
  settings.changed = [this] {
    if (FrontEnd* front_end = this->front_end()) front_end->role_changed();
    watchers().tell([](NodeWatcher& watcher) { watcher.role_changed(); });
  };
  settings.ready = [this] { has_caught_up(); };
  settings.turn = [this](const wire::Turn& said) { forwarding_->heard_from_primary(said); };
  settings.session_ended = [this] { forwarding_->connection_ended(); };
  settings.left = [this](const RoleDeparture& departure) { incidents_->primary_left(departure); };
  settings.before_lease_passes = [this] { outputs_->confirm_handoff(); };
  settings.guard_reported = [this](uint64_t guard, std::string_view line) { incidents_->take_report(guard, line); };
  settings.situation = [this] { return incidents_->situation(); };
  settings.before_writes = [this] {
    const bool is_noted = was_primary_ || options_.candidate || mounted_device_ == 0;
    const Status noted = is_noted ? Status() : note_mount(true);
    was_primary_ = noted.ok();
    return noted;
  };
  roles_ = std::make_unique<RoleMachine>(parts, std::move(settings));
  requests_ = std::make_unique<RoleRequests>(parts, *roles_);
  forwarding_ = std::make_unique<Forwarding>(parts, *roles_);
  if (env_.bucket) bucket_follower_ = std::make_unique<BucketFollower>(parts, *roles_, *requests_);
  return roles_->open();
}

void Node::share_port(ByteView preface, AcceptConnection accept, bool takes_restricted) {
  if (loop_thread_) access_->run([&] { server_->share_port(preface, std::move(accept), takes_restricted); });
}

Status Node::open_databases(bool live) {
  live_ = live;
  TRY(store_->open());
  if (const Status found = store_->deleted_states().open(); !found.ok()) {
    env_.log.warning("cannot read the deleted states").error(found.error());
  }
  starter_->start_all();
  roles_->look_for_lost_transactions();
  reserve_->fill();
  return {};
}

Status Node::serve() {
  // The process that ran the node until a moment ago has shown the databases.
  roles_->serve(live_ ? 0 : options_.primary_wait_ms);
  if (bucket_follower_) access_->run([this] { bucket_follower_->start(); });
  if (may_idle(options_)) {
    watchers().add(*pulse_);
    access_->run([this] { pulse_->start(); });
  }
  if (options_.lease.elects() || !options_.candidate || options_.primary.port == 0 || !options_.takes_peers) return {};
  access_->run([this] {
    address_check_ =
        std::make_unique<AddressCheck>(*loop_, env_.log, node_file_->node(), "http://" + options_.primary.text());
  });
  return {};
}

std::string Node::waits_for() {
  std::string text;
  access_->run([&] {
    if (roles_->replica()) text = roles_->replica()->first_sync().waits_for();
  });
  return text;
}

// On the loop's thread. With lease.promote applications begin on a primary, as their migrations may need it.
void Node::has_caught_up() {
  if (has_caught_up_.exchange(true)) return;
  const auto become_ready = [this] {
    phase_.is_ready = true;
    if (ready_callback_) ready_callback_();
    if (FrontEnd* front_end = this->front_end()) front_end->became_ready();
    watchers().tell([](NodeWatcher& watcher) { watcher.role_changed(); });
  };
  if (!options_.lease.promote || !configured_.candidate || is_primary()) return become_ready();
  requests_->promote_in_turn([this, become_ready](const Result<std::string>& promoted) {
    if (!promoted.ok()) env_.log.warning("lease.promote: this node goes on as a replica").error(promoted.error());
    become_ready();
  });
}

void Node::stop(const std::function<void()>& before_closing) {
  if (phase_.is_stopping.exchange(true)) return;
  if (loop_thread_) {
    access_->run([this] { pulse_->stop(); });
    watchers().remove(*pulse_);
    run_ahead_->stop();
    const Status followed = take_in_last_files(*this, bucket_follower_.get());
    if (!followed.ok()) env_.log.warning("the primary stops without having read all files").error(followed.error());
    if (env_.backup) env_.backup->note_followed(followed);
    if (options_.fuse_dir.empty()) housekeeper_->take_removals();
    access_->run([this] { incidents_->begin_stop(); });
    if (role() == NodeRole::kReplica && reaches_primary()) apply_rest(env_.runtime, *store_);
    requests_->stop();
    if (bucket_follower_) access_->run([this] { bucket_follower_->stop(); });
    roles_->stop(env_.bucket && front_end() && front_end()->has_users());
    if (env_.keeper) env_.keeper->stop();
    outputs_->stop();
    forwarding_->stop();
    if (role() == NodeRole::kPrimary) send_rest(env_.runtime, *store_, *access_, *server_);
    if (env_.backup) env_.backup->finish();
    access_->run([this] { housekeeper_->stop(); });
    access_->run([this] { scrubber_->stop(); });
  }
  before_closing();
  if (poller_) poller_->stop();
  workers_.stop();
  deferred_jobs_->stop();
  // What an application commits behind its database's last drain no replica gets.
  bool has_all = !is_primary() || !server_ || !server_->has_peers() || wait_unused(env_.runtime, options_, front_end());
  for (const std::shared_ptr<Database>& database : store_->all()) {
    Status stopped = database->lifecycle().stop();
    if (stopped.ok()) continue;
    has_all = false;
    env_.log.warning("unclean stop").kv("database", database->name()).error(stopped.error());
  }
  if (loop_thread_) {
    access_->run([this, has_all] {
      // A replica that came again would take the end of that connection for a death.
      server_->stop_listening();
      // What the last drain captured has been posted before this.
      relay_->send_commits();
      const auto reason = has_all ? wire::GoodbyeReason::kStopping : wire::GoodbyeReason::kOther;
      server_->goodbye(reason, "the node stops", "");
    });
    loop_->stop();
    loop_thread_.reset();
    roles_->stop_lease();
  }
  address_check_.reset();
}

void Node::start_released() { starter_->start_released(); }
void Node::set_front_end(FrontEnd* front_end) { relay_->set_front_end(front_end); }
FrontEnd* Node::front_end() const { return relay_->front_end(); }
NodeWatchers& Node::watchers() { return relay_->watchers(); }
NodeRole Node::role() const { return roles_->role(); }
bool Node::is_primary() const { return databases_->is_primary(); }
bool Node::takes_writes() { return catalog_->takes_writes(); }
Error Node::read_only() { return catalog_->read_only(); }
bool Node::may_capture() const { return databases_->may_capture(); }
void Node::set_retention(const Options& options) { housekeeper_->set_retention(options); }
std::string Node::primary_hostname() { return roles_->primary_hostname(); }
bool Node::reaches_primary() const { return roles_->reaches_primary(); }
std::string Node::primary_url() { return roles_->primary_url(); }
std::string Node::source_url() { return roles_->tracker().source_url(); }
std::optional<int64_t> Node::lag_ms() { return roles_->lag_ms(); }
ApplicationState Node::application() const { return roles_->application(); }

std::string Node::unshared_database() {
  const PrimaryTracker& tracker = roles_->tracker();
  if (!is_primary() && !(was_primary() && tracker.may_be_ahead())) return "";
  if (node_file_->replicas().empty() && !followers_->has_had_any()) return "";
  for (const std::shared_ptr<Database>& database : store_->all()) {
    const DatabaseInfo info = database->info();
    const bool is_from_others = info.commits == 0 && tracker.has_followed();
    const bool is_long_deleted = info.commits == 0 && info.size_pages == 0;
    if (!is_from_others && !is_long_deleted && !followers_->was_received(info.name, info.position.txid))
      return info.name;
  }
  return "";
}

void Node::promote_now(const std::string& name) { databases_->promote_now(name); }

bool Node::captures(const Database& database) const {
  return database.captures() || (is_primary() && !database.is_replica());
}

Status Node::mounting(uint64_t device) {
  mounted_device_ = device;
  return note_mount(options_.candidate || is_configured_candidate() ||
                    options_.fuse_replica_open >= ReplicaOpen::kWritable);
}

Status Node::note_mount(bool writable) {
  return reserve_->lend([&] { return dead_mounts_->add(mounted_device_, !writable); });
}

}  // namespace litefs

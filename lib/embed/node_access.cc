#include "embed/node_access.h"

#include <algorithm>
#include <utility>

#include "backup/bootstrap/bootstrap.h"
#include "base/backoff.h"
#include "base/error_cause.h"
#include "db/files/companion_owners.h"
#include "db/store.h"
#include "embed/cancellation.h"
#include "embed/process_exit.h"
#include "env/quiet_signals.h"
#include "env/worker_pool.h"
#include "node/cluster/candidate_by_url.h"
#include "node/cluster/stored_settings.h"
#include "node/core/node_file.h"
#include "node/incidents/incident_watch.h"
#include "node/output_gate.h"
#include "node/status_reporter.h"

namespace litefs {
namespace {

// How long an open tries a data directory that is locked while no process answers clients: its node may be starting, or
// be a mount's, which has no clients.
constexpr std::chrono::milliseconds kJoinMax{5'000};
constexpr std::chrono::milliseconds kRetryPause{20};
constexpr std::chrono::milliseconds kFailurePause{500};
// Each look builds the status of all databases.
constexpr Backoff kReplicasLooks{std::chrono::milliseconds(2), std::chrono::milliseconds(100)};

using SteadyClock = std::chrono::steady_clock;
using PositionList = std::vector<std::pair<std::string, Position>>;

std::chrono::milliseconds time_left(SteadyClock::time_point until) {
  return std::max(std::chrono::ceil<std::chrono::milliseconds>(until - SteadyClock::now()), {});
}

// Empty: no connected replica lacks a transaction.
std::string lack_of_replicas(const NodeStatus& status) {
  for (const PeerStatus& peer : status.peers) {
    for (const PeerDatabaseStatus& database : peer.databases) {
      if (database.behind_txids == 0) continue;
      return "the replica " + peer.hostname + " lacks " + std::to_string(database.behind_txids) + " transactions of '" +
             database.name + "'";
    }
  }
  return "";
}

// `own` is null if another process runs the node, which goes on.
Status check_shared(const std::shared_ptr<EmbeddedNode>& own) {
  const std::string name = own ? own->node().unshared_database() : "";
  if (name.empty()) return {};
  return Error(ErrorCode::kUnavailable,
               "the replicas may lack the last commits of '" + name + "', and none is connected");
}

// Of all databases.
Result<PositionList> all_positions(const NodeOwner& owner) {
  PositionList positions;
  if (owner.node) {
    for (const auto& database : owner.node->node().store().all()) {
      positions.emplace_back(database->name(), database->position());
    }
    return positions;
  }
  const Bytes answer = TRY(owner.client->call({ipc::GetPositions()}));
  ByteReader in(answer, "positions");
  for (uint64_t left = TRY(in.varint()); left > 0; --left) {
    std::string name = TRY(in.string(answer.size()));
    positions.emplace_back(std::move(name), TRY(get_position(in)));
  }
  return positions;
}

}  // namespace

Result<std::unique_ptr<NodeAccess>> NodeAccess::open(const OpenOptions& given, NodeListener& listener, Mode mode) {
  const Options& options = given.options;
  auto access = std::unique_ptr<NodeAccess>(new NodeAccess(given, listener, mode));
  access->directory_ = TRY(DirectoryUse::begin(access->files_, options.data_dir));
  access->options_.data_dir = access->directory_->data_dir();
  TRY(find_candidate_by_url(access->files_, access->options_));
  access->databases_ = {access->options_.data_dir + "/db", admit_companion};
  access->databases_.data_dir = GuardedDataDir::of(access->options_.data_dir, true);
  access->past_ = past_states(
      {access->files_, *access->clock_, *access->random_, system_runtime(), given.log, access->options_.data_dir},
      options.backup, [self = access.get()](const std::string& name, std::chrono::milliseconds timeout, const auto&) {
        return self->sync_backup(name, timeout);
      });
  if (!given.witness_program.empty() && WitnessLink::is_of_use(options))
    access->witness_ = TRY(WitnessLink::spawn(given.witness_program, given.configuration, given.log));
  TRY(access->join());
  if (!access->own_node()) access->thread_ = std::thread([self = access.get()] { self->run(); });
  if (mode == Mode::kOwnerOrClient) flush_at_exit(*access);
  return access;
}

// Becomes the owner, or the client of the process that is.
Status NodeAccess::join() {
  auto until = SteadyClock::now() + kJoinMax;
  for (;;) {
    is_guest_ = mode_ == Mode::kOwnerOrClient;
    if (is_guest_) {
      Status joined = become_client(/*is_opening=*/true);
      const bool is_absent = !joined.ok() && (joined.error().code() == ErrorCode::kNotFound ||
                                              joined.error().code() == ErrorCode::kUnavailable ||
                                              joined.error().code() == ErrorCode::kCancelled);
      if (!is_absent) return joined;
      is_guest_ = false;
    }
    Status owns = become_owner();
    if (owns.ok() || owns.error().code() != ErrorCode::kBusy) return owns;
    Status joined = become_client(/*is_opening=*/true);
    if (joined.ok()) return joined;
    switch (joined.error().code()) {
      case ErrorCode::kUnsupported:
      case ErrorCode::kInvalid: return joined;
      case ErrorCode::kTimedOut:
        return Error(ErrorCode::kBusy, "the data directory " + options_.data_dir + ": " + joined.error().message());
      case ErrorCode::kNotFound:
        if (mode_ == Mode::kOwnerOrClient && is_restoring(files_, options_.data_dir)) {
          until = SteadyClock::now() + kJoinMax;
        }
        if (SteadyClock::now() >= until) return owns;
        break;
      default: break;
    }
    if (is_wait_cancelled()) return wait_cancelled();
    std::this_thread::sleep_for(kRetryPause);
  }
}

void NodeAccess::end() {
  forget_at_exit(*this);
  if (past_) past_->cancel();
  NodeOwner owner = owner_.close();
  if (owner.client) owner.client->shut();
  if (owner.node) owner.node->cancel_waits();
  if (thread_.joinable()) thread_.join();
  // thread_ may have taken the node over in between.
  owner = owner_.get();
  if (owner.node) owner.node->cancel_waits();
  // From here on this process's clients wait for the next owner.
  if (std::shared_ptr<IpcServer> server = this->server()) server->stop();
  if (owner.node) owner.node->stop();
}

Status NodeAccess::stop(std::chrono::milliseconds timeout) {
  const bool is_primary = own_node() && role() == NodeRole::kPrimary;
  const Status replicated = is_primary ? wait_for_replicas(SteadyClock::now() + timeout) : check_shared(own_node());
  const Status uploaded = close();
  std::string lacks = replicated.ok() ? "" : replicated.error().message();
  if (!uploaded.ok()) lacks += (lacks.empty() ? "" : "; ") + uploaded.error().message();
  return lacks.empty() ? Status() : Error(ErrorCode::kUnavailable, lacks);
}

Status NodeAccess::close() {
  // A node that has been the primary uploads in its stop, and a process that is ending has uploaded already.
  const std::shared_ptr<EmbeddedNode> before = own_node();
  const bool has_led = before && before->node().outputs().stamp().terms != 0;
  Status uploaded = has_led || is_process_ending() ? Status() : upload_last_commits();
  end();
  if (const std::shared_ptr<EmbeddedNode> own = own_node(); own && !own->backup_outcome().ok()) {
    // Other processes have written since the last upload. One of them runs the node next.
    const bool goes_on =
        own->backup_outcome().error().code() == ErrorCode::kBusy && own->node().front_end()->has_users();
    if (!goes_on) uploaded = own->backup_outcome();
  }
  if (uploaded.ok()) return {};
  return Error(ErrorCode::kUnavailable, uploaded.error().with_context(kBackupMayLackText).message());
}

void NodeAccess::note_write(const std::string& name) {
  MutexLock lock(written_mutex_);
  written_.insert(name);
}

std::set<std::string> NodeAccess::written() {
  MutexLock lock(written_mutex_);
  return written_;
}

// A stopped database fails the sync of all. It concerns only the process that runs the node, and those that wrote it.
Status NodeAccess::sync_own_commits(bool runs_node, SteadyClock::time_point until) {
  Status all = sync_backup("", time_left(until));
  if (all.ok() || runs_node || all.error().code() != ErrorCode::kUnavailable) return all;
  for (const std::string& name : written()) TRY(sync_backup(name, time_left(until)));
  return {};
}

Status NodeAccess::upload_last_commits() {
  if (is_guest_ || !options_.backup.is_on()) return {};
  const auto until = SteadyClock::now() + std::chrono::milliseconds(options_.backup.stop_timeout_ms);
  for (;; std::this_thread::sleep_for(kRetryPause)) {
    const std::shared_ptr<EmbeddedNode> own = own_node();
    const bool has_lost_lease = own && own->node().outputs().stamp().is_ahead;
    const bool has_handed_off = role() == NodeRole::kReplica && !has_lost_lease && !primary_hostname().empty();
    const bool is_owed = written().empty() ? own && role() == NodeRole::kPrimary : !has_handed_off;
    const Status synced = is_owed ? sync_own_commits(own != nullptr, until) : Status();
    if (synced.ok() || synced.error().code() != ErrorCode::kReadOnly || SteadyClock::now() >= until) return synced;
  }
}

NodeAccess::~NodeAccess() {
  end();
  {
    MutexLock lock(mutex_);
    server_.reset();
  }
  static_cast<void>(owner_.take());  // this process's node is destroyed
  directory_.reset();
}

// ---- owner or client ----

Status NodeAccess::become_owner() {
  // kBusy makes the callers try to become a client.
  if (mode_ == Mode::kClientOnly || is_guest_)
    return Error(ErrorCode::kBusy, "no application runs the node of " + options_.data_dir);
  std::shared_ptr<IpcServer> server;
  EmbeddedNode::StartContext context{files_, metrics_, [this](const ImportJob& job) { return importer_.run(job); }};
  context.witness = witness_.get();
  context.has_log = has_log_;
  context.run_operation = [this](const OperationJob& job) { return importer_.run(job); };
  context.taken = [&]() -> Result<EmbeddedNode::OtherProcesses> {
    // An owner that ends in order removes its socket, and a mount removes that of a previous owner. So a socket that is
    // there was left by an owner that was killed.
    const EmbeddedNode::OtherProcesses others{TRY(directory_->lock()),
                                              TRY(files_.exists(options_.data_dir + "/" + kIpcSocketName))};
    server = TRY(IpcServer::start(options_.data_dir + "/" + kIpcSocketName, log_));
    MutexLock lock(mutex_);
    server_ = server;
    return others;
  };
  Result<std::unique_ptr<EmbeddedNode>> node = EmbeddedNode::open(options_, log_, *this, context);
  if (!node.ok()) {
    if (server) server->stop();
    MutexLock lock(mutex_);
    server_.reset();
    return node.error();
  }
  NodeOwner owner;
  owner.node = std::move(node).value();
  server->serve(*owner.node);
  owner_.set(std::move(owner));
  return {};
}

Status NodeAccess::become_client(bool is_opening) {
  NodeOwner owner;
  owner.client = TRY(IpcClient::connect(options_.data_dir, is_guest_));
  const bool may_own = mode_ == Mode::kOwnerOrClient && !is_guest_;
  // Later on other threads read the options.
  if (may_own && is_opening) TRY(take_stored_durability(files_, options_));
  if (may_own) TRY(check_settings_for_join(files_, options_));
  // Not before: a starting owner would take this process for one that has databases open.
  if (!is_guest_) TRY(directory_->lock());
  if (follows_) static_cast<void>(owner.client->call({ipc::FollowPositions()}).ok());
  owner_.set(std::move(owner));
  return {};
}

// A client's thread: follows the owner's events, and takes the node over when the owner has ended.
void NodeAccess::run() {
  name_thread("follower");
  for (;;) {
    const NodeOwner owner = owner_.get();
    if (owner.node || owner_.is_closed()) return;
    if (!owner) {
      take_over();
      continue;
    }
    Result<uint8_t> event = owner.client->wait_event();
    if (!event.ok()) {
      owner_.ended(owner.generation);
      continue;
    }
    if (event.value() & static_cast<uint8_t>(IpcEvent::kState)) listener_.role_changed();
    if (event.value() & static_cast<uint8_t>(IpcEvent::kPosition)) tell_positions();
  }
}

void NodeAccess::take_over() {
  const QuietSignals quiet;
  std::string told;
  for (;;) {
    Status owns = become_owner();
    if (owns.ok()) {
      log_.info("this process runs the node from here on");
      break;
    }
    Status joined = owns.error().code() == ErrorCode::kBusy ? become_client(/*is_opening=*/false) : owns;
    if (joined.ok()) break;
    const ErrorCode code = joined.error().code();
    const bool retries =
        code == ErrorCode::kNotFound || code == ErrorCode::kUnavailable || code == ErrorCode::kTimedOut;
    if (!retries && told != joined.error().message()) {
      told = joined.error().message();
      log_.error("the process that ran the node has ended, and this one cannot run it").error(joined.error());
    }
    if (owner_.wait_closed(retries ? kRetryPause : kFailurePause)) return;
  }
  listener_.role_changed();
  tell_positions();
}

// Tells the listener which positions moved. The owner's event does not say it. Only the present owner is asked: this
// thread is the one that finds the next owner, and would wait for itself.
void NodeAccess::tell_positions() {
  if (!follows_) return;
  const NodeOwner owner = owner_.get();
  if (!owner) return;
  const Result<PositionList> positions = all_positions(owner);
  if (!positions.ok()) return;
  for (const auto& [name, position] : positions.value()) {
    Position& told = told_[name];
    if (told == position) continue;
    told = position;
    listener_.position_moved(name);
  }
}

// ---- questions ----

// Runs `work` with the present owner, and again with the next one where that owner ends meanwhile.
template <class Work>
auto NodeAccess::with_owner(const Work& work) -> decltype(work(NodeOwner())) {
  for (;;) {
    const auto until = SteadyClock::now() + kOwnerMax;
    Result<NodeOwner> found = owner_.wait(next_look(until));
    while (!found.ok() && !owner_.is_closed() && SteadyClock::now() < until && !is_wait_cancelled())
      found = owner_.wait(next_look(until));
    const NodeOwner owner = TRY(std::move(found));
    auto answer = work(owner);
    if (answer.ok() || answer.error().code() != ErrorCode::kCancelled) return answer;
    owner_.ended(owner.generation);
  }
}

NodeRole NodeAccess::role() {
  const NodeOwner owner = owner_.get();
  if (owner.node) return owner.node->node().role();
  return owner.client ? owner.client->role() : NodeRole::kStarting;
}

std::string NodeAccess::primary_hostname() {
  const NodeOwner owner = owner_.get();
  if (owner.node) return owner.node->node().primary_hostname();
  return owner.client ? owner.client->primary_hostname() : "";
}

Result<std::string> NodeAccess::address() {
  return with_owner([](const NodeOwner& owner) -> Result<std::string> {
    return owner.node ? owner.node->node().address() : owner.client->address();
  });
}

Result<NodeStatus> NodeAccess::status() {
  return with_owner([](const NodeOwner& owner) -> Result<NodeStatus> {
    if (owner.node) return owner.node->node().reporter().status();
    return decode_node_status(TRY(owner.client->call({ipc::GetStatus()})));
  });
}

Result<std::optional<int64_t>> NodeAccess::lag_ms() {
  const NodeOwner now = owner_.get();
  if (now.node) return now.node->node().lag_ms();
  return TRY(status()).lag_ms;
}

Result<Position> NodeAccess::position(const std::string& name, bool drains) {
  return with_owner([&](const NodeOwner& owner) -> Result<Position> {
    if (owner.node) return owner.node->position(name, drains);
    const Bytes answer = TRY(owner.client->call({ipc::GetPosition{.database = name, .drains = drains}}));
    ByteReader in(answer, "a position");
    return get_position(in);
  });
}

Status NodeAccess::wait_position(const std::string& name, const Position& wanted, std::chrono::milliseconds timeout) {
  const auto until = SteadyClock::now() + timeout;
  return with_owner([&](const NodeOwner& owner) -> Status {
    const std::chrono::milliseconds rest = time_left(until);
    if (owner.node) return owner.node->wait_position(name, wanted, rest);
    const auto timeout_ms = static_cast<uint64_t>(rest.count());
    TRY(owner.client->call({ipc::WaitPosition{.database = name, .wanted = wanted, .timeout_ms = timeout_ms}}));
    return {};
  });
}

Status NodeAccess::wait_ready(std::chrono::milliseconds timeout) {
  const auto until = SteadyClock::now() + timeout;
  return with_owner([&](const NodeOwner& owner) -> Status {
    if (owner.node) return owner.node->wait_ready(time_left(until));
    const auto timeout_ms = static_cast<uint64_t>(time_left(until).count());
    TRY(owner.client->call({ipc::WaitReady{.timeout_ms = timeout_ms}}));
    return {};
  });
}

Status NodeAccess::delete_database(const std::string& name) {
  bool asked = false;
  return with_owner([&](const NodeOwner& owner) -> Status {
    Status done;
    if (owner.node) {
      done = owner.node->delete_database(name);
    } else if (Result<Bytes> answer = owner.client->call({ipc::DeleteDatabase{.database = name}}); !answer.ok()) {
      done = answer.error();
    }
    // The previous owner may have deleted the database before it ended.
    if (asked && !done.ok() && done.error().code() == ErrorCode::kNotFound) return {};
    asked = true;
    return done;
  });
}

Status NodeAccess::sync_backup(const std::string& name, std::chrono::milliseconds timeout) {
  const auto until = SteadyClock::now() + timeout;
  return with_owner([&](const NodeOwner& owner) -> Status {
    const std::chrono::milliseconds rest = time_left(until);
    if (owner.node) return owner.node->sync_backup(name, rest);
    const auto timeout_ms = static_cast<uint64_t>(rest.count());
    TRY(owner.client->call({ipc::SyncBackup{.database = name, .timeout_ms = timeout_ms}}));
    return {};
  });
}

namespace {

uint64_t term_of(const CommitMark& mark) { return mark.is_primary ? mark.owner_generation << 32U | mark.terms : 0; }

}  // namespace

// A guest's responses are for the proxy of `litefs serve` to hold.
bool NodeAccess::confirms_commits(const std::string& name) const {
  return options_.durability.at_response && !is_guest_ && options_.durability.of(name).waits();
}

Result<CommitMark> NodeAccess::mark_commit(const std::string& name) {
  return with_owner([&](const NodeOwner& owner) -> Result<CommitMark> {
    CommitMark mark;
    if (owner.node) {
      mark = owner.node->mark_commit(name);
    } else {
      const Bytes answer = TRY(owner.client->call({ipc::MarkCommit{name}}));
      ByteReader in(answer, "a commit's mark");
      mark.terms = TRY(in.varint());
      mark.is_primary = TRY(in.u8()) != 0;
    }
    mark.owner_generation = owner.generation;
    last_term_ = term_of(mark);
    return mark;
  });
}

Status NodeAccess::confirm_commit(const std::string& name, const Result<CommitMark>& mark, int64_t wait_min_ms) {
  const int64_t timeout_ms = std::max(options_.durability.wanted_of(name).timeout_ms, wait_min_ms);
  const auto confirm = [&](const NodeOwner& owner) -> Status {
    const CommitMark& before = mark.value();
    // The next owner cannot tell whether another node has led in between, and dropped the commit.
    if (owner.generation != before.owner_generation)
      return Error(ErrorCode::kUnavailable, "the process that ran the node has ended");
    if (owner.node) return owner.node->confirm_commit(name, before, std::chrono::milliseconds(timeout_ms));
    TRY(owner.client->call(
        {ipc::ConfirmCommit{name, before.terms, before.is_primary, static_cast<uint64_t>(timeout_ms)}}));
    return {};
  };
  const Status confirmed = mark.ok() ? confirm(owner_.get()) : mark.error();
  if (confirmed.ok()) return {};
  return Error(ErrorCode::kOutcomeUnknown,
               "the commit has happened here, but may not last, as it has not reached its durability level: " +
                   confirmed.error().message());
}

Status NodeAccess::confirm_read(const std::string& name, uint64_t term) {
  if (is_guest_) return Error(ErrorCode::kUnsupported, "beside 'litefs serve', use 'litefs sync'");
  const Durability& wanted = options_.durability.wanted_of(name);
  if (!wanted.waits() && !wanted.in_backup) return {};
  const CommitMark mark = TRY(mark_commit(name));
  if (!mark.is_primary) return Error(ErrorCode::kReadOnly, "only the primary can confirm a read");
  if (term_of(mark) != term) return Error(ErrorCode::kReadOnly, "the node's role may have changed since; read again");
  return confirm_commit(name, mark);
}

Status NodeAccess::wait_for_replicas(SteadyClock::time_point until) {
  for (const DatabaseStatus& database : TRY(status()).databases)
    static_cast<void>(position(database.name, true).ok());  // the backup tells of what cannot be captured
  for (Backoff pauses = kReplicasLooks;; std::this_thread::sleep_for(pauses.next())) {
    const NodeStatus now = TRY(status());
    const std::string lack = now.peers.empty() ? "" : lack_of_replicas(now);
    // No election takes commits from a read replica.
    if (lack.empty())
      return std::ranges::all_of(now.peers, &PeerStatus::is_read_replica) ? check_shared(own_node()) : Status();
    if (SteadyClock::now() >= until || is_wait_cancelled()) return Error(ErrorCode::kTimedOut, lack);
  }
}

void NodeAccess::report_bypass(const std::string& name) {
  log_.warning("a database is opened without the node's VFS, so its commits may never be replicated")
      .kv("database", name)
      .kv("vfs", vfs_name_);
  const NodeOwner owner = owner_.get();
  if (owner.node) owner.node->node().incidents().post_bypass(name);
  if (owner.client) static_cast<void>(owner.client->call({ipc::ReportBypass{name}}).ok());  // the log has it
}

void NodeAccess::follow_positions() {
  follows_ = true;
  const NodeOwner owner = owner_.get();
  if (owner.client) static_cast<void>(owner.client->call({ipc::FollowPositions()}).ok());
}

// ---- the node of this process ----

std::shared_ptr<IpcServer> NodeAccess::server() {
  MutexLock lock(mutex_);
  return server_;
}

void NodeAccess::role_changed() {
  if (std::shared_ptr<IpcServer> server = this->server()) server->state_changed();
  listener_.role_changed();
}

void NodeAccess::state_changed() {
  if (std::shared_ptr<IpcServer> server = this->server()) server->state_changed();
}

void NodeAccess::position_moved(const std::string& name) {
  if (std::shared_ptr<IpcServer> server = this->server()) server->position_moved();
  listener_.position_moved(name);
}

}  // namespace litefs

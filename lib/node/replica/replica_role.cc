#include "node/replica/replica_role.h"

#include <algorithm>

#include "db/apply/snapshot_codec.h"

namespace litefs {
namespace {

constexpr size_t kQueueBytesMax = 8u << 20;
constexpr size_t kQueueBytesLow = 2u << 20;

// Why a copy that comes for this reason must not overwrite the state that is here before it is kept; empty: the primary
// knows that state.
std::string preserve_reason(wire::SnapshotReason reason) {
  switch (reason) {
    case wire::SnapshotReason::kNew: return "the primary took it for new";
    case wire::SnapshotReason::kTooOld: return "";
    case wire::SnapshotReason::kDiverged: return "the primary does not know its position";
    case wire::SnapshotReason::kAnotherDatabase: return "the primary's database of this name is another one";
  }
  return "";
}

// After a crash a database finds where it stands only at its start, which the first job waits for. The primary has
// decided what to send by the position that it was told before.
Status stands_at(Database& database, const Position& told) {
  const Position here = database.info().received;
  if (here == told) return {};
  return Error(ErrorCode::kBusy, "it stands at " + position_text(here) + ", not at " + position_text(told) +
                                     " as the primary was told before it had recovered");
}

// A start may come between the request for a repair and its first step, and no position tells the primary of damaged
// pages. The error ends this start, so that the primary is asked anew.
Status begin_repair(Database& database) {
  const std::string damage = database.info().damage;
  if (damage.empty()) return {};
  database.snapshot().abort();
  database.records().abort_large();
  TRY(database.mark_diverged(damage));
  return Error(ErrorCode::kBusy, damage);
}

}  // namespace

ReplicaRole::ReplicaRole(Store& store, NodeFile& node, const NodeThreads& threads, Clock& clock, Random& random,
                         const Log& log, const ReplicaRoleOptions& options)
    : store_(store),
      node_(node),
      threads_(threads),
      clock_(clock),
      log_(log),
      options_(options),
      first_sync_(store, clock, log,
                  {.primary_wait_ms = options.primary_wait_ms,
                   .show = [this](const std::string& name) { show(name); },
                   .ready = options.ready}),
      repeats_(log) {
  connector_ = std::make_unique<ReplicaConnector>(
      threads_.loop, *this, clock, random, log,
      ReplicaConnectorOptions{.times = {}, .backoff_max_ms = options.reconnect_max_ms});
}

ReplicaRole::~ReplicaRole() = default;

void ReplicaRole::attach_all() {
  for (const std::shared_ptr<Database>& database : store_.all()) {
    ApplyQueue& queue = incoming(database->name()).queue;
    if (queue.open(store_).ok()) queue.run({}, [](Database& db) { return db.attach(); });
  }
}

std::vector<std::shared_ptr<Strand>> ReplicaRole::strands() const {
  std::vector<std::shared_ptr<Strand>> strands;
  for (const auto& [name, incoming] : incoming_) {
    if (incoming.queue.strand()) strands.push_back(incoming.queue.strand());
  }
  return strands;
}

bool ReplicaRole::connected() const { return session_ != nullptr; }

size_t ReplicaRole::count_databases() {
  const std::vector<std::shared_ptr<Database>> all = store_.all();
  return static_cast<size_t>(std::count_if(all.begin(), all.end(), [](const std::shared_ptr<Database>& each) {
    return each->exists() || each->state() == DatabaseState::kStopped;
  }));
}

// A node without databases is of no cluster, whatever it was: so a node that has lost its data can follow one that has
// not.
NodeIdentity ReplicaRole::identity() {
  const bool may_leave = !options_.is_elected && fetched_.empty() && node_.cluster() != 0;
  const bool has_nothing = may_leave && count_databases() == 0 && databases().empty();
  NodeIdentity self = options_.self;
  self.cluster_id = has_nothing ? 0 : node_.cluster();
  self.node = node_.node();
  self.epoch = has_nothing ? Epoch() : node_.epoch();
  if (!fetched_.empty()) self.kind = wire::kKindFetch;
  return self;
}

std::vector<wire::DatabaseHeld> ReplicaRole::databases() {
  std::vector<wire::DatabaseHeld> held;
  std::set<std::string> missing = fetched_;
  for (auto& [name, incoming] : incoming_) incoming.told = Position();
  for (const std::shared_ptr<Database>& database : store_.all()) {
    DatabaseInfo info = database->info();
    if (info.state == DatabaseState::kStopped || info.received == Position()) continue;
    if (!fetched_.empty() && missing.erase(info.name) == 0) continue;
    held.push_back({info.name, info.id, info.received});
    incoming(info.name).told = info.received;
  }
  for (const std::string& name : missing) held.push_back({name, DatabaseId(), Position()});
  catch_up_.begin(held);
  return held;
}

ReplicaRole::Incoming& ReplicaRole::incoming(const std::string& name) {
  auto found = incoming_.find(name);
  if (found != incoming_.end()) return found->second;
  return incoming_.emplace(name, Incoming{.queue = ApplyQueue(name, threads_, *this)}).first->second;
}

ApplyQueue* ReplicaRole::taking(const std::string& name) {
  auto found = incoming_.find(name);
  return found != incoming_.end() && !found->second.queue.is_broken() ? &found->second.queue : nullptr;
}

void ReplicaRole::queued(const ApplyQueue::Load& load) {
  ++jobs_;
  queued_bytes_ += load.bytes;
  if (queued_bytes_ > kQueueBytesMax && session_ && !paused_) {
    paused_ = true;
    session_->pause();
  }
}

void ReplicaRole::finished(ApplyQueue& queue, const ApplyQueue::Load& load, const std::optional<Status>& done) {
  --jobs_;
  queued_bytes_ -= load.bytes;
  if (paused_ && queued_bytes_ <= kQueueBytesLow) {
    paused_ = false;
    if (session_) session_->resume();
  }
  if (!done) return;
  finished(incoming(queue.name()), load, *done);
  if (!session_ || load.start != queue.start() || catch_up_.is_done()) return;
  if (done->ok() && load.bytes != 0) moved_ms_ = threads_.loop.now_ms();
  catch_up_.look(queue.database()->info(), done->ok() && load.confirms);
  if (!done->ok() && (done->error().code() == ErrorCode::kNoSpace || queue.database()->captures()))
    catch_up_.skip(queue.name());
  look_whether_caught_up();
}

void ReplicaRole::finished(Incoming& incoming, const ApplyQueue::Load& load, const Status& done) {
  ApplyQueue& queue = incoming.queue;
  if (!done.ok()) return cannot_take(incoming, done.error(), load.brings_data);
  if (queue.is_broken()) return load.brings_data ? void() : ask_again(incoming);
  const bool same_session = load.start.session == session_number_;
  if (load.ends_copy && same_session && load.start.stream_id == queue.start().stream_id)
    first_sync_.copied(queue.name());
  first_sync_.look(queue.name());
  if (load.ends_copy) incoming.is_replaced = true;
  const DatabaseInfo info = queue.database()->info();
  if (info.state == DatabaseState::kLoading) return;
  if (std::exchange(incoming.is_replaced, false)) options_.source_changed();
  if (info.position == info.received || (load.commit.value != 0 && info.position.txid >= load.commit)) {
    is_well(incoming);
  } else if (info.position.txid < load.commit) {
    cannot_take(incoming, Error(ErrorCode::kBusy, "an application has the write lock"), false);
  }
  const TxId through = std::min(info.received.txid, load.through);
  if (!session_ || !same_session || through.value == 0) return;
  session_->applied(load.start.stream_id, through, std::min(load.durable, through));
}

void ReplicaRole::show(const std::string& name) {
  ApplyQueue& queue = incoming(name).queue;
  if (queue.open(store_).ok()) queue.run({}, [](Database& database) { return database.show(); });
}

Status ReplicaRole::session_welcomed(ReplicaSession& session, const wire::Welcome& welcome) {
  const NodeIdentity self = identity();
  if (self.cluster_id != 0 && welcome.cluster_id != self.cluster_id) {
    return Error(ErrorCode::kDiverged, "the primary is of another cluster (" + hex16(welcome.cluster_id) +
                                           ", this node is of " + hex16(self.cluster_id) + ")");
  }
  const bool other = welcome.cluster_id != node_.cluster() || welcome.epoch < node_.epoch();
  if (self.cluster_id == 0 && node_.cluster() != 0 && other) {
    // Before the first database comes, which would be taken for one of the previous cluster.
    threads_.workers.post([&node = node_, log = log_, welcome] {
      Status joined = node.join(welcome.cluster_id, welcome.epoch);
      if (!joined.ok()) log.error("cannot store the node's identity").error(joined.error());
    });
    return Error(ErrorCode::kUnavailable, "this node has no databases and leaves its cluster for the primary's");
  }
  if (welcome.epoch < self.epoch) {
    return Error(ErrorCode::kDiverged, "the primary's epoch " + std::to_string(welcome.epoch.value) +
                                           " is older than one this node has followed");
  }
  session_ = &session;
  ++session_number_;
  paused_ = false;
  if (!fetched_.empty()) return {};
  if (primary_ && primary_->epoch == welcome.epoch && primary_->node != welcome.node) {
    two_primaries_ = "two nodes are primary in epoch " + std::to_string(welcome.epoch.value) + ", '" +
                     primary_->hostname + "' and '" + welcome.hostname +
                     "', and take writes that the other has not: lease.candidate must be true on one node only";
    log_.error("two primaries").kv("why", two_primaries_);
  } else if (primary_ && primary_->epoch < welcome.epoch) {
    two_primaries_.clear();
  }
  options_.primary_url = connector_->status().primary;
  stopped_at_.reset();
  primary_ = welcome;
  for (auto& [name, incoming] : incoming_) {
    look_again(incoming);
    incoming.is_expected = false;  // until the primary begins it
  }
  first_sync_.connected();
  options_.welcomed();
  options_.changed();
  threads_.workers.post([this, welcome] {
    Status stored = node_.cluster() == 0 ? node_.set_cluster(welcome.cluster_id) : Status();
    if (stored.ok()) stored = node_.raise_epoch(welcome.epoch, welcome.node);
    if (!stored.ok()) log_.error("cannot store the node's identity").error(stored.error());
  });
  return {};
}

Status ReplicaRole::primary_has(const wire::DatabasesHeld& page) {
  // It remembers those that were deleted: where there are none at all, the primary has lost its data.
  const size_t here = count_databases();
  if (page.last && page.databases.empty() && here != 0 && !options_.is_elected) {
    return Error(ErrorCode::kDiverged, "the primary has no databases and this node has " + std::to_string(here) +
                                           ", perhaps the last copy. " + wire::kHowToMakePrimary);
  }
  is_accepted_ = is_accepted_ || page.last;
  if (fetched_.empty()) first_sync_.primary_has(page);
  catch_up_.listed(page);
  look_whether_caught_up();
  return {};
}

void ReplicaRole::database_started(const DatabaseStart& start) {
  if (fetched_.empty()) first_sync_.started(start);
  catch_up_.restarted(start.name);
  Incoming& incoming = this->incoming(start.name);
  ApplyQueue& queue = incoming.queue;
  queue.begin({.session = session_number_, .stream_id = start.stream_id});
  incoming.id = start.id;
  incoming.reason = start.reason;
  incoming.is_expected = start.how != wire::DatabaseHow::kUnknown;
  look_again(incoming);
  incoming.trouble.must_ask = false;
  // What it would do is done for this start, or undone by it.
  if (incoming.trouble.retry) incoming.trouble.retry->stop();
  Status opened = queue.open(store_);
  if (!opened.ok()) return cannot_take(incoming, opened.error(), true);
  if (incoming.trouble.code == ErrorCode::kDiverged && fetched_.empty()) queue.run({.brings_data = true}, begin_repair);
  if (start.how == wire::DatabaseHow::kUnknown) {
    // Where processes from before the node's start still use it, the primary is asked again when they have ended.
    queue.run({.brings_data = true, .confirms = true}, [](Database& database) {
      return database.divergence().archive_and_remove("the primary does not have it");
    });
  } else if (start.how == wire::DatabaseHow::kContinue) {
    queue.run({.brings_data = true, .confirms = true},
              [told = incoming.told](Database& database) { return stands_at(database, told); });
    queue.run({}, [](Database& database) { return database.attach(); });
  }
}

void ReplicaRole::permissions(const std::string& name, const Permissions& permissions) {
  ApplyQueue& queue = incoming(name).queue;
  if (!queue.database()) return;
  queue.flush();
  // Not by run(): that this has worked does not say that the database can take what comes.
  queue.strand()->post([database = queue.database(), permissions] { database->take_permissions(permissions); });
}

void ReplicaRole::log_piece(const std::string& name, const IncomingPiece& piece) {
  ApplyQueue* queue = taking(name);
  if (queue && queue->add(piece)) to_flush_.push_back(queue);
}

void ReplicaRole::commit(const std::string& name, const wire::Commit& commit) {
  ApplyQueue* queue = taking(name);
  if (queue && queue->add(commit)) to_flush_.push_back(queue);
}

void ReplicaRole::primary_position(const std::string& name, const Position&, TxId commit) {
  incoming(name).commit = commit;
  look_again(incoming(name));
}

// One of them may become the primary, or this node: then they are told.
void ReplicaRole::other_replicas(const std::vector<std::string>& urls) {
  if (!fetched_.empty()) return;
  threads_.workers.post([&node = node_, log = log_, urls] {
    const Status noted = node.set_replicas(urls);
    if (!noted.ok()) log.warning("cannot note where other replicas are").error(noted.error());
  });
}

void ReplicaRole::end_of_read() {
  for (ApplyQueue* queue : to_flush_) queue->flush();
  to_flush_.clear();
}

void ReplicaRole::snapshot_begin(const std::string& name, const IncomingSnapshot& snapshot) {
  ApplyQueue* queue = taking(name);
  if (!queue) return;
  const Incoming& incoming = this->incoming(name);
  LoadStart start{.id = incoming.id,
                  .start = snapshot.start,
                  .total_bytes = snapshot.estimated_bytes,
                  .page_size = snapshot.page_size,
                  .size_pages = snapshot.size_pages,
                  .compares = snapshot.compares,
                  .preserve_reason = preserve_reason(incoming.reason)};
  queue->run({.brings_data = true}, [start, told = incoming.told](Database& database) -> Status {
    // The primary may well know the position that was found. Then the copy would replace, and keep as lost, what is
    // not.
    TRY(stands_at(database, told));
    return database.snapshot().begin(start);
  });
}

void ReplicaRole::sums_wanted(const std::string& name, const ChecksumRequest& question) {
  ApplyQueue* queue = taking(name);
  if (!queue) return;
  queue->run({.brings_data = true}, [this, question, start = queue->start()](Database& database) -> Status {
    auto sums = std::make_shared<std::vector<Checksum>>(TRY(database.snapshot().sums(question)));
    threads_.loop.post([this, sums, start] {
      if (session_ && start.session == session_number_) session_->answer_sums(start.stream_id, std::move(*sums));
    });
    return {};
  });
}

void ReplicaRole::snapshot_piece(const std::string& name, ByteView bytes) {
  ApplyQueue* queue = taking(name);
  if (!queue || bytes.empty()) return;
  auto packed = std::make_shared<Bytes>(bytes.begin(), bytes.end());
  queue->run({.bytes = packed->size(), .brings_data = true}, [packed](Database& database) -> Status {
    return database.snapshot().add_pages(TRY(unpack_snapshot_piece(*packed)));
  });
}

void ReplicaRole::snapshot_end(const std::string& name, const Position& consistent_at) {
  ApplyQueue* queue = taking(name);
  if (!queue) return;
  queue->run({.through = consistent_at.txid, .brings_data = true, .ends_copy = true, .confirms = true},
             [consistent_at](Database& database) { return database.snapshot().end(consistent_at); });
}

void ReplicaRole::database_ended(const std::string& name, wire::EndReason reason, const std::string& text) {
  auto found = incoming_.find(name);
  if (found == incoming_.end() || !found->second.queue.database()) return;
  if (reason == wire::EndReason::kDropped) found->second.is_expected = false;  // until it is made anew
  found->second.queue.flush();
  if (!text.empty()) {
    repeats_
        .line(LogLevel::kWarning, "the primary stopped sending a database", name, "not sent", threads_.loop.now_ms())
        .kv("database", name)
        .kv("why", text);
  }
  found->second.queue.abort_partial();
}

void ReplicaRole::session_ended(const Status&) {
  session_ = nullptr;
  is_accepted_ = false;
  first_sync_.disconnected();
  to_flush_.clear();
  for (auto& [name, incoming] : incoming_) {
    incoming.queue.end_session();
    incoming.trouble.must_ask = false;
    look_again(incoming);
  }
  options_.source_changed();
  options_.changed();
}

}  // namespace litefs

#include "node/replica_role.h"

#include <algorithm>

#include "db/snapshot_codec.h"

namespace litefs {
namespace {

constexpr size_t kQueueBytesMax = 8u << 20;
constexpr size_t kQueueBytesLow = 2u << 20;
// How long one URL is asked for the primary, before another one is.
constexpr int64_t kOneUrlMaxMs = 5000;
constexpr int64_t kRedirectPauseMs = 1000;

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
                   .primary_url = options.primary_url,
                   .show = [this](const std::string& name) { show(name); },
                   .ready = options.ready}),
      repeats_(log) {
  connector_ = std::make_unique<ReplicaConnector>(threads_.loop, *this, clock, random, log, ReplicaConnectorOptions());
}

ReplicaRole::~ReplicaRole() = default;

void ReplicaRole::follow(const std::string& primary_url) { connector_->follow(primary_url); }

void ReplicaRole::set_primary(const std::string& primary_url) {
  options_.primary_url = primary_url;
  stopped_at_.reset();  // of another one
  if (!stopping_ && !search_.is_over) follow(primary_url);
}

void ReplicaRole::attach_all() {
  for (const std::shared_ptr<Database>& database : store_.all()) {
    ApplyQueue& queue = incoming(database->name()).queue;
    if (queue.open(store_).ok()) queue.run({}, [](Database& db) { return db.attach(); });
  }
}

void ReplicaRole::stop() {
  stopping_ = true;
  connector_->follow("");
  for (auto& [name, incoming] : incoming_) incoming.trouble.retry.reset();
}

void ReplicaRole::redirect(const std::string& url) {
  const int64_t now_ms = threads_.loop.now_ms();
  // Two nodes may each take the other for the primary.
  if (url.empty() || now_ms - search_.redirected_ms < kRedirectPauseMs) return;
  search_.redirected_ms = search_.answered_ms = now_ms;
  threads_.loop.post([this, url] {
    if (!stopping_ && !search_.is_over && !session_) follow(url);
  });
}

// The node that is asked may follow another primary itself. (The connector writes of the refusal.)
void ReplicaRole::refused(const wire::Refuse& refuse) {
  if (refuse.code == wire::RefuseCode::kNotPrimary) return redirect(refuse.primary_url);
  stopped_at_.reset();  // the primary has been started again
}

// The primary's last heartbeat has just come.
void ReplicaRole::goodbye(const wire::Goodbye& goodbye) {
  if (goodbye.reason == wire::GoodbyeReason::kHandoff) return redirect(goodbye.new_primary_url);
  if (goodbye.reason != wire::GoodbyeReason::kStopping || !is_accepted_ || !session_->has_begun_all()) return;
  stopped_at_.emplace();
  for (const auto& [name, incoming] : incoming_) {
    if (!incoming.is_expected) continue;
    const std::optional<ReplicaLag> lag = this->lag(name);
    if (!lag) return stopped_at_.reset();
    stopped_at_->emplace(name, lag->primary);
  }
}

// Neither of the two that may be the primary is asked for ever where the other may be it by now.
void ReplicaRole::tick() {
  first_sync_.tick(session_ ? "" : connector_->status().last_error, is_refused());
  const int64_t now_ms = threads_.loop.now_ms();
  if (session_ || search_.is_over) search_.answered_ms = now_ms;
  if (now_ms - search_.answered_ms < kOneUrlMaxMs) return;
  search_.answered_ms = now_ms;
  const std::string asked = connector_->status().primary;
  const bool other = asked == options_.primary_url && !options_.configured_url.empty();
  const std::string& next = other ? options_.configured_url : options_.primary_url;
  if (next != asked) follow(next);
}

void ReplicaRole::leave() {
  search_.is_over = true;
  connector_->follow("");
  for (auto& [name, incoming] : incoming_) incoming.trouble.retry.reset();
}

void ReplicaRole::come_back() {
  search_.is_over = false;
  follow(options_.primary_url);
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
  const bool has_nothing = node_.cluster() != 0 && count_databases() == 0 && databases().empty();
  return NodeIdentity{has_nothing ? 0 : node_.cluster(), node_.node(), has_nothing ? Epoch() : node_.epoch(),
                      options_.hostname, options_.url};
}

std::vector<wire::DatabaseHeld> ReplicaRole::databases() {
  std::vector<wire::DatabaseHeld> held;
  for (const std::shared_ptr<Database>& database : store_.all()) {
    DatabaseInfo info = database->info();
    if (info.state == DatabaseState::kStopped || info.received == Position()) continue;
    held.push_back({info.name, info.id, info.received});
    incoming(info.name).told = info.received;
  }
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
  queued_bytes_ += load.bytes;
  if (queued_bytes_ > kQueueBytesMax && session_ && !paused_) {
    paused_ = true;
    session_->pause();
  }
}

void ReplicaRole::finished(ApplyQueue& queue, const ApplyQueue::Load& load, const std::optional<Status>& done) {
  queued_bytes_ -= load.bytes;
  if (paused_ && queued_bytes_ <= kQueueBytesLow) {
    paused_ = false;
    if (session_) session_->resume();
  }
  if (done) finished(incoming(queue.name()), load, *done);
}

void ReplicaRole::finished(Incoming& incoming, const ApplyQueue::Load& load, const Status& done) {
  ApplyQueue& queue = incoming.queue;
  if (!done.ok()) return cannot_take(incoming, done.error(), load.brings_data);
  if (queue.is_broken()) return load.brings_data ? void() : ask_again(incoming);
  const bool same_session = load.start.session == session_number_;
  if (load.ends_copy && same_session && load.start.stream_id == queue.start().stream_id)
    first_sync_.copied(queue.name());
  first_sync_.look(queue.name());
  const DatabaseInfo info = queue.database()->info();
  if (info.state == DatabaseState::kLoading) return;
  if (info.position == info.received) is_well(incoming);
  const TxId through = std::min(info.position.txid, load.through);
  if (session_ && same_session && through.value != 0) session_->applied(load.start.stream_id, through, TxId{});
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
  if (primary_ && primary_->epoch == welcome.epoch && primary_->node != welcome.node) {
    two_primaries_ = "two nodes are primary in epoch " + std::to_string(welcome.epoch.value) + ", '" +
                     primary_->hostname + "' and '" + welcome.hostname +
                     "', and take writes that the other has not: lease.candidate must be true on one node only";
    log_.error("two primaries").kv("why", two_primaries_);
  } else if (primary_ && primary_->epoch < welcome.epoch) {
    two_primaries_.clear();
  }
  session_ = &session;
  options_.primary_url = connector_->status().primary;
  stopped_at_.reset();
  ++session_number_;
  paused_ = false;
  primary_ = welcome;
  for (auto& [name, incoming] : incoming_) {
    look_again(incoming);
    incoming.is_expected = false;  // until the primary begins it
  }
  first_sync_.connected();
  options_.welcomed();
  threads_.workers.post([this, welcome] {
    Status stored = node_.raise_epoch(welcome.epoch);
    if (stored.ok() && node_.cluster() == 0) stored = node_.set_cluster(welcome.cluster_id);
    if (!stored.ok()) log_.error("cannot store the node's identity").error(stored.error());
  });
  return {};
}

Status ReplicaRole::primary_has(const wire::DatabasesHeld& page) {
  // It remembers those that were deleted: where there are none at all, the primary has lost its data.
  const size_t here = count_databases();
  if (page.last && page.databases.empty() && here != 0) {
    return Error(ErrorCode::kDiverged, "the primary has no databases and this node has " + std::to_string(here) +
                                           ", perhaps the last copy. " + wire::kHowToMakePrimary);
  }
  is_accepted_ = is_accepted_ || page.last;
  first_sync_.primary_has(page);
  return {};
}

void ReplicaRole::database_started(const DatabaseStart& start) {
  first_sync_.started(start);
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
  if (start.how == wire::DatabaseHow::kUnknown) {
    // Where processes from before the node's start still use it, the primary is asked again when they have ended.
    queue.run({.brings_data = true}, [](Database& database) {
      return database.divergence().archive_and_remove("the primary does not have it");
    });
  } else if (start.how == wire::DatabaseHow::kContinue) {
    queue.run({.brings_data = true}, [told = incoming.told](Database& database) { return stands_at(database, told); });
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

// One of them may become the primary, or this node: then they are told.
void ReplicaRole::other_replicas(const std::vector<std::string>& urls) {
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
  queue->run({.through = consistent_at.txid, .brings_data = true, .ends_copy = true},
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
}

}  // namespace litefs

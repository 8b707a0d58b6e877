#include "node/replica/replica_role.h"

#include <algorithm>

#include "db/apply/incoming_records.h"

namespace litefs {
namespace {

// Each new stamp costs a write of the lease's note.
constexpr int64_t kStampEveryMs = 300'000;
// A turn that is wanted or held sends a frame twice a second.
constexpr int64_t kTurnsOverAfterMs = 5000;

}  // namespace

Status note_synced(Store& store, NodeFile& node, Epoch epoch) {
  if (node.epochs().synced >= epoch) return {};
  for (const std::shared_ptr<Database>& database : store.open_ones()) {
    if (database->state() == DatabaseState::kReady && !database->is_resting()) TRY(database->records().sync());
  }
  return node.raise_synced(epoch);
}

ReplicaRole::ReplicaRole(Store& store, NodeFile& node, const NodeThreads& threads, Clock& clock, Random& random,
                         const Log& log, const ReplicaRoleOptions& options)
    : store_(store),
      node_(node),
      threads_(threads),
      clock_(clock),
      log_(log),
      options_(options),
      source_(threads.loop, *this, clock, random, log,
              {.primary_url = options.primary_url,
               .configured_url = options.configured_url,
               .follows_redirects = !options.is_elected && !options.self.takes_replica,
               .reconnect_max_ms = options.reconnect_max_ms}),
      first_sync_(store, clock, log,
                  {.primary_wait_ms = options.primary_wait_ms,
                   .show = [this](const std::string& name) { receiver_.show(name); },
                   .ready = options.ready}),
      lag_(source_, clock),
      receiver_(store, threads, source_, log,
                {.first_sync = first_sync_,
                 .catch_up = catch_up_,
                 .lag = lag_,
                 .progressed = [this] { look_whether_caught_up(); },
                 .replaced = options.source_changed},
                options.pace) {}

void ReplicaRole::follow(const std::string& primary_url) {
  if (source_.is_stopping()) return;
  if (source_.is_fetch()) leave();
  stopped_at_.reset();  // of another one
  source_.follow(primary_url);
}

void ReplicaRole::fetch(const std::string& url, const std::set<std::string>& names) {
  leave();
  receiver_.reset_still_ms();
  source_.fetch(url, names);
}

void ReplicaRole::leave() {
  source_.leave();
  turns_.close();
  receiver_.cancel_retries();
}

void ReplicaRole::stop() {
  source_.note_stopping();
  leave();
}

void ReplicaRole::want_handoff() {
  if (source_.session()) source_.session()->want_handoff();
}

Status ReplicaRole::tell(const std::vector<wire::Turn>& frames) {
  ReplicaSession* const session = source_.session();
  if (source_.is_fetch()) return Error(ErrorCode::kCancelled, "this node is becoming the primary");
  turn_told_ms_ = threads_.loop.now_ms();
  if (session && is_referred() && !turns_.is_open()) TRY(turns_.open(source_.primary_url(), identity()));
  if (turns_.is_open()) {
    for (const wire::Turn& frame : frames) turns_.tell(frame);
    return {};
  }
  if (!session) return Error(ErrorCode::kBusy, "this replica has no connection to a primary");
  for (const wire::Turn& frame : frames) session->tell(frame);
  return {};
}

void ReplicaRole::forget_primary() {
  if (options_.is_elected && primary_ && !has_heard_goodbye_) {
    log_.warning("this node replaces a primary that has not handed off")
        .kv("former", primary_->hostname)
        .kv("url", primary_->url);
  }
  first_sync_.set_ready();
  primary_.reset();
  stopped_at_.reset();
  lag_.forget();
  source_.forget_primary();
}

void ReplicaRole::tick() {
  first_sync_.tick(source_.primary_url(), connected() ? "" : source_.status().last_error, is_refused());
  source_.tick();
  if (!shares_stream()) return;
  turns_.tick();
  const bool writes = threads_.loop.now_ms() - turn_told_ms_ < kTurnsOverAfterMs;
  // A commit waits for its record, and would run out of time long before the relay counts as dead.
  if (writes && is_referred() && connected() && !hears_source())
    source_.route().attempt_ended(Error(ErrorCode::kTimedOut, "it is silent while this replica writes"), false);
  source_.route().tick(lag_ms(), has_caught_up() && (!writes || turns_.is_open()));
  if (relay_) look_at_relay_service();
}

bool ReplicaRole::shares_stream() const {
  const NodeIdentity& self = options_.self;
  return self.is_read_replica && !self.is_candidate && !self.region.empty() && !self.takes_replica;
}

void ReplicaRole::look_at_relay_service() {
  ReplicaSession& session = *source_.session();
  lag_.look();
  const auto is_unusable = [](const std::shared_ptr<Database>& database) {
    return database->state() == DatabaseState::kStopped || database->state() == DatabaseState::kFenced;
  };
  const bool was_fit = relay_->is_fit();
  relay_->look(threads_.loop.now_ms(),
               {.ticket = session.source_state().ticket,
                .bytes_read = session.bytes_read(),
                .has_all = has_caught_up() && lag_.has_all(),
                .is_loading = !has_caught_up(),
                .has_jobs = still_ms() == 0,
                .is_overloaded = session.is_paused(),
                .has_trouble = has_disk_trouble() || std::ranges::any_of(store_.open_ones(), is_unusable) ||
                               (!lag_.has_all() && !troubles().empty())});
  session.tell(wire::RelayState{relay_->is_fit(), options_.count_fed()});
  if (was_fit && !relay_->is_fit()) options_.source_changed();
}

Status ReplicaRole::check_fed(const NodeIdentity& replica) {
  if (options_.self.is_read_replica && replica.is_candidate)
    return Error(ErrorCode::kInvalid, "a read replica feeds no candidate");
  if (!replica.sharing) return {};
  if (!is_referred() && source_.awaits_welcome()) return Error(ErrorCode::kBusy, "the relay is connecting");
  if (!relay_ || primary_->epoch != replica.sharing->ticket_epoch)
    return Error(ErrorCode::kUnavailable, "the relay does not follow that primary any more");
  look_at_relay_service();
  return relay_->admit(replica.sharing->ticket);
}

void ReplicaRole::turn_link_ended(const Status& why) {
  if (!why.ok()) {
    repeats_.line(LogLevel::kInfo, "no connection for forwarded writes", "turns", "ended", threads_.loop.now_ms())
        .kv("primary", source_.primary_url())
        .error(why.error());
  }
  options_.session_ended();
}

std::optional<int64_t> ReplicaRole::round_trip_ms() const {
  return connected() ? source_.session()->round_trip_ms() : std::nullopt;
}

std::optional<int64_t> ReplicaRole::missing_transactions() const {
  if (!primary_) return std::nullopt;
  return lag_.missing_transactions();
}

size_t ReplicaRole::count_databases() {
  const std::vector<std::shared_ptr<Database>> all = store_.all();
  return static_cast<size_t>(std::count_if(all.begin(), all.end(), [](const std::shared_ptr<Database>& each) {
    return each->exists() || each->state() == DatabaseState::kStopped;
  }));
}

// A node without databases is of no cluster, whatever it was: so a node that has lost its data can follow one that has
// not.
NodeIdentity ReplicaRole::identity() {
  const bool may_leave = !options_.is_elected && !source_.is_fetch() && node_.cluster() != 0;
  // Not by databases(), which would forget what this session has told the primary.
  const auto has_position = [](const std::shared_ptr<Database>& database) {
    const DatabaseInfo info = database->info();
    return info.state != DatabaseState::kStopped && info.received != Position();
  };
  const bool has_nothing = may_leave && count_databases() == 0 && std::ranges::none_of(store_.all(), has_position);
  NodeIdentity self = options_.self;
  self.cluster_id = has_nothing ? 0 : node_.cluster();
  self.node = node_.node();
  self.epoch = has_nothing ? Epoch() : node_.epoch();
  if (!options_.configured_url.empty() && source_.primary_url() != options_.configured_url)
    self.promoted = source_.primary_url();
  if (source_.is_fetch()) self.kind = wire::kKindFetch;
  if (shares_stream()) self.sharing = source_.route().sharing(std::ranges::any_of(store_.all(), has_position));
  if (is_referred()) self.takes_replica = true;
  return self;
}

Status ReplicaRole::session_welcomed(ReplicaSession& session, const wire::Welcome& welcome) {
  const NodeIdentity self = identity();
  if (self.cluster_id != 0 && welcome.cluster_id != self.cluster_id) {
    return Error(ErrorCode::kDiverged, "the primary is of another cluster (" + hex16(welcome.cluster_id) +
                                           ", this node is of " + hex16(self.cluster_id) + ")");
  }
  if (is_referred() && welcome.epoch != referral()->epoch)
    return Error(ErrorCode::kUnavailable, "the relay follows another primary");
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
  if (!primary_ || primary_->epoch != welcome.epoch) turns_.close();
  if (shares_stream() && !is_referred()) relay_.emplace(threads_.loop.now_ms());
  source_.session_began(session);
  receiver_.session_began();
  if (source_.is_fetch()) return {};
  if (primary_ && primary_->epoch == welcome.epoch && primary_->node != welcome.node) {
    two_primaries_ = "two nodes are primary in epoch " + std::to_string(welcome.epoch.value) + ", '" +
                     primary_->hostname + "' and '" + welcome.hostname +
                     "', and take writes that the other has not: lease.candidate must be true on one node only";
    log_.error("two primaries").kv("why", two_primaries_);
  } else if (primary_ && primary_->epoch < welcome.epoch) {
    two_primaries_.clear();
  }
  stopped_at_.reset();
  primary_ = welcome;
  has_heard_goodbye_ = false;
  lag_.connected();
  first_sync_.connected();
  options_.welcomed();
  options_.changed();
  writes_.post("the primary's epoch", [this, welcome]() -> Status {
    if (node_.cluster() == 0) TRY(node_.set_cluster(welcome.cluster_id));
    Status raised = node_.cluster() == welcome.cluster_id ? node_.raise_epoch(welcome.epoch, welcome.node) : Status();
    // A member whose disk is too full for the epoch still serves reads.
    threads_.loop.post([this] { first_sync_.joined(); });
    return raised;
  });
  return {};
}

Status ReplicaRole::primary_has(const wire::DatabasesHeld& page) {
  // It remembers those that were deleted: where there are none at all, the primary has lost its data.
  const size_t here = page.last && page.databases.empty() ? count_databases() : 0;
  if (here != 0 && !options_.is_elected) {
    return Error(ErrorCode::kDiverged, "the primary has no databases and this node has " + std::to_string(here) +
                                           ", perhaps the last copy. " + wire::kHowToMakePrimary);
  }
  is_accepted_ = is_accepted_ || page.last;
  if (!source_.is_fetch()) first_sync_.primary_has(page);
  catch_up_.listed(page);
  look_whether_caught_up();
  return {};
}

void ReplicaRole::look_whether_caught_up() {
  if (!connected() || !catch_up_.take_done()) return;
  options_.changed();
  if (source_.is_fetch()) return;
  // The stored epoch speaks for every database: by it an old state would come before a newer one (ranking.h).
  if (!options_.is_elected || !options_.self.filter.takes_all() || catch_up_.has_skipped())
    return source_.session()->tell_synced();
  threads_.workers.post([this, epoch = primary_->epoch, session = source_.session_number()] {
    threads_.loop.post([this, session, noted = note_synced(store_, node_, epoch)] {
      if (!connected() || session != source_.session_number()) return;
      if (!noted.ok()) return source_.session()->failed(noted.error());
      synced_session_ = session;
      source_.session()->tell_synced();
      raise_stamp();
    });
  });
}

void ReplicaRole::renew_stamp(bool is_primary) {
  if ((is_primary || is_synced()) && threads_.loop.now_ms() >= stamp_due_ms_) raise_stamp();
}

// Other nodes hear only of a stamp that is stored. After an error the former one stays true.
void ReplicaRole::raise_stamp() {
  if (!options_.stamps_disk) return;
  stamp_due_ms_ = threads_.loop.now_ms() + kStampEveryMs;
  threads_.workers.post([this] {
    if (!node_.raise_stamp(clock_.wall_ms()).ok()) return;
    threads_.loop.post([this] {
      if (is_synced()) source_.session()->tell_synced(node_.epochs().stamp);
    });
  });
}

// One of them may become the primary, or this node: then they are told.
void ReplicaRole::other_replicas(const std::vector<std::string>& urls) {
  if (source_.is_fetch() || is_referred()) return;
  writes_.post("the other replicas", [&node = node_, urls] { return node.set_replicas(urls); });
}

// The node that is asked may follow another primary itself. (The connector writes of the refusal.)
void ReplicaRole::refused(const wire::Refuse& refuse) {
  if (refuse.code == wire::RefuseCode::kNotPrimary) return source_.redirect(refuse.primary_url);
  stopped_at_.reset();  // the primary has been started again
}

// The primary's last heartbeat has just come.
void ReplicaRole::goodbye(const wire::Goodbye& goodbye) {
  if (is_referred()) return;
  if (!source_.is_fetch()) has_heard_goodbye_ = true;
  if (goodbye.reason == wire::GoodbyeReason::kHandoff) return source_.redirect(goodbye.new_primary_url);
  if (goodbye.reason != wire::GoodbyeReason::kStopping || !is_accepted_ || !source_.session()->has_begun_all()) return;
  stopped_at_ = lag_.primary_positions();
}

void ReplicaRole::session_ended(const Status&) {
  source_.session_ended();
  is_accepted_ = false;
  first_sync_.disconnected();
  receiver_.session_ended();
  lag_.disconnected();
  relay_.reset();
  if (!turns_.is_open()) options_.session_ended();
  options_.source_changed();
  options_.changed();
}

}  // namespace litefs

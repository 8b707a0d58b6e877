#include "node/primary/primary_role.h"

#include "db/capture/spill_reader.h"
#include "db/state/history.h"
#include "node/core/version.h"

namespace litefs {
namespace {

class DatabaseLogHold final : public LogHold {
 public:
  DatabaseLogHold(std::shared_ptr<Database> database, uint64_t key, TxId after)
      : database_(std::move(database)), key_(key) {
    database_->history().hold(key_, after);
  }
  ~DatabaseLogHold() override { database_->history().release(key_); }
  void advance(TxId received) override { database_->history().hold(key_, received); }

 private:
  std::shared_ptr<Database> database_;
  uint64_t key_;
};

// Nothing: a database without a transaction, which replicas need not know. One that is not ready is there whatever it
// says of itself. A stopped one without its file, or without a position, gets that of a lost database (ranking.h),
// since position zero would say that the node has never had it.
std::optional<PrimaryDatabase> describe(const DatabaseInfo& info) {
  const bool readable = info.state == DatabaseState::kReady;
  if (readable && (info.id.value == 0 || info.received.txid.value == 0)) return std::nullopt;
  const bool is_unknown = info.state == DatabaseState::kStopped && (info.is_missing || info.received.txid.value == 0);
  const bool has_commits = info.diverged && info.diverged->has_commits && info.received == info.position;
  const bool knows_end = info.diverged && info.received == kUnknownPosition;
  return PrimaryDatabase{.name = info.name,
                         .id = info.id,
                         .position = is_unknown ? kUnknownPosition : info.received,
                         .readable = readable,
                         .permissions = info.permissions,
                         .commit = info.position.txid,
                         .last_real = has_commits ? std::optional(info.diverged->last_real) : std::nullopt,
                         .lost_at = knows_end ? std::optional(info.diverged->last_real) : std::nullopt};
}

}  // namespace

NodeIdentity PrimaryRole::identity() {
  // Not the highest epoch seen: what this run writes is in its own.
  NodeIdentity self{node_.cluster(), node_.node(), epoch_, options_.hostname, options_.url};
  self.software = this_software();
  self.durability = options_.durability;
  self.lease_digest = options_.lease_digest;
  return self;
}

bool PrimaryRole::is_primary(std::string* primary_url) {
  *primary_url = options_.primary_url;
  return epoch_.value != 0;
}

std::vector<PrimaryDatabase> PrimaryRole::databases() {
  const std::vector<std::shared_ptr<Database>> all = store_.all();
  std::vector<PrimaryDatabase> databases;
  databases.reserve(all.size());
  for (const std::shared_ptr<Database>& database : all) {
    if (std::optional<PrimaryDatabase> known = describe(database->info())) databases.push_back(std::move(*known));
  }
  return databases;
}

std::optional<PrimaryDatabase> PrimaryRole::database(const std::string& name) {
  std::shared_ptr<Database> database = store_.find(name);
  return database ? describe(database->info()) : std::nullopt;
}

std::unique_ptr<LogHold> PrimaryRole::hold_log(const std::string& name, DatabaseId, TxId after) {
  std::shared_ptr<Database> database = store_.find(name);
  if (!database) return nullptr;
  return std::make_unique<DatabaseLogHold>(std::move(database), next_hold_++, after);
}

void PrimaryRole::open_feed(const std::string& name, DatabaseId id, const Position& position, FeedDone done) {
  std::shared_ptr<Database> database = store_.find(name);
  if (!database) {
    threads_.loop.post([done, name] { done(Error(ErrorCode::kNotFound, "no database '" + name + "'")); });
    return;
  }
  open_log_feed(threads_, log_, std::move(database), id, position, std::move(done));
}

void PrimaryRole::start_snapshot(const std::string& name, bool compares, SnapshotDone done) {
  std::shared_ptr<Database> database = store_.find(name);
  std::optional<PrimaryDatabase> known = database ? describe(database->info()) : std::nullopt;
  if (known && !known->readable) {
    threads_.loop.post([done, name] { done(Error(ErrorCode::kBusy, "'" + name + "' cannot be read now")); });
    return;
  }
  if (!known) {
    threads_.loop.post([done, name] { done(Error(ErrorCode::kNotFound, "no database '" + name + "'")); });
    return;
  }
  start_snapshot_feed(threads_, std::move(database), compares, std::move(done));
}

void PrimaryRole::read_spilled(const std::string& name, const Position& after, uint32_t frames,
                               const SpilledDone& done) {
  threads_.workers.post([database = store_.find(name), after, frames, done, &loop = threads_.loop] {
    auto spilled = std::make_shared<SpilledPages>(SpilledPages{.frames = frames});
    if (database) *spilled = database->spill().read(after, frames);
    loop.post([spilled, done] { done(std::move(*spilled)); });
  });
}

// The session has logged it. Should this node be started again, it asks the replica whether it has become the primary.
void PrimaryRole::replica_joined(const NodeIdentity& replica) {
  if (epoch_.value == 0) return;  // it is fed, or fetches
  followers_.joined(replica);
  owner_->followers_changed();
  if (replica.url.empty() || replica.is_read_replica) return;
  writes_.post("the replica at " + replica.url, [&node = node_, url = replica.url] { return node.note_replica(url); });
}

void PrimaryRole::replica_compared(NodeId replica, const std::vector<PrimaryDatabase>& listed,
                                   const std::map<std::string, wire::DatabaseHeld>& held) {
  Positions lacked, unsent;
  for (const PrimaryDatabase& database : listed) {
    const auto there = held.find(database.name);
    const bool has_it =
        there != held.end() && (there->second.position == database.position || database.position == kUnknownPosition);
    if (!has_it && database.position.txid.value != 0) lacked.emplace(database.name, database.position);
    if (has_it && !database.readable) unsent.emplace(database.name, database.position);
  }
  followers_.compared(replica, std::move(lacked), std::move(unsent));
}

void PrimaryRole::replica_left(const NodeIdentity& replica, const Status&) {
  options_.before_replica_is_forgotten();
  followers_.left(replica.node);
  owner_->followers_changed();
}

void PrimaryRole::replica_acked(NodeId replica, const std::string& name, TxId received, TxId durable) {
  owner_->acknowledged(name, followers_.acknowledged(replica, name, received, durable));
}

void PrimaryRole::replica_synced(NodeId replica, uint64_t stamp) {
  followers_.synced(replica, stamp);
  owner_->followers_changed();
}

}  // namespace litefs

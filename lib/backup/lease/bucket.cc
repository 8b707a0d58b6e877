#include "backup/lease/bucket.h"

#include <set>
#include <utility>

#include "backup/lease/bucket_coordinator.h"
#include "backup/lease/database_catch_up.h"
#include "backup/read/restore_command.h"
#include "backup/store/retrying_store.h"
#include "backup/write/run.h"
#include "config/backup_keys.h"
#include "db/apply/replica_files.h"
#include "db/lifecycle/lifecycle.h"
#include "node/cluster/identity.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kBucketRetriesMax{2000};
// The next pack may have come and gone, or the backup may be another one.
constexpr int64_t kListAgainMs = 300'000;
constexpr size_t kFollowedPackBytes = 4u << 20;

}  // namespace

Result<std::unique_ptr<Bucket>> Bucket::create(const BackupEnvironment& environment, const Options& options) {
  std::unique_ptr<Bucket> bucket(new Bucket(environment, options));
  bucket->keys_ = TRY(load_backup_keys(environment.files, options.backup));
  bucket->store_ = retrying_store(environment.runtime, TRY(open_object_store(bucket->env_, options.backup)),
                                  {.time_max = kBucketRetriesMax});
  // The start reports a directory that cannot be read.
  const Result<bool> has_databases = has_known_databases(environment.files, options);
  bucket->may_have_old_disk_ = !options.takes_peers && (!has_databases.ok() || has_databases.value());
  return bucket;
}

void Bucket::start_from(std::shared_ptr<const BackupChain> chain) {
  MutexLock lock(mutex_);
  chain_ = std::move(chain);
}

std::shared_ptr<const BackupChain> Bucket::take_chain() {
  MutexLock lock(mutex_);
  return std::exchange(chain_, nullptr);
}

std::shared_ptr<const BackupChain> Bucket::chain() {
  MutexLock lock(mutex_);
  return chain_;
}

Result<std::unique_ptr<Lease>> Bucket::make_lease(const LeaseEnvironment& environment) {
  LeaseOptions lease = options_.lease;
  lease.bucket.may_be_quiet = !options_.takes_peers && lease.promotes_on_write;
  return coordinator_lease(environment, lease, TRY(bucket_coordinator(environment, env_, options_.backup, lease)));
}

Result<bool> Bucket::has_next_pack(const BackupChain& chain) {
  const Result<Bytes> first = store_->get_range(chain.catalog.next_pack_id().key(), {0, 1});
  if (first.ok() || first.error().code() == ErrorCode::kNotFound) return first.ok();
  return first.error();
}

Result<BucketControl::Uploader> Bucket::refresh() {
  const int64_t now_ms = env_.clock.boottime_ms();
  std::shared_ptr<const BackupChain> known = chain();
  // A backup without databases may have passed to another cluster.
  if (!fetcher_ || !known || known->catalog.databases.empty() || now_ms - listed_ms_ >= kListAgainMs) {
    Result<BackupFormat> format = fetch_format(*store_, keys_);
    if (!format.ok() && format.error().code() == ErrorCode::kNotFound) return Uploader();
    fetcher_ = std::make_unique<PieceFetcher>(env_, *store_, TRY(std::move(format)));
    listed_ms_ = 0;
  }
  if (listed_ms_ == 0 || !known || !known->damage.empty() || TRY(has_next_pack(*known)) ||
      env_.clock.boottime_ms() - looked_ms_ >= pack_stays_ms(options_)) {
    known = std::make_shared<const BackupChain>(TRY(fetch_chain(*fetcher_, {known.get(), kFollowedPackBytes})));
    start_from(known);
    listed_ms_ = now_ms;
  }
  looked_ms_ = now_ms;
  return Uploader{fetcher_->format().cluster, known->catalog.run.epoch, known->catalog.run.node,
                  !known->catalog.databases.empty()};
}

Result<BucketControl::Uploader> Bucket::seal(const Uploader& self, bool passes_over_damage) {
  const std::shared_ptr<const BackupChain> known = chain();
  if (known && known->catalog.databases.empty() && known->damage.empty() && fetcher_)
    TRY(give_to_cluster(env_, *store_, keys_, fetcher_->format(), self.cluster));
  std::optional<RunInfo> later;
  const BackupRun::Start start{
      .owner = {self.cluster, self.epoch, self.node}, .known = known.get(), .refuses_damage = !passes_over_damage};
  Result<BackupRun::Sealed> sealed = BackupRun::seal(env_, *store_, keys_, start, later);
  if (later) return Uploader{self.cluster, later->epoch, later->node};
  if (!sealed.ok()) return sealed.error();
  fetcher_ = std::make_unique<PieceFetcher>(env_, *store_, sealed.value().format);
  start_from(std::make_shared<const BackupChain>(std::move(sealed.value().chain)));
  looked_ms_ = listed_ms_ = env_.clock.boottime_ms();
  return self;
}

bool Bucket::may_pass(const Error& error) const { return is_transient(error); }

bool Bucket::is_followed(const std::string& name) const {
  return check_database_name(name).ok() && options_.program.serve.choice.takes(name) && options_.filter.takes(name);
}

Result<std::optional<Epoch>> Bucket::catch_up(Store& databases, const CatchUp& how) {
  const std::shared_ptr<const BackupChain> known = chain();
  if (!known || !fetcher_) return Error(ErrorCode::kBusy, "the backup has not been read");
  if (!known->damage.empty())
    return Error(ErrorCode::kCorrupt, "the newest part of the backup is damaged: " + known->damage);
  std::set<std::string> names;
  for (const auto& [name, stored] : known->catalog.databases) names.insert(name);
  for (const std::shared_ptr<Database>& database : databases.all()) names.insert(database->name());
  std::optional<Epoch> ahead;
  Status outcome;
  for (const std::string& name : names) {
    const Result<bool> is_ahead = is_followed(name) ? catch_up_one(databases, name, known->catalog, how) : false;
    if (is_ahead.ok() && is_ahead.value()) {
      const Epoch epoch = databases.find(name)->info().received.epoch;
      ahead = std::min(epoch, ahead.value_or(epoch));
    }
    if (is_ahead.ok()) continue;
    if (is_ahead.error().code() == ErrorCode::kCancelled) return is_ahead.error();
    // A newer catalog may not need an object that is gone.
    if (is_ahead.error().code() == ErrorCode::kNotFound) listed_ms_ = 0;
    if (outcome.ok()) outcome = is_ahead.error().with_context("'" + name + "'");
  }
  TRY(outcome);
  may_have_old_disk_ = false;
  return ahead;
}

Result<bool> Bucket::catch_up_one(Store& databases, const std::string& name, const BackupCatalog& catalog,
                                  const CatchUp& how) {
  const Timeline* const stored = catalog.last_timeline(name);
  std::shared_ptr<Database> database = databases.find(name);
  bool is_ahead = false;
  const auto is_settled = [&] {
    const DatabaseInfo info = database->info();
    is_ahead = is_ahead_of_backup(*database, stored);
    if (is_ahead) return info.received.epoch >= how.overwrites_before;
    return !stored || (info.received == stored->last() && info.position == info.received);
  };
  const auto is_hidden = [&] { return how.shows && database->exists() && !database->readable(); };
  if (database && is_settled() && !is_hidden()) return is_ahead;
  TRY(how.before_change());
  database = TRY(databases.find_or_create(name));
  // Its start may find it elsewhere than was thought.
  const Status started = database->lifecycle().ensure_replica();
  if (database->state() == DatabaseState::kStopped) return false;  // nobody can write it, and the status says why
  TRY(started);
  if (!is_settled()) {
    const Position found = database->info().received;
    if (may_have_old_disk_ && database->exists() && has_state(catalog, name, found))
      tell_outdated(env_.log, options_, name, found);
    if (found.epoch == Epoch() && found.txid != TxId()) TRY(how.before_repair());
    TRY(catch_up_database(*database, catalog, *fetcher_));
    is_ahead = false;
  }
  if (database->exists()) TRY(database->lifecycle().attach());
  if (is_hidden()) TRY(database->replica().show());
  return is_ahead;
}

}  // namespace litefs

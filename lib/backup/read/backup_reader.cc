#include "backup/read/backup_reader.h"

#include "backup/read/chain.h"
#include "backup/read/inventory.h"
#include "backup/read/litestream_backup.h"
#include "backup/read/past_database.h"
#include "backup/store/retrying_store.h"
#include "base/time_text.h"
#include "config/backup_keys.h"

namespace litefs {
namespace {

constexpr size_t kKeptPackBytes = 32u << 20;
// How often one call plans anew, each time by a newer catalog.
constexpr int kPlansMax = 20;

RestorableSpan span_of(const Timeline& timeline) {
  static_assert(static_cast<int>(RestorableSpan::Begin::kGap) == static_cast<int>(Timeline::Begin::kGap));
  const bool has_later = timeline.last().txid > timeline.first->position.txid;
  return {.begin = static_cast<RestorableSpan::Begin>(timeline.begin),
          .first = timeline.first->position,
          .last = timeline.last(),
          .first_ms = timeline.first->time_ms,
          .last_ms = std::max(timeline.first->time_ms, has_later ? timeline.sections.back().last_ms : 0),
          .ends_deleted = timeline.size_pages == 0};
}

class StoreReader final : public BackupReader, public std::enable_shared_from_this<StoreReader> {
 public:
  StoreReader(BackupEnvironment environment, std::vector<std::string> keys)
      : env_(std::move(environment)), keys_(std::move(keys)) {}

  Status connect(const BackupOptions& options, const Settings& settings) {
    store_ = retrying_store(env_.runtime, TRY(open_object_store(env_, options)), {.time_max = settings.retries_max});
    return {};
  }

  Status refresh() override {
    MutexLock turn(refreshing_);
    View next = view();
    if (!next.fetcher) next.fetcher = std::make_shared<PieceFetcher>(env_, *store_, TRY(fetch_format(*store_, keys_)));
    next.chain =
        std::make_shared<const BackupChain>(TRY(fetch_chain(*next.fetcher, {next.chain.get(), kKeptPackBytes})));
    MutexLock lock(mutex_);
    view_ = std::move(next);
    return {};
  }

  Status check_no_litestream() override { return check_not_litestreams(env_.runtime, *store_, {}); }

  std::shared_ptr<const BackupChain> chain() override { return view().chain; }

  BackupSummary summary() override {
    const View now = view();
    BackupSummary summary;
    if (!now.chain) return summary;
    const BackupCatalog& catalog = now.chain->catalog;
    summary.cluster = now.fetcher->format().cluster;
    summary.epoch = catalog.run.epoch;
    summary.node = catalog.run.node;
    summary.is_encrypted = now.fetcher->format().data_key.has_value();
    summary.stored_bytes = catalog.stored_bytes();
    summary.damage = now.chain->damage;
    for (const auto& [name, database] : catalog.databases) {
      const Timeline& last = database.timelines.back();
      summary.databases.push_back(
          {name, database.id, database.permissions, uint64_t{last.size_pages} * last.page_size, {}});
      for (const Timeline& timeline : database.timelines) {
        if (timeline.first) summary.databases.back().spans.push_back(span_of(timeline));
      }
    }
    return summary;
  }

  Result<std::shared_ptr<PastDatabase>> open(const std::string& name, const RestorePoint& point,
                                             const RestoreProgress& progress) override {
    View used = TRY(refreshed_view());
    std::shared_ptr<const Replay> replay = TRY(replay_of(used, name, point, progress));
    const PastDatabase::Info& info = replay->info();
    if (info.size_pages == 0 && info.time_ms == 0) return Error(ErrorCode::kNotFound, name + " has been erased");
    if (info.size_pages == 0) {
      return Error(ErrorCode::kNotFound, name + " was deleted at " + rfc3339_text(info.time_ms) + ", by transaction " +
                                             hex16(info.position.txid.value) + "; name an earlier moment");
    }
    const RestorePoint same{.txid = info.position.txid, .checksum = info.position.checksum};
    return past_database(env_.runtime, std::move(replay),
                         [self = shared_from_this(), used, name,
                          same](const Error& missing) mutable -> Result<std::shared_ptr<const Replay>> {
                           TRY(self->advance(used, missing));
                           return self->replay_of(used, name, same, nullptr);
                         });
  }

  Status read_records(std::span<const Section> sections, const TakeBackedUpRecord& take) override {
    return read_sections(*TRY(refreshed_view()).fetcher, sections, take);
  }

  Result<std::vector<std::string>> check_objects(bool reads_all, const RestoreProgress& progress) override {
    const View used = TRY(refreshed_view());
    const BackupCatalog& catalog = used.chain->catalog;
    Inventory inventory = TRY(take_inventory(*used.fetcher, catalog.objects));
    if (reads_all) TRY(check_pieces(*used.fetcher, catalog, progress, inventory));
    if (!inventory.faults.empty()) TRY(refresh());
    const View now = view();
    std::vector<std::string> faults;
    if (!now.chain->damage.empty()) faults.push_back(now.chain->damage);
    if (now.chain->newest_catalog != now.chain->base && now.chain->damage.empty()) {
      faults.push_back(now.fetcher->url_of(*now.chain->newest_catalog) + " is damaged; an older catalog is used");
    }
    for (const auto& [id, fault] : inventory.faults) {
      // The uploader may have dropped it meanwhile.
      const auto still = now.chain->catalog.objects.find(id);
      if (still != now.chain->catalog.objects.end() && still->second.dropped_ms == 0) faults.push_back(fault);
    }
    return faults;
  }

  void cancel() override { store_->cancel(); }

 private:
  struct View {
    std::shared_ptr<PieceFetcher> fetcher;  // the same from the first refresh() on
    std::shared_ptr<const BackupChain> chain;
  };

  View view() {
    MutexLock lock(mutex_);
    return view_;
  }

  Result<View> refreshed_view() {
    if (!view().chain) TRY(refresh());
    return view();
  }

  // Moves a view to a newer catalog, which may not need an object that is missing. kCorrupt: there is none.
  Status advance(View& used, const Error& missing) {
    if (view().chain->base == used.chain->base) TRY(refresh());
    const View now = view();
    if (now.chain->base == used.chain->base) return Error(ErrorCode::kCorrupt, missing.message());
    used = now;
    return {};
  }

  Result<std::shared_ptr<const Replay>> replay_of(View& used, const std::string& name, const RestorePoint& point,
                                                  const RestoreProgress& progress) {
    size_t meanings = 0;
    for (int plans = 0; plans < kPlansMax;) {
      const Result<RestorePlan> plan = plan_restore(used.chain->catalog, used.chain->damage, name, point, meanings);
      if (!plan.ok() && meanings == 0) return plan.error();
      if (!plan.ok()) {
        return Error(ErrorCode::kInvalid, "in the backup, transaction " + hex16(point.txid->value) + " of " + name +
                                              " has another checksum");
      }
      Result<std::unique_ptr<Replay>> replay = Replay::load(*used.fetcher, plan.value(), progress);
      if (!replay.ok()) {
        if (replay.error().code() != ErrorCode::kNotFound) return replay.error();
        TRY(advance(used, replay.error()));
        meanings = 0;
        ++plans;
      } else if (point.txid && point.checksum && replay.value()->info().position.checksum != *point.checksum) {
        ++meanings;
      } else {
        return std::shared_ptr<const Replay>(std::move(replay).value());
      }
    }
    return Error(ErrorCode::kUnavailable,
                 "the objects of " + store_->url() + " are replaced faster than they can be read");
  }

  const BackupEnvironment env_;
  const std::vector<std::string> keys_;
  std::unique_ptr<ObjectStore> store_;
  Mutex refreshing_;  // before mutex_
  Mutex mutex_;
  View view_ GUARDED_BY(mutex_);
};

}  // namespace

Result<std::shared_ptr<BackupReader>> BackupReader::create(const BackupEnvironment& environment,
                                                           const BackupOptions& options, const Settings& settings) {
  auto reader = std::make_shared<StoreReader>(environment, TRY(load_backup_keys(environment.files, options)));
  TRY(reader->connect(options, settings));
  return std::shared_ptr<BackupReader>(std::move(reader));
}

}  // namespace litefs

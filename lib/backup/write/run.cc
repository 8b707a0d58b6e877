#include "backup/write/run.h"

#include <set>

#include "backup/format/index_codec.h"
#include "backup/store/retrying_store.h"
#include "backup/write/run_markers.h"
#include "backup/write/store_probe.h"

namespace litefs {
namespace {

constexpr int kSealTriesMax = 100;
constexpr uint64_t kNewPacksMax = 4000;
constexpr uint64_t kNewEditsMax = 100'000;
// Each audit lists the packs since the last catalog. This bounds the product of the two counts.
constexpr uint64_t kAuditedPacksMax = 100'000;
constexpr size_t kMarkersRemovedMax = 2;
// A reader needs two requests for each run since the newest catalog.
constexpr uint64_t kRunsWithoutCatalogMax = 4;

Error taken_over_by(const RunInfo& run, const BackupOwner& owner, const ObjectStore& store) {
  return {ErrorCode::kDiverged, "node " + hex16(run.node.value) + " has taken over the backup at " + store.url() +
                                    " in epoch " + std::to_string(run.epoch.value) + ", and this node is in epoch " +
                                    std::to_string(owner.epoch.value)};
}

Error superseded(const ObjectStore& store) {
  return {ErrorCode::kDiverged, "another node has taken over the backup at " + store.url()};
}

void mark_dropped(BackupCatalog& catalog, int64_t now_ms) {
  const std::set<ObjectId> needed = catalog.needed_objects();
  for (auto& [id, info] : catalog.objects) {
    if (needed.contains(id)) {
      info.dropped_ms = 0;
    } else if (info.dropped_ms == 0 || info.dropped_ms > now_ms) {  // a clock that was ahead must not keep it
      info.dropped_ms = now_ms;
    }
  }
}

}  // namespace

Result<std::unique_ptr<BackupRun>> BackupRun::begin(const BackupEnvironment& environment, ObjectStore& store,
                                                    const std::vector<std::string>& keys, const Start& start,
                                                    std::optional<RunInfo>& later) {
  BackupFormat format = TRY(establish_format(environment, store, keys, start.owner.cluster));
  format.add_keys(keys, environment.random);
  std::unique_ptr<BackupRun> run(new BackupRun(environment, store, format, keys, start.record));
  run->has_conditional_writes_ = TRY(probe_store(environment.runtime, store));
  const Result<BackupChain> found = run->seal_last_run(start, later);
  if (!found.ok()) {
    if (!run->has_conditional_writes_ && run->id_ != 0)
      remove_run_marker(store, {run->id_, start.owner.epoch, start.owner.node});
    return found.error();
  }
  if (start.record) start.record->set_next_pack(format.id, run->next_pack_id());
  // The last run may still overwrite the seal, so nothing relies on it.
  if (!run->has_conditional_writes_) run->with_catalog([](BackupCatalog& catalog) { catalog.seals.clear(); });
  TRY(run->store_catalog());
  // No earlier catalog leads to this run then.
  if (!run->has_conditional_writes_ || !found.value().damage.empty()) TRY(run->store_spare_catalog());
  TRY(run->format_.renew());
  if (run->has_conditional_writes_) return run;
  std::vector<RunInfo> markers = TRY(list_run_markers(store));
  std::erase_if(markers, [&](const RunInfo& marker) { return marker.id >= run->id_; });
  markers.resize(std::min(markers.size(), kMarkersRemovedMax));
  for (const RunInfo& marker : markers) remove_run_marker(store, marker);
  return run;
}

Result<BackupRun::Sealed> BackupRun::seal(const BackupEnvironment& environment, ObjectStore& store,
                                          const std::vector<std::string>& keys, const Start& start,
                                          std::optional<RunInfo>& later) {
  const BackupFormat format = TRY(establish_format(environment, store, keys, start.owner.cluster));
  BackupRun run(environment, store, format, keys, nullptr);
  BackupChain chain = TRY(run.seal_last_run(start, later));
  if ((run.id_ >> 32) - (chain.newest_catalog.value_or(ObjectId()).run >> 32) > kRunsWithoutCatalogMax)
    TRY(run.store_spare_catalog());
  run.with_catalog([&](BackupCatalog& catalog) { chain.catalog = std::move(catalog); });
  return Sealed{format, std::move(chain)};
}

Result<BackupChain> BackupRun::seal_last_run(const Start& start, std::optional<RunInfo>& later) {
  const BackupOwner& owner = start.owner;
  PieceCodec codec(fetcher_.format());
  std::optional<BackupChain> chain;
  for (int tries = 0; tries < kSealTriesMax; ++tries) {
    chain = TRY(fetch_chain(fetcher_, {.before = chain ? &*chain : start.known, .needs_newest_catalog = true}));
    const RunInfo last = chain->catalog.run;
    if (last.epoch > owner.epoch || (last.epoch == owner.epoch && last.node != owner.node)) {
      later = last;
      return taken_over_by(last, owner, fetcher_.store());
    }
    if (start.admit) TRY(start.admit(fetcher_.format().id, chain->catalog));
    if (!chain->damage.empty() && start.refuses_damage)
      return Error(ErrorCode::kCorrupt, "its newest part is damaged: " + chain->damage);
    if (!chain->damage.empty()) TRY(pass_over_damage(*chain));
    const RunId counted = std::max(chain->catalog.run.id, chain->newest_catalog.value_or(ObjectId()).run);
    if (!TRY(choose_id(owner, counted, later))) continue;
    with_catalog([&](BackupCatalog& catalog) {
      catalog = chain->catalog;
      Upkeep& upkeep = catalog.upkeep;
      if (!chain->damage.empty()) upkeep.keeps_runs_before = id_;
      if (upkeep.regrouped_ms == 0) upkeep.regrouped_ms = upkeep.trusted_ms = environment().clock.wall_ms();
    });
    PackIndex seal;
    seal.seal = RunInfo{id_, owner.epoch, owner.node};
    const Status sealed = store_pack({}, std::move(seal), codec);
    if (sealed.ok()) chain->catalog = {};
    if (sealed.ok()) return *std::move(chain);
    if (sealed.error().code() != ErrorCode::kDiverged) return sealed.error();
  }
  return Error(ErrorCode::kUnavailable, "another node keeps writing to " + fetcher_.store().url());
}

// Gives the run an id above `counted` and all markers. False: it has stored its marker, and must read the packs again.
Result<bool> BackupRun::choose_id(const BackupOwner& owner, RunId counted, std::optional<RunInfo>& later) {
  ObjectStore& store = fetcher_.store();
  std::vector<RunInfo> markers;
  if (!has_conditional_writes_) markers = TRY(list_run_markers(store));
  for (const RunInfo& marker : markers) {
    if (marker.id == id_) continue;
    counted = std::max(counted, marker.id);
    if (marker.epoch <= owner.epoch) continue;
    later = marker;
    return taken_over_by(marker, owner, store);
  }
  if (id_ > counted) return true;
  id_ = ((counted >> 32) + 1) << 32 | static_cast<uint32_t>(environment().random.u64());
  if (!has_conditional_writes_) TRY(put_run_marker(store, {id_, owner.epoch, owner.node}));
  return has_conditional_writes_;
}

// The seal goes behind the newest pack of all. What cannot be reached is left in the store, for a repair by hand.
Status BackupRun::pass_over_damage(BackupChain& chain) {
  environment().log.error("the backup is damaged, and goes on from its last sound state").kv("damage", chain.damage);
  BackupCatalog& catalog = chain.catalog;
  if (chain.has_lost_catalog) catalog = BackupCatalog();
  catalog.upkeep.damage = chain.damage;
  catalog.upkeep.daily_ms = environment().clock.wall_ms();
  ObjectId next = catalog.next_pack_id();
  TRY(list_objects(fetcher_.store(), {.prefix = kPackFolder}, [&](const ObjectStore::Listed& listed) {
    const std::optional<ObjectId> id = ObjectId::parse(listed.key);
    if (id && *id >= next) next = ObjectId::of(ObjectKind::kPack, id->run, id->number() + 1);
  }));
  catalog.run.id = next.run;
  catalog.next_pack = next.number();
  return {};
}

ObjectId BackupRun::next_pack_id() {
  MutexLock lock(mutex_);
  return catalog_.next_pack_id();
}

Status BackupRun::store_pack(Bytes pack, PackIndex index, PieceCodec& codec) {
  const IndexPlace place{fetcher_.format().id, next_pack_id()};
  {
    MutexLock lock(mutex_);
    index.previous_hash = catalog_.last_hash;
    // One that has been deleted meanwhile must not come back.
    for (const ObjectBytes& stored : std::exchange(new_catalogs_, {})) {
      if (catalog_.objects.contains(stored.object)) index.objects.push_back(stored);
    }
  }
  index.time_ms = environment().clock.wall_ms();
  const Bytes content = encode_pack_index(place, index);
  // The catalog takes what readers will get.
  index = TRY(decode_pack_index(place, content));
  const PieceRef stored = TRY(codec.append_index(place.object, pack, content, environment().random));
  TRY(put_pack(place.object, pack, index.seal.has_value()));
  ++new_packs_;
  new_edits_ += index.edits.size();
  MutexLock lock(mutex_);
  CHECK(catalog_.next_pack_id() == place.object);  // one thread stores packs
  head_.packs[place.object] = pack.size();
  return catalog_.apply(index, stored.hash, pack.size());
}

Status BackupRun::put_pack(ObjectId id, ByteView pack, bool is_seal) {
  ObjectStore& store = fetcher_.store();
  CHECK(is_seal || id.run == id_);  // only a seal goes among another run's packs
  if (record_ && !is_seal)
    record_->set_next_pack(fetcher_.format().id, ObjectId::of(ObjectKind::kPack, id_, id.number() + 1));
  Status stored = has_conditional_writes_ ? put_new_object(store, id.key(), pack)
                                          : store.put(id.key(), pack, ObjectStore::Put::kReplace);
  if (!stored.ok()) return stored.error().code() == ErrorCode::kExists ? superseded(store) : stored;
  return check_markers();
}

Status BackupRun::check_markers() {
  if (has_conditional_writes_) return {};
  const std::vector<RunInfo> markers = TRY(list_run_markers(fetcher_.store()));
  return markers.empty() || markers.front().id <= id_ ? Status() : superseded(fetcher_.store());
}

Status BackupRun::store_catalog() { return put_catalog(true); }

Status BackupRun::store_spare_catalog() { return put_catalog(false); }

Status BackupRun::put_catalog(bool drops) {
  MutexLock turn(storing_catalog_);
  const IndexPlace place{fetcher_.format().id, ObjectId::of(ObjectKind::kCatalog, id_, catalogs_++)};
  new_packs_ = 0;
  new_edits_ = 0;
  new_audits_ = 0;
  ObjectId next_pack;
  const Bytes content = with_catalog([&](BackupCatalog& catalog) {
    if (drops) mark_dropped(catalog, environment().clock.wall_ms());
    next_pack = catalog.next_pack_id();
    return encode_catalog(place, catalog);
  });
  TRY(decode_catalog(place, content));
  Bytes object;
  TRY(PieceCodec(fetcher_.format()).append_index(place.object, object, content, environment().random));
  TRY(fetcher_.store().put(place.object.key(), object, ObjectStore::Put::kReplace));
  MutexLock lock(mutex_);
  catalog_.objects[place.object].size_bytes = object.size();
  head_.catalog = {place.object, object.size()};
  head_.packs.erase(head_.packs.begin(), head_.packs.lower_bound(next_pack));
  new_catalogs_.push_back(head_.catalog);
  return {};
}

Result<std::optional<ObjectBytes>> BackupRun::check_not_superseded() {
  TRY(check_markers());
  const std::vector<ObjectBytes> newest = TRY(list_catalogs(fetcher_.store(), 1));
  if (newest.empty()) return std::optional<ObjectBytes>();
  if (newest.front().object.run > id_) return superseded(fetcher_.store());
  return std::optional(newest.front());
}

void BackupRun::note_damage(std::optional<ObjectId> object, const std::string& sentence) {
  MutexLock lock(mutex_);
  catalog_.upkeep.damage = sentence;
  if (!object) return;
  catalog_.objects[*object].is_lost = true;
  std::erase(catalog_.seals, *object);
}

BackupRun::Head BackupRun::head() {
  MutexLock lock(mutex_);
  return head_;
}

bool BackupRun::has_many_packs() const {
  return new_packs_ >= kNewPacksMax || new_edits_ >= kNewEditsMax || new_packs_ * new_audits_ >= kAuditedPacksMax;
}

}  // namespace litefs

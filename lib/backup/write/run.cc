#include "backup/write/run.h"

#include <set>

#include "backup/format/index_codec.h"
#include "backup/store/retrying_store.h"

namespace litefs {
namespace {

constexpr int kSealTriesMax = 100;
constexpr uint64_t kNewPacksMax = 4000;
constexpr uint64_t kNewEditsMax = 100'000;

Result<BackupFormat> establish_format(const BackupEnvironment& env, ObjectStore& store,
                                      const std::vector<std::string>& keys, const BackupOwner& owner) {
  Result<BackupFormat> format = fetch_format(store, keys);
  if (!format.ok() && format.error().code() == ErrorCode::kNotFound) {
    const Status made =
        put_new_object(store, kFormatKey, as_bytes(BackupFormat::create(owner.cluster, keys, env.random).encode()));
    if (!made.ok() && made.error().code() != ErrorCode::kExists) return made.error();
    format = fetch_format(store, keys);
  }
  if (!format.ok() || format.value().cluster == owner.cluster) return format;
  return Error(ErrorCode::kDiverged,
               store.url() + " holds the backup of another cluster (" + hex16(format.value().cluster) +
                   "; this one is " + hex16(owner.cluster) +
                   "): give this cluster its own prefix. Only to replace that cluster, start empty with "
                   "backup.restore-if-empty");
}

Error superseded(const ObjectStore& store) {
  return {ErrorCode::kDiverged, "another node has taken over the backup at " + store.url()};
}

void mark_dropped(BackupCatalog& catalog, int64_t now_ms) {
  std::set<ObjectId> needed(catalog.seals.begin(), catalog.seals.end());
  for (const auto& [name, database] : catalog.databases) {
    for (const Timeline& timeline : database.timelines) {
      timeline.for_each_use([&](const ObjectBytes& use) { needed.insert(use.object); });
    }
  }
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
                                                    const std::vector<std::string>& keys, const BackupOwner& owner,
                                                    std::optional<RunInfo>& later) {
  BackupFormat format = TRY(establish_format(environment, store, keys, owner));
  std::unique_ptr<BackupRun> run(new BackupRun(environment, store, format));
  TRY(run->seal_last_run(owner, later));
  TRY(run->store_catalog());
  if (format.add_keys(keys, environment.random)) {
    TRY(store.put(kFormatKey, as_bytes(format.encode()), ObjectStore::Put::kReplace));
    environment.log.info("the backup can be opened with the new key from now on");
  }
  run->format_text_ = format.encode();
  return run;
}

Status BackupRun::seal_last_run(const BackupOwner& owner, std::optional<RunInfo>& later) {
  PieceCodec codec(fetcher_.format());
  std::optional<BackupChain> chain;
  for (int tries = 0; tries < kSealTriesMax; ++tries) {
    chain = TRY(fetch_chain(fetcher_, {.before = chain ? &*chain : nullptr}));
    const RunInfo last = chain->catalog.run;
    if (last.epoch > owner.epoch || (last.epoch == owner.epoch && last.node != owner.node)) {
      later = last;
      return Error(ErrorCode::kDiverged, "node " + hex16(last.node.value) + " has taken over the backup at " +
                                             fetcher_.store().url() + " in epoch " + std::to_string(last.epoch.value) +
                                             ", and this node is in epoch " + std::to_string(owner.epoch.value));
    }
    if (!chain->damage.empty()) TRY(pass_over_damage(*chain));
    const RunId counted = std::max(chain->catalog.run.id, chain->newest_catalog.value_or(ObjectId()).run);
    id_ = ((counted >> 32) + 1) << 32 | static_cast<uint32_t>(environment().random.u64());
    with_catalog([&](BackupCatalog& catalog) {
      catalog = chain->catalog;
      Upkeep& upkeep = catalog.upkeep;
      if (!chain->damage.empty()) upkeep.keeps_runs_before = id_;
      if (upkeep.regrouped_ms == 0) upkeep.regrouped_ms = upkeep.trusted_ms = environment().clock.wall_ms();
    });
    PackIndex seal;
    seal.seal = RunInfo{id_, owner.epoch, owner.node};
    Status sealed = store_pack({}, std::move(seal), codec);
    if (sealed.ok() || sealed.error().code() != ErrorCode::kDiverged) return sealed;
  }
  return Error(ErrorCode::kUnavailable, "another node keeps writing to " + fetcher_.store().url());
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
    if (new_catalog_) index.objects.push_back(*std::exchange(new_catalog_, std::nullopt));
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
  return catalog_.apply(index, stored.hash, pack.size());
}

Status BackupRun::put_pack(ObjectId id, ByteView pack, bool probes) {
  ObjectStore& store = fetcher_.store();
  if (!has_conditional_writes_) return store.put(id.key(), pack, ObjectStore::Put::kReplace);
  Status stored = put_new_object(store, id.key(), pack);
  if (!stored.ok()) return stored.error().code() == ErrorCode::kExists ? superseded(store) : stored;
  if (!probes) return {};
  Status again = store.put(id.key(), pack, ObjectStore::Put::kIfAbsent);
  if (!again.ok() && again.error().code() == ErrorCode::kExists) return {};
  if (!again.ok() && again.error().code() != ErrorCode::kUnsupported) return again;
  has_conditional_writes_ = false;
  return {};
}

Status BackupRun::store_catalog() {
  const IndexPlace place{fetcher_.format().id, ObjectId::of(ObjectKind::kCatalog, id_, catalogs_++)};
  new_packs_ = 0;
  new_edits_ = 0;
  const Bytes content = with_catalog([&](BackupCatalog& catalog) {
    mark_dropped(catalog, environment().clock.wall_ms());
    return encode_catalog(place, catalog);
  });
  TRY(decode_catalog(place, content));
  Bytes object;
  TRY(PieceCodec(fetcher_.format()).append_index(place.object, object, content, environment().random));
  TRY(fetcher_.store().put(place.object.key(), object, ObjectStore::Put::kReplace));
  MutexLock lock(mutex_);
  catalog_.objects[place.object].size_bytes = object.size();
  new_catalog_ = {place.object, object.size()};
  return {};
}

Result<std::string> BackupRun::repair_format() {
  ObjectStore& store = fetcher_.store();
  const Result<Bytes> stored = store.get(kFormatKey);
  if (!stored.ok() && stored.error().code() != ErrorCode::kNotFound) return stored.error();
  if (stored.ok()) {
    const Result<BackupFormat> format = BackupFormat::decode(stored.value(), {}, "");
    if (format.ok() || format.error().code() != ErrorCode::kCorrupt) return std::string();
  }
  TRY(store.put(kFormatKey, as_bytes(format_text_), ObjectStore::Put::kReplace));
  return store.url() + "/" + kFormatKey + (stored.ok() ? " was damaged" : " was missing") + ", and is stored again";
}

Status BackupRun::check_not_superseded() {
  const std::vector<ObjectBytes> newest = TRY(list_catalogs(fetcher_.store(), 1));
  return newest.empty() || newest.front().object.run <= id_ ? Status() : superseded(fetcher_.store());
}

bool BackupRun::has_many_packs() const { return new_packs_ >= kNewPacksMax || new_edits_ >= kNewEditsMax; }

}  // namespace litefs

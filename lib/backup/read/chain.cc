#include "backup/read/chain.h"

#include <algorithm>

#include "backup/format/index_codec.h"
#include "backup/read/parallel.h"
#include "backup/store/retrying_store.h"
#include "base/error_cause.h"

namespace litefs {
namespace {

constexpr size_t kCatalogsTriedMax = 4;
constexpr size_t kPacksFetchedAtOnce = 256;
// How often a catalog may be deleted under a reader.
constexpr int kChainTriesMax = 10;

Result<bool> has_any_object(ObjectStore& store, const std::string& folder, const std::string& after) {
  return !TRY(store.list({.prefix = folder, .after = after, .count_max = 1})).objects.empty();
}

struct FetchedPack {
  uint64_t hash = 0;
  Result<PackIndex> index = PackIndex();
};

Status fetch_pack(PieceFetcher& fetcher, const ObjectBytes& pack, FetchedPack& fetched) {
  const Result<PieceFetcher::Index> stored = fetcher.fetch_index(pack);
  if (!stored.ok()) {
    fetched.index = stored.error();
    return is_fault_of_object(stored.error()) ? Status() : stored.error();
  }
  fetched.hash = stored.value().hash;
  fetched.index = decode_pack_index({fetcher.format().id, pack.object}, stored.value().content);
  if (!fetched.index.ok()) fetched.index = fetcher.damaged(pack.object, fetched.index.error());
  return {};
}

Status take_pack(PieceFetcher& fetcher, BackupCatalog& catalog, const ObjectBytes& pack, const FetchedPack& fetched) {
  if (pack.object != catalog.next_pack_id()) {
    return Error(ErrorCode::kCorrupt, fetcher.url_of(catalog.next_pack_id()) + " is missing");
  }
  if (!fetched.index.ok()) return fetched.index.error();
  const Status applied = catalog.apply(fetched.index.value(), fetched.hash, pack.bytes);
  return applied.ok() ? Status() : fetcher.damaged(pack.object, applied.error());
}

// Applies the packs of the catalog's run, up to its seal or its end.
Status follow_run(PieceFetcher& fetcher, BackupChain& chain) {
  BackupCatalog& catalog = chain.catalog;
  const RunId run = catalog.run.id;
  ObjectStore::ListRequest request{.prefix = pack_folder(run)};
  if (catalog.next_pack != 0) request.after = ObjectId::of(ObjectKind::kPack, run, catalog.next_pack - 1).key();
  std::vector<ObjectBytes> packs;
  TRY(list_objects(fetcher.store(), request, [&](const ObjectStore::Listed& listed) {
    const std::optional<ObjectId> id = ObjectId::parse(listed.key);
    if (id && id->number() >= catalog.next_pack) packs.push_back({*id, listed.size_bytes});
  }));
  std::sort(packs.begin(), packs.end(), [](const ObjectBytes& a, const ObjectBytes& b) { return a.object < b.object; });
  chain.end_pack = packs.empty() ? catalog.next_pack : packs.back().object.number() + 1;
  for (size_t begin = 0; begin < packs.size(); begin += kPacksFetchedAtOnce) {
    std::vector<FetchedPack> fetched(std::min(kPacksFetchedAtOnce, packs.size() - begin));
    TRY(run_in_parallel(fetcher.environment().runtime, {fetched.size(), PieceFetcher::kRequestsMax},
                        [&](size_t i) { return fetch_pack(fetcher, packs[begin + i], fetched[i]); }));
    for (size_t i = 0; i < fetched.size(); ++i) {
      const Status taken = take_pack(fetcher, catalog, packs[begin + i], fetched[i]);
      if (!taken.ok()) chain.damage = taken.error().message();
      if (!taken.ok() || catalog.run.id != run) return {};
    }
  }
  return {};
}

Status follow_runs(PieceFetcher& fetcher, BackupChain& chain) {
  for (;;) {
    const RunId run = chain.catalog.run.id;
    TRY(follow_run(fetcher, chain));
    if (chain.catalog.run.id == run) return {};
  }
}

Result<BackupCatalog> fetch_catalog(PieceFetcher& fetcher, const ObjectBytes& object) {
  Result<BackupCatalog> catalog =
      decode_catalog({fetcher.format().id, object.object}, TRY(fetcher.fetch_index(object)).content);
  if (!catalog.ok()) return fetcher.damaged(object.object, catalog.error());
  catalog.value().objects[object.object].size_bytes = object.bytes;
  return catalog;
}

// As long as a catalog exists, so do the packs after it. So an older one leads to the same state, only more slowly.
Result<BackupChain> fetch_from_catalogs(PieceFetcher& fetcher, const std::vector<ObjectBytes>& catalogs) {
  BackupChain chain;
  std::string unreadable;
  for (const ObjectBytes& object : catalogs) {
    Result<BackupCatalog> catalog = fetch_catalog(fetcher, object);
    if (catalog.ok()) {
      chain.catalog = std::move(catalog).value();
      chain.base = object.object;
      break;
    }
    if (!is_fault_of_object(catalog.error())) return catalog.error();
    if (unreadable.empty()) unreadable = catalog.error().message();
  }
  TRY(follow_runs(fetcher, chain));
  if (!chain.damage.empty() || (chain.base && unreadable.empty())) return chain;
  // The packs must lead through all that the store has.
  const BackupCatalog& reached = chain.catalog;
  const bool is_short =
      (!catalogs.empty() && reached.run.id < catalogs.front().object.run) ||
      TRY(has_any_object(fetcher.store(), kPackFolder, pack_folder(reached.run.id) + hex16(~uint64_t{0}))) ||
      (!chain.base && reached.databases.empty() && TRY(has_any_object(fetcher.store(), kDataFolder, "")));
  if (is_short)
    chain.damage =
        !unreadable.empty() ? unreadable : fetcher.store().url() + "/" + kCatalogFolder + " lacks the newest catalog";
  return chain;
}

Result<BackupFormat> fetch_either_format(ObjectStore& store, const std::vector<std::string>& keys) {
  const auto fetch = [&](const char* key) -> Result<BackupFormat> {
    return BackupFormat::decode(TRY(store.get(key)), keys, store.url() + "/" + key);
  };
  Result<BackupFormat> format = fetch(kFormatKey);
  if (format.ok() || !is_fault_of_object(format.error())) return format;
  Result<BackupFormat> copy = fetch(kFormatCopyKey);
  return !copy.ok() && copy.error().code() == ErrorCode::kNotFound ? format : copy;
}

Result<bool> has_any_pack(ObjectStore& store) {
  const ObjectStore::ListPage page = TRY(store.list({.prefix = kPackFolder}));
  return std::any_of(page.objects.begin(), page.objects.end(),
                     [](const ObjectStore::Listed& listed) { return ObjectId::parse(listed.key).has_value(); });
}

}  // namespace

Result<BackupFormat> fetch_format(ObjectStore& store, const std::vector<std::string>& keys) {
  Result<BackupFormat> format = fetch_either_format(store, keys);
  if (format.ok() || format.error().code() != ErrorCode::kNotFound) return format;
  if (!TRY(has_any_object(store, kCatalogFolder, "")) && !TRY(has_any_pack(store))) {
    return Error(ErrorCode::kNotFound, "there is no backup at " + store.url(), ErrorCause::kNoBackup);
  }
  format = fetch_either_format(store, keys);  // the backup may have begun between the requests
  if (format.ok() || format.error().code() != ErrorCode::kNotFound) return format;
  return Error(ErrorCode::kCorrupt,
               store.url() + "/" + kFormatKey +
                   " is missing, and so is its copy. Put one back, or give backup.url a new prefix");
}

Result<std::vector<ObjectBytes>> list_catalogs(ObjectStore& store, size_t count_max) {
  std::vector<ObjectBytes> catalogs;
  // A day has some 25. All are taken, as some stores do not list in the order of keys.
  for (const ObjectStore::Listed& listed : TRY(store.list({.prefix = kCatalogFolder})).objects) {
    if (const std::optional<ObjectId> id = ObjectId::parse(listed.key)) catalogs.push_back({*id, listed.size_bytes});
  }
  std::sort(catalogs.begin(), catalogs.end(),
            [](const ObjectBytes& a, const ObjectBytes& b) { return a.object > b.object; });
  catalogs.resize(std::min(catalogs.size(), count_max));
  return catalogs;
}

Result<BackupChain> fetch_chain(PieceFetcher& fetcher, const ChainRequest& request) {
  std::vector<ObjectBytes> catalogs = TRY(list_catalogs(fetcher.store(), kCatalogsTriedMax));
  for (int tries = 0; tries < kChainTriesMax; ++tries) {
    const std::optional<ObjectId> newest = catalogs.empty() ? std::nullopt : std::optional(catalogs.front().object);
    BackupChain chain;
    if (request.before && newest && request.before->base == newest && request.before->damage.empty()) {
      chain = *request.before;
      TRY(follow_runs(fetcher, chain));
    } else {
      fetcher.keep_packs(request.kept_bytes);
      chain = TRY(fetch_from_catalogs(fetcher, catalogs));
    }
    chain.newest_catalog = newest;
    chain.has_lost_catalog = !chain.base && !chain.damage.empty();
    // An uploader deletes a catalog before the packs after it. If it is still there, none of them was deleted.
    catalogs = TRY(list_catalogs(fetcher.store(), ObjectStore::kListedMax));
    const bool has_base = std::any_of(catalogs.begin(), catalogs.end(),
                                      [&](const ObjectBytes& each) { return each.object == chain.base; });
    const bool has_news = !catalogs.empty() && catalogs.front().object != newest;
    if (!has_news || (has_base && chain.damage.empty() && !request.needs_newest_catalog)) return chain;
    catalogs.resize(std::min(catalogs.size(), kCatalogsTriedMax));
  }
  return Error(ErrorCode::kUnavailable,
               "the catalogs of " + fetcher.store().url() + " change faster than they can be read");
}

}  // namespace litefs

#include "backup/write/format_keeper.h"

#include <utility>

#include "backup/read/chain.h"
#include "backup/store/retrying_store.h"

namespace litefs {
namespace {

// Whether the store has none of the objects with which a reader begins.
Result<bool> has_only_packs(ObjectStore& store) {
  for (const char* key : {kFormatKey, kFormatCopyKey}) {
    const Result<Bytes> stored = store.get(key);
    if (stored.ok()) return false;
    if (stored.error().code() != ErrorCode::kNotFound) return stored.error();
  }
  for (const std::string& folder : {std::string(kCatalogFolder), pack_folder(0)}) {
    if (!TRY(store.list({.prefix = folder, .count_max = 1})).objects.empty()) return false;
  }
  return true;
}

}  // namespace

Result<BackupFormat> establish_format(const BackupEnvironment& environment, ObjectStore& store,
                                      const std::vector<std::string>& keys, uint64_t cluster) {
  Result<BackupFormat> format = fetch_format(store, keys);
  // Packs alone are what an uploader has stored after the prefix was emptied.
  if (!format.ok() && (format.error().code() == ErrorCode::kNotFound ||
                       (format.error().code() == ErrorCode::kCorrupt && TRY(has_only_packs(store))))) {
    const Status made =
        put_new_object(store, kFormatKey, as_bytes(BackupFormat::create(cluster, keys, environment.random).encode()));
    if (!made.ok() && made.error().code() != ErrorCode::kExists) return made.error();
    format = fetch_format(store, keys);
  }
  if (!format.ok() || format.value().cluster == cluster) return format;
  return Error(ErrorCode::kDiverged,
               store.url() + " holds the backup of another cluster (" + hex16(format.value().cluster) +
                   "; this one is " + hex16(cluster) +
                   "): give this cluster its own prefix. Only to replace that cluster, start empty with "
                   "backup.restore-if-empty");
}

Status give_to_cluster(const BackupEnvironment& environment, ObjectStore& store, const std::vector<std::string>& keys,
                       BackupFormat format, uint64_t cluster) {
  if (std::exchange(format.cluster, cluster) == cluster) return {};
  format.wrapped_keys.clear();  // they are bound to the cluster's id
  format.add_keys(keys, environment.random);
  TRY(store.put(kFormatCopyKey, as_bytes(format.encode()), ObjectStore::Put::kReplace));
  return store.put(kFormatKey, as_bytes(format.encode()), ObjectStore::Put::kReplace);
}

Status FormatKeeper::repair() const {
  const std::string where = store_.url() + "/" + kFormatKey;
  const Result<Bytes> bytes = store_.get(kFormatKey);
  if (!bytes.ok() && bytes.error().code() != ErrorCode::kNotFound) return bytes.error();
  const Result<BackupFormat> stored = bytes.ok() ? BackupFormat::decode(bytes.value(), keys_, where) : bytes.error();
  if (stored.ok() ? stored.value().id != format_.id : !is_fault_of_object(stored.error())) {
    return Error(ErrorCode::kDiverged, "another backup has begun at " + store_.url());
  }
  if (stored.ok() && stored.value().wrapped_keys.size() >= format_.wrapped_keys.size()) return {};
  TRY(put(kFormatKey));
  if (stored.ok()) {
    log_.info("the backup can be opened with the new key from now on");
  } else {
    log_.error("an object of the backup is stored again")
        .kv("why", where + (bytes.ok() ? " was damaged" : " was missing"));
  }
  return put(kFormatCopyKey);
}

Status FormatKeeper::renew() const {
  TRY(repair());
  return put(kFormatCopyKey);
}

Status FormatKeeper::put(const char* key) const {
  return store_.put(key, as_bytes(format_.encode()), ObjectStore::Put::kReplace);
}

}  // namespace litefs

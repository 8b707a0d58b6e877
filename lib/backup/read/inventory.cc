#include "backup/read/inventory.h"

#include <algorithm>
#include <set>

#include "backup/format/index_codec.h"
#include "backup/read/parallel.h"
#include "backup/store/retrying_store.h"

namespace litefs {
namespace {

// Each holds up to 32 MB.
constexpr size_t kObjectsCheckedAtOnce = 4;

using PiecesByObject = std::map<ObjectId, std::set<PieceRef>>;

Status collect_pieces(PieceFetcher& fetcher, const Timeline& timeline, PiecesByObject& pieces, Inventory& inventory) {
  for (const Section& section : timeline.sections) {
    for (const PieceRef& piece : section.pieces) pieces[piece.object].insert(piece);
  }
  for (const BackupSnapshot& snapshot : timeline.snapshots) {
    const Result<std::vector<StoredRange>> table = fetcher.fetch_table(snapshot);
    if (!table.ok()) {
      if (!is_fault_of_object(table.error())) return table.error();
      inventory.faults.emplace(snapshot.table.object, table.error().message());
      continue;
    }
    for (const StoredRange& range : table.value()) pieces[range.piece.object].insert(range.piece);
  }
  return {};
}

Status check_object(PieceFetcher& fetcher, ObjectId object, const std::set<PieceRef>& pieces) {
  const Bytes bytes = TRY(fetcher.fetch_object(object));
  for (const PieceRef& piece : pieces) {
    if (piece.end_bytes() <= bytes.size() &&
        PieceCodec::is_intact(piece, ByteView(bytes).subspan(piece.offset_bytes, piece.size_bytes))) {
      continue;
    }
    return fetcher.damaged(object, {ErrorCode::kCorrupt, "the piece at byte " + std::to_string(piece.offset_bytes) +
                                                             " does not have its checksum"});
  }
  return {};
}

Status check_stored_index(PieceFetcher& fetcher, const ObjectBytes& stored) {
  if (stored.object.kind() == ObjectKind::kData) return {};
  const IndexPlace place{fetcher.format().id, stored.object};
  const PieceFetcher::Index index = TRY(fetcher.fetch_index(stored));
  const auto check = [&](const auto& decoded) {
    return decoded.ok() ? Status() : Status(fetcher.damaged(stored.object, decoded.error()));
  };
  return stored.object.kind() == ObjectKind::kPack ? check(decode_pack_index(place, index.content))
                                                   : check(decode_catalog(place, index.content));
}

std::string wrong_size_text(PieceFetcher& fetcher, const ObjectBytes& stored, uint64_t listed_bytes) {
  return fetcher.url_of(stored.object) + " has " + std::to_string(listed_bytes) + " bytes, and was stored with " +
         std::to_string(stored.bytes);
}

}  // namespace

Result<Inventory> take_inventory(PieceFetcher& fetcher, const std::map<ObjectId, ObjectInfo>& objects) {
  Inventory inventory;
  std::set<ObjectId> unseen;
  for (const auto& [id, info] : objects) {
    if (info.dropped_ms == 0) unseen.insert(unseen.end(), id);
  }
  for (const char* folder : {kCatalogFolder, kPackFolder, kDataFolder}) {
    TRY(list_objects(fetcher.store(), {.prefix = folder}, [&](const ObjectStore::Listed& listed) {
      const std::optional<ObjectId> id = ObjectId::parse(listed.key);
      if (!id) return;
      const auto known = objects.find(*id);
      if (known == objects.end()) {
        if (inventory.unknown.size() < Inventory::kUnknownMax) inventory.unknown.push_back({*id, listed.size_bytes});
      } else if (unseen.erase(*id) != 0 && known->second.size_bytes != listed.size_bytes) {
        inventory.faults[*id] = wrong_size_text(fetcher, {*id, known->second.size_bytes}, listed.size_bytes);
      }
    }));
  }
  for (const ObjectId& id : unseen) inventory.faults[id] = fetcher.url_of(id) + " is missing";
  return inventory;
}

ObjectSizes newest_objects(const BackupCatalog& catalog) {
  ObjectSizes objects;
  for (const auto& [name, database] : catalog.databases) {
    if (database.timelines.back().size_pages == 0) continue;
    database.timelines.back().for_each_newest_use([&](ObjectId id) {
      const auto found = catalog.objects.find(id);
      if (found != catalog.objects.end() && !found->second.is_lost) objects[id] = found->second.size_bytes;
    });
  }
  return objects;
}

Result<std::map<ObjectId, std::string>> find_faults(PieceFetcher& fetcher, const ObjectSizes& objects, ObjectKind kind,
                                                    ObjectVersions* versions) {
  std::map<ObjectId, std::string> faults;
  ObjectStore::ListRequest request{.prefix = kind == ObjectKind::kPack ? kPackFolder : kDataFolder};
  ObjectStore::ListPage page{.objects = {}, .has_more = true};
  for (const auto& [id, size_bytes] : objects) {
    if (id.kind() != kind) continue;
    const std::string key = id.key();
    while (page.has_more && (page.objects.empty() || page.objects.back().key < key)) {
      request.after = key.substr(0, key.size() - 1);
      if (!page.objects.empty()) request.after = std::max(request.after, page.objects.back().key);
      page = TRY(fetcher.store().list(request));
    }
    const auto listed = std::partition_point(page.objects.begin(), page.objects.end(),
                                             [&](const ObjectStore::Listed& each) { return each.key < key; });
    if (listed == page.objects.end() || listed->key != key) {
      faults[id] = fetcher.url_of(id) + " is missing";
    } else if (listed->size_bytes != size_bytes) {
      faults[id] = wrong_size_text(fetcher, {id, size_bytes}, listed->size_bytes);
    } else if (versions) {
      (*versions)[id] = listed->version;
    }
  }
  return faults;
}

Result<std::map<ObjectId, std::string>> read_for_faults(PieceFetcher& fetcher, const ObjectSizes& objects,
                                                        const std::vector<Timeline>& timelines) {
  PiecesByObject pieces;
  Inventory inventory;
  for (const Timeline& timeline : timelines) TRY(collect_pieces(fetcher, timeline, pieces, inventory));
  for (const auto& [id, size_bytes] : objects) {
    Status checked = check_stored_index(fetcher, {id, size_bytes});
    if (checked.ok()) checked = check_object(fetcher, id, pieces[id]);
    if (checked.ok()) continue;
    if (!is_fault_of_object(checked.error())) return checked.error();
    inventory.faults[id] = checked.error().message();
  }
  return std::move(inventory.faults);
}

Result<ObjectSizes> count_used_bytes(PieceFetcher& fetcher, const BackupCatalog& catalog) {
  ObjectSizes used;
  Inventory inventory;
  for (const auto& [name, database] : catalog.databases) {
    PiecesByObject pieces;
    for (const Timeline& timeline : database.timelines) {
      TRY(collect_pieces(fetcher, timeline, pieces, inventory));
      for (const BackupSnapshot& snapshot : timeline.snapshots) pieces[snapshot.table.object].insert(snapshot.table);
    }
    for (const auto& [id, held] : pieces) {
      for (const PieceRef& piece : held) used[id] += piece.size_bytes;
    }
  }
  return used;
}

Status check_pieces(PieceFetcher& fetcher, const BackupCatalog& catalog, const RestoreProgress& progress,
                    Inventory& inventory) {
  PiecesByObject pieces;
  for (const auto& [name, database] : catalog.databases) {
    for (const Timeline& timeline : database.timelines) TRY(collect_pieces(fetcher, timeline, pieces, inventory));
  }
  std::vector<ObjectBytes> objects;
  uint64_t total_bytes = 0, done_bytes = 0;
  for (const auto& [id, held] : pieces) {
    objects.push_back({id, held.rbegin()->end_bytes()});
    total_bytes += objects.back().bytes;
  }
  Mutex mutex;
  return run_in_parallel(fetcher.environment().runtime, {objects.size(), kObjectsCheckedAtOnce},
                         [&](size_t i) -> Status {
                           Status checked = check_object(fetcher, objects[i].object, pieces.at(objects[i].object));
                           if (!checked.ok() && !is_fault_of_object(checked.error())) return checked;
                           MutexLock lock(mutex);
                           if (!checked.ok()) inventory.faults.emplace(objects[i].object, checked.error().message());
                           done_bytes += objects[i].bytes;
                           return progress ? progress(done_bytes, total_bytes) : Status();
                         });
}

}  // namespace litefs

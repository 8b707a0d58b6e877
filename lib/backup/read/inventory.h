// Compares a catalog with what a store holds. Thread rule: any thread that may block.
#pragma once

#include "backup/format/catalog.h"
#include "backup/read/backup_reader.h"
#include "backup/read/piece_fetcher.h"

namespace litefs {

struct Inventory {
  // If deleting is not allowed, a store holds any number of objects that no catalog names.
  static constexpr size_t kUnknownMax = 100'000;

  std::map<ObjectId, std::string> faults;  // a sentence for each object that is needed, and is not as it was stored
  std::vector<ObjectBytes> unknown;
};

// Lists the store. `objects` were stored before the call.
Result<Inventory> take_inventory(PieceFetcher& fetcher, const std::map<ObjectId, ObjectInfo>& objects);

using ObjectSizes = std::map<ObjectId, uint64_t>;
using ObjectVersions = std::map<ObjectId, std::string>;

// What the newest states of the databases need, but for objects that are known to be lost.
ObjectSizes newest_objects(const BackupCatalog& catalog);

// Answers a sentence for each of the packs, or of the data objects, that is missing or has another size. Lists only
// the parts of the store in which they are. `versions` gets those of the other objects.
Result<std::map<ObjectId, std::string>> find_faults(PieceFetcher& fetcher, const ObjectSizes& objects, ObjectKind kind,
                                                    ObjectVersions* versions = nullptr);

// Reads the objects, and answers a sentence for each whose index, or whose piece of one of the timelines, is damaged.
Result<std::map<ObjectId, std::string>> read_for_faults(PieceFetcher& fetcher, const ObjectSizes& objects,
                                                        const std::vector<Timeline>& timelines);

// How many bytes of each object are pieces of a timeline. Those of a snapshot whose table is lost do not count.
Result<ObjectSizes> count_used_bytes(PieceFetcher& fetcher, const BackupCatalog& catalog);

// Fetches each object that holds a piece of a timeline, and adds those with a damaged piece to the faults.
Status check_pieces(PieceFetcher& fetcher, const BackupCatalog& catalog, const RestoreProgress& progress,
                    Inventory& inventory);

}  // namespace litefs

// Finds out what a store has now: its newest catalog, and the packs after that (docs/internals/backup.md section 3).
// Thread rule: any thread that may block.
#pragma once

#include "backup/format/catalog.h"
#include "backup/read/piece_fetcher.h"

namespace litefs {

struct BackupChain {
  BackupCatalog catalog;
  std::optional<ObjectId> newest_catalog;  // that the store has, sound or not
  std::optional<ObjectId> base;            // the catalog that was read
  std::string damage;                      // not empty: the packs cannot be followed to their end
  uint64_t end_pack = 0;                   // the first number after all packs of the run that the store has
  bool has_lost_catalog = false;           // runs have uploaded, and none of their catalogs can be read
};

// Reads `format`, or else its copy. kNotFound: the store has no backup. kCorrupt: it has objects of one, but neither of
// the two is sound.
Result<BackupFormat> fetch_format(ObjectStore& store, const std::vector<std::string>& keys);

// Newest first.
Result<std::vector<ObjectBytes>> list_catalogs(ObjectStore& store, size_t count_max);

struct ChainRequest {
  const BackupChain* before = nullptr;  // saves fetching what it has
  size_t kept_bytes = 0;                // see PieceFetcher::keep_packs()
  // No catalog may have come while the packs were read. An erasure deletes what only the earlier catalogs need as soon
  // as it has stored one more pack, so a run that went on from such a catalog and that pack would lack those objects.
  bool needs_newest_catalog = false;
};
Result<BackupChain> fetch_chain(PieceFetcher& fetcher, const ChainRequest& request);

}  // namespace litefs

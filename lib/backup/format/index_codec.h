// The bytes of a pack's index, of a catalog, and of a snapshot's table (docs/internals/backup.md section 2).
//
// An index begins with the ids of its backup and its object, so that one in another's place is refused. The decoders
// answer kCorrupt for anything that the encoders do not make. Thread rule: pure functions.
#pragma once

#include "backup/format/catalog.h"

namespace litefs {

struct IndexPlace {
  uint64_t backup = 0;
  ObjectId object;
};

Bytes encode_pack_index(const IndexPlace& place, const PackIndex& index);
Result<PackIndex> decode_pack_index(const IndexPlace& place, ByteView bytes);

Bytes encode_catalog(const IndexPlace& place, const BackupCatalog& catalog);
Result<BackupCatalog> decode_catalog(const IndexPlace& place, ByteView bytes);

Bytes encode_range_table(const std::vector<StoredRange>& ranges);
Result<std::vector<StoredRange>> decode_range_table(ByteView bytes);

}  // namespace litefs

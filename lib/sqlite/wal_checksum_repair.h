// Repairs the frames that older versions of SQLite commit without salts and checksums.
//
// That happens if a savepoint takes back pages that had spilled into the WAL. Readers use such frames, but SQLite's
// recovery ends before them. So a WAL that outlasts its connections loses those commits and all later ones, and the
// database is corrupt if a checkpoint has copied some of them. Two connections that close at once leave such a WAL.
//
// Thread rule: a plain function. No connection may read or write the WAL meanwhile.
#pragma once

#include "sqlite/wal.h"
#include "sqlite/wal_index.h"

namespace litefs {

// Makes the chain of checksums reach the last frame that `index` has published. A chain that is whole, or that anything
// else has broken, stays as it is. If `anchor` is at a repaired frame, it gets that frame's new checksum. Answers the
// number of repaired frames.
Result<uint32_t> repair_wal_checksums(FileSystem& files, const std::string& path, const WalIndexHeader& index,
                                      WalAnchor& anchor);

}  // namespace litefs
